import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Hex } from "viem";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { terminalProgress } from "../../packages/provision/src/progress.ts";
import { type Release, releases } from "../../test/releases/releases.ts";
import { versionOf } from "../../test/releases/version.ts";
import { cleanedUp } from "../clean-up.ts";
import { MixedMarket } from "./mixed-market.ts";

/** The last release whose daemon moves chunks itself. */
export const BASELINE = releases.find(({ version }) => version === "0.2.0") as Release;

/** Starts a market with one provider of a release and one of the checkout. */
export async function openBesideRelease(
  isUnhurried: boolean,
  release: Release = BASELINE,
): Promise<MixedMarket> {
  const version = await versionOf(release);
  return cleanedUp((signal) =>
    MixedMarket.open(version, { isUnhurried, signal, progress: terminalProgress() }),
  );
}

/** Reads from a daemon's log the checkpoints that it has taken of a task. Times are Unix milliseconds. */
export async function checkpointsOf(
  { nodeDir }: LocalProvider,
  taskId: Hex,
): Promise<{ time: number; size: number }[]> {
  return (await readFile(join(nodeDir, "daemon.log"), "utf8"))
    .split("\n")
    .filter(
      (line) => line.endsWith('"snapshot-taken"}') && line.includes(taskId) && line.includes('"checkpoint"'),
    )
    .map((line) => JSON.parse(line));
}
