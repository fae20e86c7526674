import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { DekuperError } from "@dekuper/protocol";
import type { OracleConfig } from "../config/schema.ts";

/** The program `internet` that comes with this package. */
export const PACKED_PROGRAM: string = fileURLToPath(
  new URL(`../../agent/${process.arch === "x64" ? "amd64" : process.arch}/internet`, import.meta.url),
);

/** Returns the program of the chunk store. It must be of this release, so the package's own comes first. Throws `PART_MISSING`. */
export function programOf({ links }: Pick<OracleConfig, "links">): string {
  const program = [PACKED_PROGRAM, links.program].find((path) => path !== undefined && existsSync(path));
  if (program !== undefined) return program;
  throw new DekuperError(
    "PART_MISSING",
    `The daemon's chunk store is missing: ${links.program ?? PACKED_PROGRAM}.`,
    {
      hint: "In a checkout, build it with `go -C agent build -o ../oracle/agent/amd64/internet ./cmd/internet`.",
    },
  );
}
