/** Sums up sweeps and lists from the summaries of their members' records, so that a listing reads no finished member's file. */

import { KEPT_SECONDS } from "@dekuper/protocol";
import type { Hex } from "viem";
import { type OrderShare, shareOfOrder } from "../../chain/job-costs.ts";
import { costSoFarOf, isOver, type RunSummary } from "../../chain/runs.ts";
import { type TrialState, trialStateOf } from "../../task/trial-report.ts";
import type { Origin, RecordHead } from "../record.ts";
import { type NotStarted, notStartedIn } from "./not-started.ts";
import type { GroupKind } from "./record.ts";

/** A sweep or a list as one row. Each member that this machine knows counts once, by its newest attempt, even if it is deleted. */
export interface GroupSummary extends Readonly<Record<TrialState, number>> {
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
  /** True if members wait, and no supervisor will start them. */
  readonly isStranded: boolean;
  readonly notStarted: NotStarted;
  /** How many results cannot be stored on this machine. */
  readonly unstored: number;
}

/** Replicas are few, and each is worth its row. */
export const isFolded = ({ trial }: RecordHead): boolean => trial !== undefined && trial.kind !== "roles";

/** Tells whether a run's result cannot be stored on this machine, and may still be at its provider. `now` is Unix time. */
const isUnstored = ({ unstoredAt }: RecordHead, now: number): boolean =>
  unstoredAt !== undefined && now < unstoredAt + KEPT_SECONDS;

/**
 * Returns the members that a folded listing reads: those under way, the next to start, the newest whose result cannot be
 * stored, and at least one of each group, which brings its controller's news.
 */
export function unfoldedMembers(heads: readonly RecordHead[]): RecordHead[] {
  return [...Map.groupBy(heads.filter(isFolded), ({ trial }) => trial?.sweepId).values()].flatMap(
    (members) => {
      const open = members.filter(({ isAtRest }) => !isAtRest);
      const next = open.filter(({ taskId }) => taskId === undefined).sort(byNumber)[0];
      const unstored = members.find(({ unstoredAt }) => unstoredAt !== undefined);
      const shown = members.filter(
        (head) => head === next || head === unstored || (!head.isAtRest && head.taskId !== undefined),
      );
      return shown.length > 0 ? shown : members.slice(0, 1);
    },
  );
}

const byNumber = (one: RecordHead, other: RecordHead): number =>
  (one.trial?.number ?? 0) - (other.trial?.number ?? 0);

/** A record goes stale without a supervisor, so `isOrphaned` says that it has none, and that its lease is over. */
function stateOf({ endKind, isAtRest, taskId }: RecordHead, isOrphaned: boolean): TrialState {
  if (endKind !== undefined || isOrphaned) return trialStateOf("ended", endKind);
  if (isAtRest) return taskId === undefined ? "stopped" : "ended";
  return taskId === undefined ? "waiting" : "running";
}

interface MemberFacts {
  /** The attempts that count only towards the cost. */
  readonly dropped: ReadonlySet<Hex>;
  /** Those of the `unfoldedMembers` that are open, and have no supervisor on this machine. */
  readonly unsupervised: ReadonlySet<Hex>;
}

/** `heads` are given newest first, and so are the summaries. */
export function summarizeGroups(
  heads: readonly RecordHead[],
  orders: readonly RunSummary[],
  { dropped, unsupervised }: MemberFacts,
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
  const isOrphaned = (head: RecordHead): boolean => {
    const shares = unsupervised.has(head.id) ? sharesOf(head) : [];
    return shares.length > 0 && shares.every(({ summary }) => summary.state !== "running");
  };
  const tombstones = Map.groupBy(heads, ({ deletion }) => deletion?.groupId);
  return [...Map.groupBy(heads.filter(isFolded), ({ trial }) => trial?.sweepId ?? "")].map(
    ([id, remaining]) => {
      const [{ trial, origin, createdAt }] = remaining as [RecordHead];
      const attempts = [...remaining, ...(tombstones.get(id) ?? [])];
      const counts = { waiting: 0, running: 0, succeeded: 0, failed: 0, stopped: 0, ended: 0 };
      const members = Map.groupBy(
        attempts.filter((head) => !(head.isAtRest && (dropped.has(head.id) || head.deletion?.isDropped))),
        ({ name }) => name,
      );
      for (const own of members.values()) {
        const head = own.find(({ isAtRest }) => !isAtRest) ?? (own[0] as RecordHead);
        counts[stateOf(head, isOrphaned(head))]++;
      }
      const notStarted = notStartedIn(attempts);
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
        size: Math.max(members.size, notStarted.submission?.size ?? 0),
        cost: [
          ...shares.map(({ cost }) => cost),
          ...controllers.map((order) => costSoFarOf(order, now)),
        ].reduce((sum, cost) => sum + cost, 0n),
        ratePerHour: own.reduce(
          (sum, { state, ratePerHour }) => sum + (state === "running" ? ratePerHour : 0n),
          0n,
        ),
        isActive,
        isStranded: remaining.some(
          (head) => head.taskId === undefined && !head.endKind && unsupervised.has(head.id),
        ),
        notStarted,
        unstored: remaining.filter((head) => isUnstored(head, now)).length,
      };
    },
  );
}
