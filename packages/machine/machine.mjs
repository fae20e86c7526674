/** What this machine has. The files of this folder run before anything is installed: they need only Node 18. */
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";

export const cacheDir = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "dekuper");

export const isNodeNewEnough = Number.parseInt(process.versions.node, 10) >= 26;

/** @type {(program: string) => boolean} */
export function isOnPath(program) {
  return (process.env.PATH ?? "").split(delimiter).some((folder) => existsSync(join(folder, program)));
}
