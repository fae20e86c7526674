/** Pure rules for jobs on a GPU that another lease of their account pays for. See docs/internals/jobs.md. */

import {
  buildSize,
  type Envelope,
  HAND_OVER_SECONDS,
  handOverSeconds,
  obstacleToSharing,
  type PricedMachine,
  type Rates,
  workerRateOn,
} from "@dekuper/protocol";
import type { LeaseObservation } from "../../cluster/driver.ts";
import type { SharedGpu } from "../../cluster/shared-gpu.ts";
import type { LeaseRecord } from "../../storage/journal/leases.ts";

export const wantsToShare = (envelope: Envelope): boolean =>
  envelope.perGpu !== undefined && obstacleToSharing(envelope) === undefined;

/** Returns what a lease reserves of the cluster. Capacity, queue and ledger thus count a shared GPU once. */
export const reservedBy = ({ sharedGpu }: Pick<LeaseRecord, "sharedGpu">, envelope: Envelope): Envelope =>
  sharedGpu === undefined ? envelope : { ...envelope, resources: { ...envelope.resources, gpus: 0 } };

/** Tells whether two tasks ask the same of a GPU, so that one's machine is known to suit the other. */
export function wantsSameGpu(one: Envelope, other: Envelope): boolean {
  const wishOf = ({ perGpu, image, resources: { gpuModel, cuda, capability } }: Envelope): string =>
    JSON.stringify([perGpu, image, gpuModel, cuda, capability]);
  return wishOf(one) === wishOf(other);
}

/** Returns the GPU of a host's pod, once its agent has named it. */
export function gpuOfHost({ taskId, index, workers: [worker] }: LeaseObservation): SharedGpu | undefined {
  const { podUid, machine, gpuId: id } = worker ?? {};
  return podUid && machine && id ? { host: { taskId, index }, podUid, machine, id } : undefined;
}

/** Tells whether Kubernetes still reserves a GPU for the pod that it was taken from. */
export function isReserved({ podUid }: SharedGpu, host: LeaseObservation | undefined): boolean {
  if (host === undefined || host.terminating || host.stage === "gone" || host.isPreempted) return false;
  return host.workers.some(
    (worker) => worker.podUid === podUid && worker.state !== "lost" && !worker.isEvicted,
  );
}

/** Tells whether a lease has no job of its own, and none to come. */
export const isOutOfJobs = ({ result, left, keepsUntil, stopCause }: LeaseRecord): boolean =>
  stopCause !== undefined || ((result ?? left) !== undefined && keepsUntil === undefined);

/** Tells whether a job that starts now can use its whole time limit before its host's lease has to save and end. */
export const endsInTime = (job: Envelope, hostEndsAt: number, now: number): boolean =>
  now + job.duration + handOverSeconds(job) - HAND_OVER_SECONDS / 2 <= hostEndsAt;

/**
 * Returns a guest's price on a machine, in token base units per hour: its part of what the host would cost more if it had all
 * its guests' resources itself. That is only its vCPUs, unless they exceed the GPU's share of the machine together.
 */
export function guestRateOn(machine: PricedMachine, rates: Rates, host: Envelope, guest: Envelope): bigint {
  const guests = (host.perGpu ?? 2) - 1;
  const size = buildSize((kind) => host.resources[kind] + guests * guest.resources[kind]);
  const added =
    workerRateOn(machine, rates, { ...host.resources, ...size }) -
    workerRateOn(machine, rates, host.resources);
  return (added + BigInt(guests - 1)) / BigInt(guests) || 1n;
}
