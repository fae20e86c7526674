import type { LeaseRef, RunStatus } from "@dekuper/protocol";
import type { Address } from "viem";
import type { FormerKey } from "../doctor/former-keys.ts";
import type { LeaseRecord } from "../journal/leases.ts";
import { phaseOf } from "../lease/runs.ts";
import type { Reachability } from "../peer/reach/reach.ts";
import { modelOf } from "../sales/ledger.ts";
import type { Drain } from "../service/drain.ts";
import type { Problem, Warning } from "../service/health.ts";

/** The answer of `/status`. */
export interface NodeStatus {
  readonly node: Address;
  readonly peerId: string;
  readonly multiaddrs: readonly string[];
  /** Missing if the daemon is of release 0.1.0. */
  readonly reachability?: Reachability;
  readonly headBlock: number | undefined;
  /** The words of the first of `problems`. */
  readonly problem: string | undefined;
  /** Why the node takes no orders. */
  readonly problems: readonly Problem[];
  /** Missing if the daemon is of a release up to 0.2.0. */
  readonly gpuWarnings?: readonly Warning[];
  readonly drain: Drain | undefined;
  /** Missing if the daemon is of release 0.2.0 or older. */
  readonly formerKeys?: readonly FormerKey[];
  readonly leases: readonly LeaseStatus[];
  readonly gpus: { readonly sold: number; readonly free: number };
  readonly heartbeats: { readonly peers: number; readonly received: number };
  readonly connected: readonly Address[];
}

/** A lease that is hired, or whose pods wait for an order. */
export interface LeaseStatus extends LeaseRef {
  readonly phase: RunStatus["phase"];
  readonly consumer: Address;
  /** Of all its workers. */
  readonly gpus: number;
  /** Of the GPUs, or `CPU`. */
  readonly model: string;
  /** Token base units per hour. Missing before the node has signed a price. */
  readonly ratePerHour: string | undefined;
  /** Unix time. Missing before the order. */
  readonly hiredAt: number | undefined;
}

export function leaseStatusOf(record: LeaseRecord): LeaseStatus {
  const { taskId, index, consumer, envelope, quote, hiredAt } = record;
  return {
    taskId,
    index,
    phase: phaseOf(record),
    consumer,
    hiredAt,
    gpus: envelope.resources.gpus * envelope.workers,
    model: modelOf(record),
    ratePerHour: quote?.ratePerHour.toString(),
  };
}
