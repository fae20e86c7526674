import { existsSync } from "node:fs";
import { join } from "node:path";

/** Today's paths, and where earlier releases have them. */
const MOVED = [
  ["packages/", ""],
  ["packages/kubernetes", "devnet/kubernetes"],
  ["cli/src/program/", "cli/src/"],
  ["cli/src/context/handler.ts", "cli/src/run.ts"],
  ["devnet/market/src", "cli/src/network"],
  ["oracle/src/monitoring/doctor", "oracle/src/doctor"],
] as const;

/** Returns where the sources in `folder` have what the checkout has at `path`, relative to `folder`. */
export function pathIn(folder: string, path: string): string {
  const moved = MOVED.find(([today]) => path.startsWith(today) && !existsSync(join(folder, today)));
  return moved ? moved[1] + path.slice(moved[0].length) : path;
}
