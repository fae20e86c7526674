/**
 * Pure rules that decide whether a provider is healthy, stalled or lost. A node that does not respond may be fine, because
 * the client itself may be offline or asleep. The rules therefore also weigh heartbeats, payment claims on the chain, and
 * probes by other nodes. Timestamps are in Unix milliseconds unless noted otherwise.
 */

import { type DekuperError, type RunStatus, workersOfSite } from "@dekuper/protocol";
import type { OrderedLease, Run } from "../../model/run.ts";
import { hasCommandStarted, stallReasonOf } from "./standstill.ts";

/** How long a node may be unresponsive before the user is told. */
const UNREACHABLE_AFTER_MS = 15_000;
/** The shortest and longest intervals between status requests. */
export const POLL_MS = 1_000;
const STEADY_POLL_MS = 5_000;
/** Polling reaches its longest interval once all commands have been running for this long. */
const STEADY_AFTER_MS = 30_000;
/** The default for `lostAfter`. `MIN_FAILED_REQUESTS` requests must also go unanswered, because a laptop may have been asleep. */
export const LOST_AFTER_SECONDS = 120;
const MIN_FAILED_REQUESTS = 8;
/** The minimum silence before peer probes can declare a node lost. Kubernetes usually restarts a crashed daemon sooner. */
const MIN_SILENCE_MS = 20_000;
/** Multiplies the timeout when the client gets no heartbeats from any node, because its own connection may be down. */
const OFFLINE_TIMEOUT_FACTOR = 10;
/** The time allowed to reach the node after this machine comes back online. The chain usually responds first. */
const RECONNECT_GRACE_MS = 60_000;

/** What the client has observed about one lease. */
export interface LeaseHealth {
  readonly status?: RunStatus | undefined;
  readonly statusAt: number;
  /** The node's last answer, if it was an error or could not be read. Then `status` is out of date. */
  readonly problem?: DekuperError | undefined;
  /** When the node last responded or showed another sign of life. `unanswered` counts the failed requests since then. */
  readonly answeredAt: number;
  readonly unanswered: number;
  /** True once the user has been told that the node does not answer. */
  readonly isAway: boolean;
  /** True if the lease has been observed while it was still active. */
  readonly wasLive: boolean;
  /** When the command was last seen running, or the watch began. */
  readonly ranAt: number;
  /** The start of the current period in which all commands have been running and the node has been responding. */
  readonly calmSince: number;
  /** When the commands were last seen paused for a move. */
  readonly pausedAt: number;
  /** The last time that both the node and the chain were unreachable. */
  readonly offlineAt: number;
  /** The Unix time, in seconds, up to which the node had claimed payment when it was last found unreachable. */
  readonly paidUntil?: number | undefined;
  /** When the node began to report that it has no such lease, and how many times it has done so. */
  readonly denied?: { readonly since: number; readonly count: number } | undefined;
}

export function initialHealth(now: number): LeaseHealth {
  const times = { answeredAt: now, ranAt: now, calmSince: now, statusAt: 0, pausedAt: 0, offlineAt: 0 };
  return { ...times, unanswered: 0, isAway: false, wasLive: false };
}

const withResponse = (health: LeaseHealth, now: number): LeaseHealth => ({
  ...health,
  answeredAt: now,
  unanswered: 0,
  isAway: false,
  paidUntil: undefined,
});

export function withStatus(health: LeaseHealth, status: RunStatus, now: number): LeaseHealth {
  const isCalm = status.phase === "running" && status.workers.every((state) => state === "running");
  return {
    ...withResponse(health, now),
    status,
    statusAt: now,
    problem: undefined,
    denied: undefined,
    wasLive: health.wasLive || status.phase !== "over",
    ranAt: hasCommandStarted(status.phase) ? now : health.ranAt,
    calmSince: isCalm ? health.calmSince : now,
    pausedAt: status.pause === undefined ? health.pausedAt : now,
  };
}

/** A kept machine that never received this run still reports the previous one. Treat that as an end without a result. */
export function statusOfRound(status: RunStatus, round = 1): RunStatus {
  const { phase, workers } = status;
  if (phase !== "over" || (status.round ?? 1) >= round) return status;
  return { phase, workers, attempt: 0, round, left: { reason: "not-kept" } };
}

/** Records a response that is an error or is unreadable. The node is reachable, and its workers may be fine. */
export function withProblem(health: LeaseHealth, problem: DekuperError, now: number): LeaseHealth {
  const { since = now, count = 0 } = health.denied ?? {};
  const denied = problem.code === "NOT_FOUND" ? { since, count: count + 1 } : undefined;
  return { ...withResponse(health, now), problem, denied, ranAt: now };
}

export function withSilence(health: LeaseHealth, now: number): LeaseHealth {
  const isAway = now - health.answeredAt >= UNREACHABLE_AFTER_MS;
  const problem = isAway ? undefined : health.problem;
  return { ...health, unanswered: health.unanswered + 1, calmSince: now, isAway, problem };
}

