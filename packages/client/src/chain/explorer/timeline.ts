/** A task's life as the registry's events record it, from the order to the result. */

import { type Digest, taskRegistryAbi, worth } from "@dekuper/protocol";
import { type Hex, zeroHash } from "viem";
import { isRpcRefusal, rpcFailure } from "../errors.ts";
import { isLeaseEvent, type LeaseEvent, type MarketEvent } from "../events.ts";
import type { Market } from "../market.ts";
import { isOver, type LeaseSummary, type RunSummary } from "../runs.ts";
import { type Paged, readLogsSince } from "./log-pages.ts";
import { accessOf } from "./state.ts";

/** Money that returned to the payer's free balance, in token base units. */
export interface Refund {
  readonly amount: bigint;
  /** False if `amount` is an upper bound. No event says how much an extension locked, so that needs the state of its block. */
  readonly isExact: boolean;
}

type Step =
  | { readonly kind: "ordered"; readonly locked: bigint; readonly duration: number }
  | { readonly kind: "paid"; readonly seconds: number; readonly amount: bigint; readonly fee: bigint }
  | { readonly kind: "checkpoint"; readonly digest: Digest }
  | { readonly kind: "extended"; readonly seconds: number }
  | { readonly kind: "stopped" | "left" | "reclaimed"; readonly refund: Refund }
  | { readonly kind: "completed"; readonly refund: Refund; readonly digest: Digest }
  /** The end of billing according to contract state. It stands in for events that have not been read. */
  | { readonly kind: "ended"; readonly digest: Digest | undefined };

/** One step of a task. Amounts are in token base units. */
export type TaskStep = Step & {
  /** Unix time. */
  readonly time: number;
  /** The lease's position in the task. Unset for the order. */
  readonly lease?: number;
  /** Unset if the step is known only from contract state. */
  readonly transaction?: Hex | undefined;
};

/** Reads a task's steps, oldest first. Its order and its end are there even if the RPC serves no logs. */
export function readTimeline(
  market: Market,
  task: RunSummary,
  signal?: AbortSignal,
): Promise<Paged<TaskStep[]>> {
  const isDone = (events: readonly MarketEvent[]): boolean =>
    events.filter(({ name }) => name === "LeaseCompleted").length === task.leases.length;
  const summarize = async (events: readonly MarketEvent[]): Promise<TaskStep[]> =>
    timelineOf(task, events, await readExtensionFunding(market, events));
  const query = { filter: [undefined, task.taskId], since: task.orderedAt, isDone, summarize };
  return readLogsSince(accessOf(market), query, signal);
}

/** Returns the Unix time up to which the order itself locked money. */
export const firstFundedUntil = ({ orderedAt, order }: RunSummary): number =>
  orderedAt + Math.min(order.prepaid, order.duration);

/**
 * Builds a timeline from a task's first events, oldest first. `funding` holds the Unix time up to which an extension locked
 * money, where that is known.
 */
export function timelineOf(
  task: RunSummary,
  events: readonly MarketEvent[] = [],
  funding: ReadonlyMap<LeaseEvent, number> = new Map(),
): TaskStep[] {
  const { orderedAt, leases, order } = task;
  const locked = leases.reduce(
    (sum, { ratePerHour }) => sum + worth(ratePerHour, orderedAt, firstFundedUntil(task)),
    0n,
  );
  const transaction = events.find(({ name }) => name === "TaskCreated")?.transaction;
  const byLease = groupByLease(events);
  const steps = leases.flatMap((lease) => [
    ...replayLease(task, lease, byLease.get(lease.index) ?? [], funding),
  ]);
  return [
    { kind: "ordered", time: orderedAt, transaction, locked, duration: order.duration },
    ...steps.sort((one, other) => one.time - other.time),
  ];
}

type ShownStep = TaskStep | { readonly kind: "folded"; readonly count: number };

/** Shortens each long series of payments and checkpoints to its first and last `kept` steps, and a count of the others. */
export function foldSteps(steps: readonly TaskStep[], kept: number): ShownStep[] {
  const series: TaskStep[][] = [[]];
  for (const step of steps) {
    if (step.kind === "paid" || step.kind === "checkpoint") series.at(-1)?.push(step);
    else series.push([step], []);
  }
  return series.flatMap((some): ShownStep[] => {
    const count = some.length - 2 * kept;
    return count < 2 ? some : [...some.slice(0, kept), { kind: "folded", count }, ...some.slice(-kept)];
  });
}

