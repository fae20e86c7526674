/** Sums up sweeps and lists from the summaries of their members' records, so that a listing reads no finished member's file. */

import type { Hex } from "viem";
import { type OrderShare, shareOfOrder } from "../../chain/job-costs.ts";
import { costSoFarOf, isOver, type RunSummary } from "../../chain/runs.ts";
import { endRuleOf } from "../../model/ends.ts";
import type { Origin, RecordHead } from "../record.ts";
import type { GroupKind } from "./record.ts";

type MemberState = "waiting" | "running" | "succeeded" | "failed" | "stopped";

/** A sweep or a list as one row. Each member counts once, by its newest attempt. */
export interface GroupSummary extends Readonly<Record<MemberState, number>> {
  /** The members' `trial.sweepId`. */
  readonly id: string;
  readonly name: string;
  readonly kind: GroupKind;
  readonly origin: Origin;
  /** When its newest member was admitted, in Unix seconds. */
  readonly submittedAt: number;
  /** When its first order was placed, and when its last one ended. Unix times. */
  readonly startedAt: number | undefined;
  readonly endedAt: number | undefined;
  readonly size: number;
  /** Of all attempts and their controllers, in token base units. */
  readonly cost: bigint;
  /** What its running machines cost now. */
  readonly ratePerHour: bigint;
  readonly isActive: boolean;
}

/** Replicas are few, and each is worth its row. */
export const isFolded = ({ trial }: RecordHead): boolean => trial !== undefined && trial.kind !== "roles";

/** Returns the members that a folded listing reads: those under way, and one of each group, which brings its controller's news. */
export function unfoldedMembers(heads: readonly RecordHead[]): RecordHead[] {
  return [...Map.groupBy(heads.filter(isFolded), ({ trial }) => trial?.sweepId).values()].flatMap(
    (members) => {
      const open = members.filter(({ isAtRest }) => !isAtRest);
      const first = open.toSorted(byNumber)[0] ?? members[0];
      return members.filter((head) => head === first || (!head.isAtRest && head.taskId !== undefined));
    },
  );
}

const byNumber = (one: RecordHead, other: RecordHead): number =>
  (one.trial?.number ?? 0) - (other.trial?.number ?? 0);

function stateOf({ endKind, isAtRest, taskId }: RecordHead): MemberState {
  if (endKind === "succeeded") return endKind;
  if (endKind !== undefined) return endRuleOf(endKind).isFailure ? "failed" : "stopped";
  return isAtRest ? "stopped" : taskId === undefined ? "waiting" : "running";
}

/** `heads` are given newest first, and so are the summaries. `dropped` attempts count only towards the cost. */
export function summarizeGroups(
  heads: readonly RecordHead[],
  orders: readonly RunSummary[],
  dropped: ReadonlySet<Hex>,
  now: number,
): GroupSummary[] {
  const byId = new Map(orders.map((order) => [order.taskId, order]));
  const ordersOf = (ids: readonly (Hex | undefined)[]): RunSummary[] =>
    [...new Set(ids)].flatMap((id) => (id && byId.get(id)) || []);
  const starts = new Map(
    heads.flatMap(({ rerun }) => (rerun?.job ? [[`${rerun.taskId} ${rerun.job}`, rerun.at]] : [])),
  );
  // A machine may also run the jobs of other groups.
  const sharesOf = ({ orders = [], rerun }: RecordHead): OrderShare[] =>
    ordersOf(orders).map((order) => {
      const job = (rerun?.taskId === order.taskId && rerun.job) || 1;
      return shareOfOrder(order, { rerun }, starts.get(`${order.taskId} ${job + 1}`), now);
    });
  return [...Map.groupBy(heads.filter(isFolded), ({ trial }) => trial?.sweepId ?? "")].map(
    ([id, attempts]) => {
      const [{ trial, origin, createdAt }] = attempts as [RecordHead];
      const counts = { waiting: 0, running: 0, succeeded: 0, failed: 0, stopped: 0 };
      const members = Map.groupBy(
        attempts.filter((head) => !(head.isAtRest && dropped.has(head.id))),
        ({ name }) => name,
      );
      for (const own of members.values())
        counts[stateOf(own.find(({ isAtRest }) => !isAtRest) ?? (own[0] as RecordHead))]++;
      const shares = attempts.flatMap(sharesOf);
      const own = shares.map(({ summary }) => summary);
      const controllers = ordersOf(attempts.map(({ controllerOrder }) => controllerOrder));
      const isActive = counts.waiting > 0 || (counts.running > 0 && !own.every(isOver));
      return {
        ...counts,
        id,
        name: trial?.sweep ?? "",
        kind: trial?.kind ?? "sweep",
        origin,
        submittedAt: Math.floor(createdAt / 1000),
        startedAt: own.length === 0 ? undefined : Math.min(...own.map(({ orderedAt }) => orderedAt)),
        endedAt:
          isActive || own.length === 0 ? undefined : Math.max(...own.map(({ endedAt = now }) => endedAt)),
        size: members.size,
        cost: [
          ...shares.map(({ cost }) => cost),
          ...controllers.map((order) => costSoFarOf(order, now)),
        ].reduce((sum, cost) => sum + cost, 0n),
        ratePerHour: own.reduce(
          (sum, { state, ratePerHour }) => sum + (state === "running" ? ratePerHour : 0n),
          0n,
        ),
        isActive,
      };
    },
  );
}
