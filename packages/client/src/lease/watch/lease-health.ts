/** The rules by which a follower judges one provider. All times are Unix times in milliseconds, unless they say otherwise. */
import { type DekuperError, type RunStatus, workersOfSite } from "@dekuper/protocol";
import type { OrderedLease, Run } from "../../model/run.ts";
import { hasBegun, standstillOf } from "./standstill.ts";

/** Time without an answer after which to tell the user. */
const AWAY_MS = 15_000;
/** Shortest and longest time between two questions for the status. */
export const POLL_MS = 1_000;
const CALM_POLL_MS = 5_000;
/** The longest time applies once all commands have run for this long. */
const CALM_AFTER_MS = 30_000;
/** Default of `lostAfter`, and the minimum number of unanswered questions, because a laptop may have slept. */
export const LOST_SECONDS = 120;
const LOST_TRIES = 8;
/** Least silence of a node that others miss too. Kubernetes usually restarts a crashed daemon sooner. */
const GONE_MS = 20_000;
/** If the client hears no node at all, its own connection may be down. Then it waits this many times longer. */
const ALONE_FACTOR = 10;
/** Time to reach the node once this machine is online again. The chain usually answers first. */
const RECONNECT_MS = 60_000;

/** What a follower has seen of one lease. */
export interface LeaseHealth {
  readonly status?: RunStatus | undefined;
  readonly statusAt: number;
  /** The node's last answer, if it was an error or could not be read. Then `status` is out of date. */
  readonly problem?: DekuperError | undefined;
  /** The last answer or other sign of life, and the questions without one since. */
  readonly answeredAt: number;
  readonly unanswered: number;
  /** True once the user has been told that the node does not answer. */
  readonly isAway: boolean;
  /** True once the lease was seen before its end. */
  readonly wasLive: boolean;
  /** When the command was last seen running, or the watch began. */
  readonly ranAt: number;
  /** Since when all commands run and the node answers. */
  readonly calmSince: number;
  /** When the commands were last seen paused for a move. */
  readonly pausedAt: number;
  /** When neither the node nor the chain answered last. */
  readonly offlineAt: number;
  /** Up to when the node had claimed its pay when it was last unreachable, in seconds. */
  readonly paidUntil?: number | undefined;
  /** Since when the node says that it has no such lease, and how often it has said so. */
  readonly denied?: { readonly since: number; readonly count: number } | undefined;
}

export function unseen(now: number): LeaseHealth {
  const times = { answeredAt: now, ranAt: now, calmSince: now, statusAt: 0, pausedAt: 0, offlineAt: 0 };
  return { ...times, unanswered: 0, isAway: false, wasLive: false };
}

const heard = (health: LeaseHealth, now: number): LeaseHealth => ({
  ...health,
  answeredAt: now,
  unanswered: 0,
  isAway: false,
  paidUntil: undefined,
});

export function withStatus(health: LeaseHealth, status: RunStatus, now: number): LeaseHealth {
  const isCalm = status.phase === "running" && status.workers.every((state) => state === "running");
  return {
    ...heard(health, now),
    status,
    statusAt: now,
    problem: undefined,
    denied: undefined,
    wasLive: health.wasLive || status.phase !== "over",
    ranAt: hasBegun(status.phase) ? now : health.ranAt,
    calmSince: isCalm ? health.calmSince : now,
    pausedAt: status.pause === undefined ? health.pausedAt : now,
  };
}

/** A kept machine that never got a run still tells of the one before. To this run, it has ended without a result. */
export function statusOfRound(status: RunStatus, round = 1): RunStatus {
  const { phase, workers } = status;
  if (phase !== "over" || (status.round ?? 1) >= round) return status;
  return { phase, workers, attempt: 0, round, left: { reason: "not-kept" } };
}

/** After an answer that is an error or cannot be read. The node is there, and its work may be fine. */
export function withProblem(health: LeaseHealth, problem: DekuperError, now: number): LeaseHealth {
  const { since = now, count = 0 } = health.denied ?? {};
  const denied = problem.code === "NOT_FOUND" ? { since, count: count + 1 } : undefined;
  return { ...heard(health, now), problem, denied, ranAt: now };
}

export function withSilence(health: LeaseHealth, now: number): LeaseHealth {
  const isAway = now - health.answeredAt >= AWAY_MS;
  const problem = isAway ? undefined : health.problem;
  return { ...health, unanswered: health.unanswered + 1, calmSince: now, isAway, problem };
}

