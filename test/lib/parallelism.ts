import { availableParallelism, totalmem } from "node:os";

export interface Parallelism {
  /** Busy suites that run at a time. */
  readonly jobs: number;
  /** How many of them may have clusters. */
  readonly clusters: number;
}

const GIB = 2 ** 30;
export const BYTES_PER_JOB = 2 * GIB;
export const BYTES_PER_CLUSTER = 3.5 * GIB;
/** Clusters also share the disk and the kernel's inotify limits, which do not grow with the cores. */
export const MAX_CLUSTERS = 4;

/** The cores and the memory that this process may use. Node takes its CPU affinity and its cgroup's limits into account. */
export const machineResources = () => ({
  cores: availableParallelism(),
  memoryBytes: Math.min(totalmem(), process.constrainedMemory() || Infinity),
});

/** Suites often wait, so it takes three of them, two with clusters, to keep two cores busy. */
export function parallelismFor({ cores, memoryBytes } = machineResources()): Parallelism {
  const within = (...limits: number[]): number => Math.max(1, Math.floor(Math.min(...limits)));
  return {
    jobs: within(cores + 1, memoryBytes / BYTES_PER_JOB),
    clusters: within(cores / 2 + 1, memoryBytes / BYTES_PER_CLUSTER, MAX_CLUSTERS),
  };
}