function groupByLease(events: readonly MarketEvent[]): Map<number, LeaseEvent[]> {
  return Map.groupBy(events.filter(isLeaseEvent), ({ args }) => Number(args.index));
}

/** Follows the lease's locked money as TaskRegistry does, because no event states a refund. */
function* replayLease(
  task: RunSummary,
  lease: LeaseSummary,
  events: readonly LeaseEvent[],
  funding: ReadonlyMap<LeaseEvent, number>,
): Generator<TaskStep, void, void> {
  let funded = { until: firstFundedUntil(task), isExact: true };
  let endsAt = task.orderedAt + task.order.duration;
  let paidUntil = task.orderedAt;
  let checkpoint: Hex = zeroHash;
  const release = (from: number): Refund => {
    const refund = { amount: worth(lease.ratePerHour, from, funded.until), isExact: funded.isExact };
    funded = { until: from, isExact: true };
    return refund;
  };
  for (const [position, event] of events.entries()) {
    const { name, args, time, transaction } = event;
    const at = { time, transaction, lease: lease.index };
    switch (name) {
      case "LeasePaid": {
        const seconds = Number(args.until - args.from);
        paidUntil = Number(args.until);
        if (seconds > 0) yield { kind: "paid", ...at, seconds, amount: args.amount, fee: args.fee };
        break;
      }
      case "LeaseClaimed":
        funded = { until: Number(args.fundedUntil), isExact: true };
        if (args.checkpoint === zeroHash || args.checkpoint === checkpoint) break;
        checkpoint = args.checkpoint;
        yield { kind: "checkpoint", ...at, digest: checkpoint };
        break;
      case "LeaseExtended":
        yield { kind: "extended", ...at, seconds: Number(args.endsAt) - endsAt };
        endsAt = Number(args.endsAt);
        funded = {
          until: funding.get(event) ?? Math.min(time + task.order.prepaid, endsAt),
          isExact: funding.has(event),
        };
        break;
      case "LeaseStopped": {
        // A node's own completion always follows a payment. This one belongs to the payer's call.
        const isReclaimed = events[position + 1]?.name === "LeaseCompleted";
        yield { kind: isReclaimed ? "reclaimed" : "stopped", ...at, refund: release(Number(args.endsAt)) };
        if (isReclaimed) return;
        break;
      }
      case "LeaseCompleted":
        yield args.result === zeroHash
          ? { kind: "left", ...at, refund: release(paidUntil) }
          : { kind: "completed", ...at, refund: release(paidUntil), digest: args.result };
        return;
    }
  }
  const isStopShown = !isOver(lease) && events.some(({ name }) => name === "LeaseStopped");
  if (lease.endedAt !== undefined && !isStopShown)
    yield { kind: "ended", time: lease.endedAt, lease: lease.index, digest: lease.result };
}

/** Reads how far each lease was funded by an extension that no claim has followed, if the RPC has state that old. */
async function readExtensionFunding(
  { publicClient, network }: Market,
  events: readonly MarketEvent[],
): Promise<Map<LeaseEvent, number>> {
  const registry = { address: network.deployment.taskRegistry, abi: taskRegistryAbi } as const;
  const reads = [...groupByLease(events).values()].map(async (own) => {
    const last = own.findLastIndex(({ name }) => name === "LeaseExtended" || name === "LeaseClaimed");
    const [extension, next] = [own[last], own[last + 1]];
    if (extension?.name !== "LeaseExtended" || next === undefined || next.block === extension.block)
      return [];
    const args = [extension.args.taskId, extension.args.index] as const;
    const lease = await publicClient
      .readContract({ ...registry, functionName: "leases", args, blockNumber: extension.block })
      .catch((cause) => (isRpcRefusal(cause) ? undefined : Promise.reject(rpcFailure(cause, network))));
    return lease === undefined ? [] : [[extension, lease.fundedUntil] as const];
  });
  return new Map((await Promise.all(reads)).flat());
}
