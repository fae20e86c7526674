import type { Report } from "./report.ts";

/** How often to repeat. Each part has its own default. */
export interface Size {
  /** Runs of `dekuper run`. */
  readonly runs?: number | undefined;
  /** Rounds of a training's speed, turns of the link, syncs, training steps, kills, MB of a distant transfer, or hours of a lab's chain. */
  readonly rounds?: number | undefined;
  /** The data sets of `tune`. */
  readonly data?: readonly string[] | undefined;
}

/** A measurement that runs by itself, on a market of its own. */
export interface Part {
  /** `BENCH`, or a path such as `BENCH/PART`. */
  readonly name: string;
  readonly measure: (size: Size) => Promise<Report>;
}

const MEASURES: Readonly<Record<string, Part["measure"]>> = {
  "start/kubernetes": async () => (await import("./start.ts")).measureStart(),
  latency: async ({ runs }) => (await import("./latency.ts")).measureLatency(runs),
  "loop/edit": async ({ runs }) => (await import("./loop.ts")).measureLoop(runs),
  "peers/slurm/jobs": async ({ runs }) => (await import("./peers/many-jobs.ts")).measureManyJobs(runs),
  "peers/slurm/day": async ({ runs }) => (await import("./peers/lab-day.ts")).measureLabDay(runs),
  gas: async () => (await import("./gas.ts")).measureGas(),
  "chain/commands": async ({ runs }) => (await import("./chain.ts")).measureChain(runs),
  "chain/waiting": async () => (await import("./waiting.ts")).measureWaiting(),
  "chain/history": async ({ runs, rounds }) =>
    (await import("./history/history.ts")).measureHistory(runs, rounds),
  "lab/chain": async ({ rounds }) => (await import("./lab-chain.ts")).measureLabChain(rounds),
  "training/reserved": async ({ rounds }) => (await import("./training/speed.ts")).measureSpeed(rounds),
  "training/operations": async () => (await import("./training/operations.ts")).measureOperations(),
  "training/hangs": async () => (await import("./training/hangs.ts")).measureHangs(),
  "data/transfer": async () => (await import("./data/transfer.ts")).measureTransfers(),
  "data/distance": async ({ rounds }) => (await import("./data/distance.ts")).measureDistance(rounds),
  "data/pods": async () => (await import("./data/pods.ts")).measurePods(),
  tune: async ({ data }) => (await import("./tune/accuracy.ts")).measureAccuracy(data),
  nat: async () => (await import("./nat.ts")).measureNat(),
  "across/link": async ({ rounds }) => (await import("./across/link.ts")).measureLink(rounds),
  "across/rollouts": async ({ rounds }) => (await import("./across/rollouts.ts")).measureRollouts(rounds),
  "long/sync": async ({ rounds }) => (await import("./long/sync.ts")).measureSync(rounds),
  "long/goodput": async ({ rounds }) => (await import("./long/goodput.ts")).measureGoodput(rounds),
  "long/replace": async () => (await import("./long/replace.ts")).measureReplace(),
  "long/workers": async () => (await import("./long/workers.ts")).measureWorkers(),
  "long/nodes": async () => (await import("./long/nodes.ts")).measureNodes(),
  "long/leases": async () => (await import("./long/leases.ts")).measureLeases(),
  "large/losses": async ({ rounds }) => (await import("./large/large.ts")).measureLosses(rounds),
  "large/stall": async () => (await import("./large/large.ts")).measureStall(),
  "large/memory": async () => (await import("./large/large.ts")).measureMemory(),
  "checkpoints/seal": async ({ runs }) => (await import("./checkpoints/sealing.ts")).measureSealing(runs),
  "checkpoints/pause": async ({ runs }) => (await import("./checkpoints/pause.ts")).measurePause(runs),
  "checkpoints/ssh": async ({ runs }) => (await import("./checkpoints/ssh.ts")).measureRsync(runs),
  "checkpoints/move": async () => (await import("./checkpoints/move.ts")).measureMove(),
};
const PARTS: readonly Part[] = Object.entries(MEASURES).map(([name, measure]) => ({ name, measure }));

const benchOf = (part: string): string => part.replace(/\/.*/, "");

/** Returns the parts of these benches and parts, each once; all without a name. Throws for an unknown name. */
export function selectParts(names: readonly string[]): readonly Part[] {
  if (names.length === 0) return PARTS;
  const selected = names.flatMap((wanted) => {
    const found = PARTS.filter(({ name }) => `${name}/`.startsWith(`${wanted}/`));
    if (found.length > 0) return found;
    const known = new Set(PARTS.flatMap(({ name }) => [benchOf(name), name]));
    throw new RangeError(`There is no bench ${wanted}. There are ${[...known].join(", ")}.`);
  });
  return [...new Set(selected)];
}