/** What the chain and the market's heartbeats say of a silent node. */
export interface Evidence {
  /** Of the lease, in seconds. */
  readonly paidUntil: number | undefined;
  /** When its last heartbeat arrived. Undefined if it does not count as present. */
  readonly heartbeatAt: number | undefined;
  readonly isAnyoneHeard: boolean;
  /** True if its witnesses cannot reach it either: see `PeerProbes`. */
  readonly isMissed: boolean;
}

/** Judges a node that is away. `isAlive`: there is a fresh sign of life, which outweighs its witnesses. */
export function judgeSilence(
  health: LeaseHealth,
  { paidUntil, heartbeatAt, isAnyoneHeard, isMissed }: Evidence,
  now: number,
  lostAfter = LOST_SECONDS,
): { readonly health: LeaseHealth; readonly isAlive: boolean; readonly isLost: boolean } {
  const hasClaimed = paidUntil !== (health.paidUntil ?? paidUntil);
  // In a large market, a heartbeat counts as presence for minutes.
  const isAlive = hasClaimed || now - (heartbeatAt ?? 0) < AWAY_MS;
  const isSeen = hasClaimed || heartbeatAt !== undefined;
  const next = { ...health, paidUntil, ...(isSeen && { answeredAt: now - AWAY_MS, unanswered: 0 }) };
  const mostMs = lostAfter * 1_000 * (isAnyoneHeard ? 1 : ALONE_FACTOR);
  const isOverdue = now - next.answeredAt >= mostMs && next.unanswered >= LOST_TRIES;
  const isLost = isMissed ? !isAlive || isOverdue : isOverdue && now >= next.offlineAt + RECONNECT_MS;
  return { health: next, isAlive, isLost };
}

/** Tells whether a node has been silent for long enough that its witnesses count. */
export const mayBeGone = ({ statusAt }: LeaseHealth, now: number): boolean => now - statusAt >= GONE_MS;

/** Tells whether a node keeps saying that it has no such lease. */
export function isDenied({ denied }: LeaseHealth, now: number, lostAfter = LOST_SECONDS): boolean {
  return denied !== undefined && denied.count >= LOST_TRIES && now - denied.since >= lostAfter * 1_000;
}

/** Tells whether the node has answered, or has failed to. */
export const wasAsked = ({ status, unanswered, problem }: LeaseHealth): boolean =>
  status !== undefined || unanswered > 0 || problem !== undefined;

/** Tells whether the node answers, but this client cannot tell what its workers do. */
export const isUnclear = ({ status, problem }: LeaseHealth): boolean =>
  problem !== undefined || status?.phase === "unknown";

/** Returns the time until the next question. It grows while all commands just run, because each answer costs the node processor time. */
export function pollMsOf({ calmSince }: LeaseHealth, now: number): number {
  return Math.max(POLL_MS, Math.min(1, (now - calmSince) / CALM_AFTER_MS) * CALM_POLL_MS);
}

/** Returns why to stop a lease that makes no progress. `lastLogAt`: of any worker of the run, in seconds. */
export function stallOf(
  { status, ranAt, pausedAt }: LeaseHealth,
  { spec, leases }: Partial<Pick<Run, "spec">> & { readonly leases: readonly unknown[] },
  { restoredBytes = 0, lastLogAt }: Pick<OrderedLease, "restoredBytes"> & { readonly lastLogAt: number },
  now: number,
): ReturnType<typeof standstillOf> {
  const seconds = now / 1000;
  const { phase = "waiting", startedAt = seconds, output, checkpoint } = status ?? {};
  const othersAge = leases.length > 1 ? CALM_POLL_MS / 1000 : 0; // another provider's log may have grown since
  const savedBytes = Math.max(restoredBytes, (output?.size ?? 0) + (checkpoint?.size ?? 0));
  // A node that names more than its workers can have saved gains no time by it.
  const storageBytes = spec === undefined ? 0 : spec.resources.storageMiB * 2 ** 20 * workersOfSite(spec);
  return standstillOf(phase, {
    waitingFor: seconds - ranAt / 1000,
    silentFor: seconds - Math.max(lastLogAt, startedAt, pausedAt / 1000) - othersAge,
    inputBytes: (spec?.inputBytes ?? 0) + Math.min(savedBytes, storageBytes),
    isPrivate: spec?.login !== undefined,
    idle: spec?.idle ?? 0,
  });
}
