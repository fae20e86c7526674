import { BYTES_PER_CLUSTER, BYTES_PER_JOB, MAX_CLUSTERS, type Parallelism } from "./parallelism.ts";
import { type Cost, preparationsOf, type Suite, startsClusters } from "./suite.ts";

export interface ScheduleOptions extends Parallelism {
  readonly memoryBytes?: number;
  /** Returns what the suite took at its last pass. */
  readonly costOf?: (suite: Suite) => Cost | undefined;
}

/** A busy suite gets little more than this share of a core on a full machine. A higher value would admit more suites with each record. */
const BUSY_SHARE = 0.5;
/** Even a suite that mostly waits is busy at its start. */
const MIN_SLOT = 0.25;

/** Always starts the longest suite that has room, so that short ones fill the end. Starts no more once `signal` aborts. */
export async function schedule(
  suites: readonly Suite[],
  options: ScheduleOptions,
  run: (suite: Suite) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  // Preparations and new suites have no record, and come first.
  const secondsOf = (suite: Suite): number => options.costOf?.(suite)?.wallSeconds ?? Number.MAX_VALUE;
  const waiting = suites.toSorted((a, b) => secondsOf(b) - secondsOf(a));
  const running = new Map<Suite, Promise<void>>();
  const mayRun = (suite: Suite): boolean => {
    const unfinished = [...waiting, ...running.keys()];
    // Clusters wait for every preparation: next to a compiler, they would spend much of the processor on idling.
    const awaited = startsClusters(suite)
      ? unfinished.filter(({ prepares }) => prepares)
      : preparationsOf(suite, unfinished);
    return awaited.length === 0 && (running.size === 0 || fitTogether([suite, ...running.keys()], options));
  };
  while (waiting.length > 0 && !signal.aborted) {
    const next = waiting.find(mayRun);
    if (next === undefined) {
      await Promise.race(running.values());
      continue;
    }
    waiting.splice(waiting.indexOf(next), 1);
    running.set(
      next,
      run(next).finally(() => running.delete(next)),
    );
  }
  await Promise.all(running.values());
}

/** A suite that mostly waits takes only a part of a slot, and less than half a slot is free. */
function fitTogether(
  suites: readonly Suite[],
  { jobs, clusters, memoryBytes = Infinity, costOf }: ScheduleOptions,
): boolean {
  const slotOf = (suite: Suite): number => {
    const { cpuSeconds = 1, wallSeconds = 1 } = costOf?.(suite) ?? {};
    return Math.min(1, Math.max(MIN_SLOT, cpuSeconds / wallSeconds / BUSY_SHARE));
  };
  const bytesOf = (suite: Suite): number =>
    (costOf?.(suite)?.memoryMiB ?? 0) * 2 ** 20 ||
    (startsClusters(suite) ? BYTES_PER_CLUSTER : BYTES_PER_JOB);
  const withClusters = suites.filter(startsClusters);
  const clusterSlots = sum(withClusters.map(slotOf));
  return (
    Math.round(sum(suites.map(slotOf))) <= jobs &&
    sum(suites.map(bytesOf)) <= memoryBytes &&
    (withClusters.length <= 1 ||
      (withClusters.length <= MAX_CLUSTERS && Math.round(clusterSlots) <= clusters))
  );
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);