/** What the chain and the market's heartbeats reveal about an unresponsive node. */
export interface LivenessEvidence {
  /** The Unix time, in seconds, up to which the node has claimed payment for the lease. */
  readonly paidUntil: number | undefined;
  /** When the node's last heartbeat arrived. Undefined if the node is not considered online. */
  readonly heartbeatAt: number | undefined;
  readonly isAnyoneHeard: boolean;
  /** True if other nodes cannot reach the node either: see `PeerProbes`. */
  readonly isMissed: boolean;
}

/** Decides whether an unresponsive node is lost. `isAlive` reports a recent sign of life, which overrides failed peer probes. */
export function judgeSilence(
  health: LeaseHealth,
  { paidUntil, heartbeatAt, isAnyoneHeard, isMissed }: LivenessEvidence,
  now: number,
  lostAfter = LOST_AFTER_SECONDS,
): { readonly health: LeaseHealth; readonly isAlive: boolean; readonly isLost: boolean } {
  const hasClaimed = paidUntil !== (health.paidUntil ?? paidUntil);
  // In a large market, a node is considered online for minutes after a heartbeat, so check the heartbeat's age.
  const isAlive = hasClaimed || now - (heartbeatAt ?? 0) < UNREACHABLE_AFTER_MS;
  const isSeen = hasClaimed || heartbeatAt !== undefined;
  const next = {
    ...health,
    paidUntil,
    ...(isSeen && { answeredAt: now - UNREACHABLE_AFTER_MS, unanswered: 0 }),
  };
  const mostMs = lostAfter * 1_000 * (isAnyoneHeard ? 1 : OFFLINE_TIMEOUT_FACTOR);
  const isOverdue = now - next.answeredAt >= mostMs && next.unanswered >= MIN_FAILED_REQUESTS;
  const isLost = isMissed ? !isAlive || isOverdue : isOverdue && now >= next.offlineAt + RECONNECT_GRACE_MS;
  return { health: next, isAlive, isLost };
}

/** Tells whether any heartbeat arrived well after a node's last status, which shows that this machine stayed online. */
export function isHeardSinceSilence(
  { statusAt }: LeaseHealth,
  heartbeats: Iterable<{ readonly receivedAt: number }>,
): boolean {
  return [...heartbeats].some(({ receivedAt }) => receivedAt > statusAt + UNREACHABLE_AFTER_MS);
}

/** Checks whether a node has been silent for long enough to act on peer probes. */
export const mayBeGone = ({ statusAt }: LeaseHealth, now: number): boolean =>
  now - statusAt >= MIN_SILENCE_MS;

/** Tells whether a node keeps saying that it has no such lease. */
export function isLeaseUnknownToNode(
  { denied }: LeaseHealth,
  now: number,
  lostAfter = LOST_AFTER_SECONDS,
): boolean {
  return (
    denied !== undefined && denied.count >= MIN_FAILED_REQUESTS && now - denied.since >= lostAfter * 1_000
  );
}

/** Checks whether at least one status request has completed, successfully or not. */
export const wasPolled = ({ status, unanswered, problem }: LeaseHealth): boolean =>
  status !== undefined || unanswered > 0 || problem !== undefined;

/** Checks whether the node responds, but the state of its workers is unknown to this client. */
export const isStatusUnknown = ({ status, problem }: LeaseHealth): boolean =>
  problem !== undefined || status?.phase === "unknown";

/**
 * Returns the delay until the next status request. It grows while the run is steady, because each request costs the node
 * CPU time.
 */
export function pollMsOf({ calmSince }: LeaseHealth, now: number): number {
  return Math.max(POLL_MS, Math.min(1, (now - calmSince) / STEADY_AFTER_MS) * STEADY_POLL_MS);
}

/** Returns the reason to stop a stalled lease, if any. `lastLogAt` is the last log output of any worker, in Unix seconds. */
export function leaseStallReason(
  { status, ranAt, pausedAt }: LeaseHealth,
  { spec, leases }: Partial<Pick<Run, "spec">> & { readonly leases: readonly unknown[] },
  { restoredBytes = 0, lastLogAt }: Pick<OrderedLease, "restoredBytes"> & { readonly lastLogAt: number },
  now: number,
): ReturnType<typeof stallReasonOf> {
  const seconds = now / 1000;
  const { phase = "waiting", startedAt = seconds, output, checkpoint } = status ?? {};
  const othersAge = leases.length > 1 ? STEADY_POLL_MS / 1000 : 0; // other sites' statuses may be this stale
  const savedBytes = Math.max(restoredBytes, (output?.size ?? 0) + (checkpoint?.size ?? 0));
  // Cap the size at the workers' storage, so that a node cannot gain time by overstating what they saved.
  const storageBytes = spec === undefined ? 0 : spec.resources.storageMiB * 2 ** 20 * workersOfSite(spec);
  return stallReasonOf(phase, {
    waitingFor: seconds - ranAt / 1000,
    silentFor: seconds - Math.max(lastLogAt, startedAt, pausedAt / 1000) - othersAge,
    inputBytes: (spec?.inputBytes ?? 0) + Math.min(savedBytes, storageBytes),
    isPrivate: spec?.login !== undefined,
    idle: spec?.idle ?? 0,
  });
}
