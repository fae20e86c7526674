import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { DekuperError } from "@dekuper/protocol";
import type { OracleConfig } from "./schema.ts";

/** Path of the Go binary named `internet` that ships with this package. */
export const BUNDLED_BINARY_PATH: string = fileURLToPath(
  new URL(`../../agent/${process.arch === "x64" ? "amd64" : process.arch}/internet`, import.meta.url),
);

const GO_SOURCE_DIR = fileURLToPath(new URL("../../../agent", import.meta.url));

/**
 * Returns the path of the chunk store's binary. It must match the daemon's version, so the bundled binary is preferred. In
 * a source checkout, it is built with Go. Throws `PART_MISSING`.
 */
export async function findOrBuildStoreBinary({
  links,
  stateDir,
}: Pick<OracleConfig, "links" | "stateDir">): Promise<string> {
  const found = [BUNDLED_BINARY_PATH, links.program].find((path) => path !== undefined && existsSync(path));
  if (found !== undefined) return found;
  const built = join(stateDir, "internet");
  try {
    await promisify(execFile)("go", ["build", "-o", built, "./cmd/internet"], { cwd: GO_SOURCE_DIR });
    return built;
  } catch (cause) {
    throw new DekuperError("PART_MISSING", `The daemon's chunk store is missing: ${BUNDLED_BINARY_PATH}.`, {
      cause,
      hint: "Install @dekuper/node, which has it. A checkout needs Go to build it.",
    });
  }
}
