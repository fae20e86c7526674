/** What this machine has. The files of this folder run before anything is installed: they need only Node 18. */
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";

export const cacheDir = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper");

export const isNodeNewEnough = Number.parseInt(process.versions.node, 10) >= 26;

/** @type {(program: string) => string | undefined} */
export function findOnPath(program) {
  const paths = (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, program));
  return paths.find((path) => existsSync(path));
}

/** @type {(program: string) => boolean} */
export const isOnPath = (program) => findOnPath(program) !== undefined;
