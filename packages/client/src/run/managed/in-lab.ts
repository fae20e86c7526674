/**
 * What differs for a managed run in a lab. Its workstations belong to colleagues, so any of them may hold the run's key. There may
 * be only one, so the run may share it with its controller. And its queue may be long, while a controller cannot extend itself.
 */
import { costOf, MAX_RUN_SECONDS, type Machine, type Resources, roomFor } from "@dekuper/protocol";
import type { BucketPlan } from "./bucket.ts";

const HOUR = 3_600;
const MAX_WAIT_SECONDS = 14 * 24 * HOUR;
/** A controller is prepaid, so its wait may lock only this fraction of the balance, or what a day costs if that is more. */
const BALANCE_SHARE = 20n;
/** Checkpoints stop going to a bucket three hours before its URLs expire. */
const URL_MARGIN_SECONDS = 3 * HOUR;

interface BudgetFacts {
  /** The price of the dearest providers that would take the run. */
  readonly ratePerHour: bigint;
  readonly leaseSeconds: number;
  /** The time for repeating work after a move. */
  readonly marginSeconds: number;
  /** What the balance can spare for one trial. */
  readonly spare: bigint;
}

/** Returns the budget of a run that names none, in token base units. A small balance costs it its margin, but never its time. */
export function defaultBudgetOf({ ratePerHour, leaseSeconds, marginSeconds, spare }: BudgetFacts): bigint {
  const [least, wanted] = [
    costOf(ratePerHour, leaseSeconds),
    costOf(ratePerHour, leaseSeconds + marginSeconds),
  ];
  return spare >= wanted ? wanted : spare > least ? spare : least;
}

interface WaitFacts {
  /** The controller's time so far, and the part of it that is for waiting. */
  readonly seconds: number;
  readonly waitSeconds: number;
  readonly ratePerHour: bigint;
  /** What the balance has left after the budgets and that time. */
  readonly spare: bigint;
  readonly bucket?: Pick<BucketPlan, "seconds"> | undefined;
}

/** Returns how much longer a controller should be able to wait in the queue, in whole hours as seconds. */
export function planQueueWait({ seconds, waitSeconds, ratePerHour, spare, bucket }: WaitFacts): number {
  const hoursFor = (amount: bigint): number => Number(amount / ratePerHour);
  const hours = Math.min(
    Math.max(hoursFor(spare / BALANCE_SHARE), Math.min(24, hoursFor(spare))),
    (MAX_WAIT_SECONDS - waitSeconds) / HOUR,
    (Math.min(MAX_RUN_SECONDS, (bucket?.seconds ?? Infinity) - URL_MARGIN_SECONDS) - seconds) / HOUR,
  );
  return Math.max(0, Math.floor(hours)) * HOUR;
}

type Size = Pick<Resources, "vCpus" | "memoryMiB" | "storageMiB">;

/** Tells whether a worker still fits a node that runs its controller. If not, the run would wait there for its own controller to end. */
export function fitsBesideController(
  worker: Resources,
  machines: readonly Machine[],
  controller: Size,
): boolean {
  const [machine, ...others] = machines;
  if (machine === undefined || machine.count > 1 || others.length > 0) return true;
  const left = {
    ...machine,
    vCpus: machine.vCpus - controller.vCpus,
    memoryMiB: machine.memoryMiB - controller.memoryMiB,
    storageMiB: machine.storageMiB - controller.storageMiB,
  };
  return roomFor(worker, machine) === 0 || roomFor(worker, left) > 0;
}
