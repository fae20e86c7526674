import type { LeaseRef, RunStatus } from "@dekuper/protocol";
import type { Address } from "viem";
import { isLabController } from "../cluster/lab-controller.ts";
import { phaseOf } from "../leases/run-status.ts";
import type { Drain } from "../offers/availability/drain.ts";
import type { HealthProblem, HealthWarning } from "../offers/availability/health.ts";
import type { Reachability } from "../peers/reach/reach.ts";
import type { LeaseRecord } from "../storage/journal/leases.ts";
import { leaseGpuModel } from "../storage/sales/ledger.ts";
import type { FormerOperatorKey } from "./doctor/former-keys.ts";
import type { DoctorCheck } from "./doctor/report.ts";

/** The response of the `/status` endpoint. */
export interface NodeStatus {
  readonly node: Address;
  readonly peerId: string;
  readonly multiaddrs: readonly string[];
  readonly reachability: Reachability;
  readonly headBlock: number | undefined;
  /** The message of the first entry in `problems`. */
  readonly problem: string | undefined;
  /** The reasons why the node is not accepting orders. */
  readonly problems: readonly HealthProblem[];
  readonly gpuWarnings: readonly HealthWarning[];
  readonly configWarnings: readonly HealthWarning[];
  /** @internal The findings about rented GPUs, which the doctor cannot test itself. */
  readonly rentedGpuChecks?: readonly DoctorCheck[];
  /** @internal The daemon's test of its copies, which needs the running store. Unset if that test is off. */
  readonly copySpeedCheck?: DoctorCheck | undefined;
  readonly drain: Drain | undefined;
  readonly formerKeys: readonly FormerOperatorKey[];
  readonly leases: readonly LeaseStatus[];
  readonly gpus: { readonly sold: number; readonly free: number };
  readonly heartbeats: { readonly peers: number; readonly received: number };
  readonly connected: readonly Address[];
}

/** A lease that has been ordered, or whose pods are waiting for the order. */
export interface LeaseStatus extends LeaseRef {
  readonly phase: RunStatus["phase"];
  readonly consumer: Address;
  /** The total number of GPUs across the lease's workers. */
  readonly gpus: number;
  /** The GPU model, or `CPU`. */
  readonly model: string;
  /** The price in token base units per hour. Undefined until the node has signed a quote. */
  readonly ratePerHour: string | undefined;
  /** When the lease was ordered, as a Unix time. Undefined until then. */
  readonly hiredAt: number | undefined;
  /** Set for the controller of a managed run in a lab. */
  readonly isController?: boolean;
}

/** Tells whether a lease has been ordered and still has its pods. */
export const holdsMachines = ({ steps }: LeaseRecord): boolean =>
  steps.has("hired") && !steps.has("torn_down");

export function leaseStatusOf(record: LeaseRecord): LeaseStatus {
  const { taskId, index, consumer, envelope, quote, hiredAt } = record;
  return {
    taskId,
    index,
    phase: phaseOf(record),
    consumer,
    hiredAt,
    gpus: envelope.resources.gpus * envelope.workers,
    model: leaseGpuModel(record),
    ratePerHour: quote?.ratePerHour.toString(),
    ...(isLabController(envelope) && { isController: true }),
  };
}
