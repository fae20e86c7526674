import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { digestOf } from "@dekuper/protocol";

/** The digest of each file below a folder, by path. Leaves out SQLite's shared memory, which holds no data. */
export function filesOf(dir: string): Record<string, string> {
  const paths = readdirSync(dir, { recursive: true, encoding: "utf8" }).sort();
  return Object.fromEntries(
    paths
      .filter((path) => statSync(join(dir, path)).isFile() && !path.endsWith("-shm"))
      .map((path) => [path, digestOf(readFileSync(join(dir, path)))]),
  );
}
