import type { Digest, Order } from "@dekuper/protocol";
import { type Address, zeroHash } from "viem";
import type { LeaseAt, RunRef } from "../runs/run.ts";
import type { LeaseEvent } from "./events.ts";
import type { TaskHistory } from "./history.ts";
import type { LeaseState } from "./leases.ts";

/**
 * - `running`: the clock runs
 * - `stopped`: the clock has stopped, and the node has not handed over yet
 * - `completed`: the node has delivered a result
 * - `left`: the node ended the lease without a result
 */
export type RunState = "running" | "stopped" | "completed" | "left";

/** One provider's part of a run as the chain shows it. Amounts in token base units, times are Unix times. */
export interface LeaseSummary extends LeaseAt {
  readonly state: RunState;
  readonly ratePerHour: bigint;
  /** When the node's clock stopped; undefined while it runs. */
  readonly endedAt?: number | undefined;
  /** Paid to the node so far. */
  readonly paid: bigint;
  /** Digest of the signed result statement. */
  readonly result?: Digest | undefined;
  /** Digest of the newest checkpoint that another machine holds. */
  readonly checkpoint?: Digest | undefined;
}

/** A run as the chain shows it, with all its providers. */
export interface RunSummary extends RunRef {
  readonly leases: readonly LeaseSummary[];
  readonly consumer: Address;
  /** `runName` reads its label. */
  readonly order: Order;
  /** State of the least advanced lease. */
  readonly state: RunState;
  /** Of all providers together. */
  readonly ratePerHour: bigint;
  readonly orderedAt: number;
  /** When the last clock stopped; undefined while one runs. */
  readonly endedAt?: number | undefined;
  /** Paid to all providers so far. */
  readonly paid: bigint;
}

/** Sums up a task. `leases`: as the contract has them now, by position; `now` is the chain's time. */
export function summaryOf(
  { created, events }: TaskHistory,
  leases: readonly (LeaseState | undefined)[],
  now: number,
): RunSummary | undefined {
  const { taskId, consumer, order } = created.args;
  const summaries = startsOf(events).map((started) => {
    const index = Number(started.args.index);
    const own = events.filter(({ args }) => Number(args.index) === index);
    const stop = own.findLast((event) => event.name === "LeaseStopped");
    const latest = created.time + order.duration;
    return leaseSummary(started, own, Number(leases[index]?.endsAt ?? stop?.args.endsAt ?? latest), now);
  });
  if (summaries.length === 0) return undefined;
  return { ...totalOf(summaries), taskId, consumer, order, orderedAt: created.time };
}

/** The starts of a task's leases, in the order of their positions. */
export const startsOf = (events: readonly LeaseEvent[]) =>
  events
    .filter((event) => event.name === "LeaseStarted")
    .sort((one, other) => Number(one.args.index - other.args.index));

/** Adds up the leases of a run. */
export function totalOf(
  leases: readonly LeaseSummary[],
): Pick<RunSummary, "leases" | "state" | "ratePerHour" | "endedAt" | "paid"> {
  const states = ["running", "stopped", "left", "completed"] as const;
  const ends = leases.flatMap(({ endedAt }) => endedAt ?? []);
  return {
    leases,
    state: states.find((state) => leases.some((lease) => lease.state === state)) ?? "left",
    ratePerHour: leases.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n),
    paid: leases.reduce((sum, { paid }) => sum + paid, 0n),
    ...(ends.length === leases.length && { endedAt: Math.max(...ends) }),
  };
}

function leaseSummary(
  started: ReturnType<typeof startsOf>[number],
  events: readonly LeaseEvent[],
  until: number,
  now: number,
): LeaseSummary {
  const { taskId, index, node, ratePerHour } = started.args;
  const payments = events.filter((event) => event.name === "LeasePaid");
  const end = events.find((event) => event.name === "LeaseCompleted");
  const claims = events.filter((event) => event.name === "LeaseClaimed");
  const checkpoint = claims.findLast(({ args }) => args.checkpoint !== zeroHash)?.args.checkpoint;
  const summary = {
    ...{ taskId, index: Number(index), node, ratePerHour, checkpoint },
    paid: payments.reduce((sum, { args }) => sum + args.amount, 0n),
  };
  if (end !== undefined) {
    const endedAt = Number(payments.at(-1)?.args.until ?? end.time);
    const { result } = end.args;
    return result === zeroHash
      ? { ...summary, state: "left", endedAt }
      : { ...summary, state: "completed", endedAt, result };
  }
  return until <= now ? { ...summary, state: "stopped", endedAt: until } : { ...summary, state: "running" };
}
