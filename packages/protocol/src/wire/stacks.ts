/** Where a run's Python processes are, and for how long they have made no progress. */

import { z } from "zod";
import { count, printable, unixSeconds } from "../base/codecs.ts";

/** The most places that a provider reports. It keeps those of the fewest ranks, and that of the most. */
export const MAX_PLACES = 8;
const MAX_RANKS = 4_096;

export const rankPlaceSchema = z.object({
  /** The rank of a process, as its launcher counts it. One worker may have several. */
  rank: count(2 ** 32),
  /** The innermost line of the task's own code, and what it calls: `train.py:88, in all_reduce`. */
  place: printable(256),
  /** True if a signal has stopped the process. */
  isStopped: z.boolean().optional(),
});
export type RankPlace = z.output<typeof rankPlaceSchema>;

const placeSchema = rankPlaceSchema
  .omit({ rank: true })
  .extend({ ranks: z.array(count(2 ** 32)).max(MAX_RANKS) });
export type Place = z.output<typeof placeSchema>;

/** The stack of one thread. Only the main thread of a process that trains has `rank` and `place`. */
const threadStackSchema = rankPlaceSchema.partial().extend({
  pid: count(2 ** 32),
  /** The thread's id, unless it is the main one. */
  thread: count(2 ** 32).optional(),
  /** The most recent call is last. The stack of a rank that waits for a data loader's worker continues with the worker's. */
  frames: z.array(z.object({ file: printable(256), line: count(2 ** 32), function: printable(256) })).max(64),
});
export type ThreadStack = z.output<typeof threadStackSchema>;
export const workerStacksSchema = z.object({ stacks: z.array(threadStackSchema).max(128) });
export type WorkerStacks = z.output<typeof workerStacksSchema>;

/** How long some workers have all been without progress. Each of the first three times is at most the one before it. */
export const standstillTimesSchema = z.object({
  seconds: unixSeconds,
  /** The time without any sign of life, such as a loop that polls. */
  quietSeconds: unixSeconds,
  /** The time for which every rank has certainly been waiting. */
  blockedSeconds: unixSeconds,
  /** The attempt's longest quiet time that has ended by itself. */
  longestSeconds: unixSeconds,
  /** True if the ranks may be waiting for a long kernel. */
  isGpuBusy: z.boolean().optional(),
  /** True if the program that matters is no Python. */
  isOpaque: z.boolean().optional(),
  /** True if a background thread may be waiting for requests. Some libraries keep such a thread in any training. */
  isServer: z.boolean().optional(),
  /** The time for which a process has been idle although its main script is over. The places are then those processes'. */
  exitSeconds: unixSeconds.optional(),
});

/** What a provider tells the run's other providers while its workers make no progress. */
export const standstillSchema = standstillTimesSchema.extend({
  places: z.array(placeSchema).max(MAX_PLACES),
  /** Set while the log shows training that is not finished. */
  step: z.object({ silentSeconds: unixSeconds, isOverdue: z.boolean() }).optional(),
  /** True if the log has shown any step, even if the training is finished. */
  hasSteps: z.boolean().optional(),
  /** True if the provider has a snapshot from which the run may get further. */
  canRestart: z.boolean(),
});
export type Standstill = z.output<typeof standstillSchema>;

/** Joins the ranks that are at the same place. The largest group comes first, so the odd ranks are last. */
export function groupPlaces(places: readonly (Place | RankPlace)[]): Place[] {
  const groups = Map.groupBy(places, ({ place, isStopped = false }) => `${isStopped} ${place}`);
  return [...groups.values()]
    .map((alike) => {
      const { place = "", isStopped } = alike[0] ?? {};
      const ranks = new Set(alike.flatMap((one) => ("ranks" in one ? one.ranks : one.rank)));
      return { place, ...(isStopped && { isStopped }), ranks: [...ranks].sort((a, b) => a - b) };
    })
    .sort((a, b) => b.ranks.length - a.ranks.length || (a.ranks[0] ?? 0) - (b.ranks[0] ?? 0));
}

/** Returns, for example, `Rank 2`, `Ranks 0, 1 and 3` or `Ranks 0 to 16 and 18 to 63`. `ranks` must be sorted. */
export function describeRanks(ranks: readonly number[]): string {
  const [shortestRange, mostParts] = [4, 8];
  const ranges = [...Map.groupBy(ranks, (rank, at) => rank - at).values()];
  const parts = ranges.flatMap((range) =>
    range.length < shortestRange ? range.map(String) : `${range[0]} to ${range.at(-1)}`,
  );
  const shown = parts.length > mostParts ? [...parts.slice(0, mostParts), "others"] : parts;
  return `${ranks.length === 1 ? "Rank" : "Ranks"} ${new Intl.ListFormat("en-GB").format(shown)}`;
}
