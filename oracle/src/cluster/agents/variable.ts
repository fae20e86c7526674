import type { TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";

/** One worker's role in an attempt. */
export interface WorkerContext {
  readonly taskId: Hex;
  readonly attempt: number;
  /** The worker's rank in the whole run, across all providers. */
  readonly rank: number;
  /** The index of the worker's provider in the run. Default: 0. */
  readonly site?: number;
  /** The IP addresses of all workers, by rank. A missing worker has an empty string, and one at another provider has `FAR`. */
  readonly addresses: readonly string[];
  /** What the workers' names begin with: see `hostPrefixOf`. Default: `worker`. */
  readonly hostPrefix?: string | undefined;
}

/** Returns the name by which the workers of a run reach one of them. */
export const workerNameOf = ({ hostPrefix = "worker" }: WorkerContext, rank: number | undefined): string =>
  `${hostPrefix}-${rank}`;

/** An environment variable of a worker's command. */
export interface EnvVariableDefinition {
  readonly name: string;
  /** Description in a few words of Markdown. */
  readonly text: string;
  readonly value: (spec: TaskSpec, place: WorkerContext) => string;
}
