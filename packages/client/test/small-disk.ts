import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { unless } from "../../../test/lib/needs.ts";
import { scratchFolder } from "../../protocol/test/scratch.ts";

/** A small disk is a mount, which takes root. */
export const asRoot = { skip: unless("root") };

/** Mounts a disk of so many MiB for one test. `fill` takes its last byte, and `free` gives that back. */
export function smallDisk(t: TestContext, size: number): { folder: string; fill(): void; free(): void } {
  const folder = scratchFolder();
  const filler = join(folder, "filler");
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${size}m`, "tmpfs", folder]);
  t.after(() => void execFileSync("umount", ["--lazy", folder]));
  const fill = (): void => {
    try {
      writeFileSync(filler, Buffer.alloc(size * 2 ** 20), { flag: "a" });
    } catch {
      // It is full.
    }
  };
  return { folder, fill, free: () => rmSync(filler) };
}
