import type { TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";

/** One worker's role in an attempt. */
export interface WorkerPlace {
  readonly taskId: Hex;
  readonly attempt: number;
  /** In the whole run. */
  readonly rank: number;
  /** Default: 0. */
  readonly site?: number;
  /** IP addresses of all workers, by rank. Empty for a missing worker, `FAR` at another provider. */
  readonly addresses: readonly string[];
}

/** A variable of a worker's command. */
export interface Variable {
  readonly name: string;
  /** Description in a few words of Markdown. */
  readonly text: string;
  readonly value: (spec: TaskSpec, place: WorkerPlace) => string;
}
