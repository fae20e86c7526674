/** What the members of a task with roles know of each other. See docs/internals/supervisor.md. */

import {
  DekuperError,
  endedBecause,
  HAND_OVER_SECONDS,
  type KnownEndReason,
  LEAD_SEAT,
  LEAD_TIMEOUT_SECONDS,
  type RunStatus,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { isBillingStopped } from "../../lease/order/stop.ts";
import type { ObservedSite } from "../../lease/watch/plan-sites.ts";
import { isTakenBack } from "../../model/ends.ts";
import { askStatus } from "../../transport/status.ts";
import type { Account } from "../account.ts";
import { type ReplicaInfo, type RunRecord, stopRequestOf, type Trial, unassignedSitesOf } from "../record.ts";
import { AWAITS_RUN } from "../waiting.ts";

export type ReplicaRecord = RunRecord & { readonly trial: Trial & { readonly replica: ReplicaInfo } };

export const isReplica = (record: RunRecord | undefined): record is ReplicaRecord =>
  record?.trial?.replica !== undefined;

export const isLead = (record: RunRecord | undefined): boolean => record?.trial?.replica?.seat === LEAD_SEAT;

/** `absent` means that no other member may be ordered now, because the lead has no provider or no supervisor, or is stopping. */
export type LeadState = "running" | "absent" | "ended";

/** Returns the members' records, the lead first. */
export async function loadMembers({ host, groups }: Account, record: RunRecord): Promise<ReplicaRecord[]> {
  const { members = [] } = (isReplica(record) && (await groups.load(record.trial.sweepId))) || {};
  return (await Promise.all(members.map(({ id }) => host.store.load(id)))).filter(isReplica);
}

/** Returns undefined for the lead itself, and for a run without roles. */
function leadIdOf(record: RunRecord): Hex | undefined {
  return isReplica(record) && !isLead(record) ? (record.trial.sweepId as Hex) : undefined;
}

/** What a replica's plan needs to know of its lead. Empty for the lead itself, and for a run without roles. */
export interface LeadFacts {
  readonly lead?: LeadState | undefined;
  /** True if the lead has ever given up a lease. That lease's node may tell the others that the lead has ended for good. */
  readonly hasLeadLostLease?: boolean | undefined;
  /** A replica cannot order without its lead, so its search for a provider lasts at least until this Unix time. */
  readonly searchUntil?: number | undefined;
  /** Whether the lead has time left, or is `ending` at its own limit. Missing if the replica's time limit is final. */
  readonly leadTime?: "left" | "ending" | undefined;
}

/** A replica keeps its own time limit if the task file gives it a shorter one than the lead's. */
export const sharesDeadline = ({ task }: RunRecord, lead: RunRecord): boolean =>
  task !== undefined && task.spec.duration >= (lead.task?.spec.duration ?? Number.POSITIVE_INFINITY);

/** A replica that has reached its time limit is not started again for less. */
const MIN_TIME_LEFT_SECONDS = 60;

export async function leadFactsOf(account: Account, record: RunRecord): Promise<LeadFacts> {
  const { host, groups } = account;
  const id = record.end === undefined ? leadIdOf(record) : undefined;
  if (id === undefined) return {};
  const lead = await host.store.load(id);
  if (lead === undefined || lead.end !== undefined) return { lead: "ended" };
  const isReplacing = unassignedSitesOf(lead).some(Boolean);
  // Only the lead's supervisor would notice its loss.
  const isSupervised = (await host.locks.supervisorOf(lead)) !== undefined;
  const isAbsent =
    lead.run === undefined || lead.pending || isReplacing || stopRequestOf(lead) || !isSupervised;
  const hasLeadLostLease = Object.values(lead.vacancies).some(({ kind }) => !isTakenBack(kind));
  const since = (!isAbsent && lead.run?.leases[0]?.orderBefore) || account.now();
  const searchUntil = since + LEAD_TIMEOUT_SECONDS;
  const known = { lead: isAbsent ? "absent" : "running", hasLeadLostLease, searchUntil } as const;
  if (!sharesDeadline(record, lead) || stopRequestOf(lead) || stopRequestOf(record)) return known;
  const left = ((await groups.load(id))?.deadline ?? 0) - account.now();
  if (isReplacing || left > MIN_TIME_LEFT_SECONDS) return { ...known, leadTime: "left" };
  return isSupervised || left > -HAND_OVER_SECONDS ? { ...known, leadTime: "ending" } : known;
}

/**
 * Marks a replica's lease as lost if it has ended through no fault of the task. A plain run would end there, and leave the
 * decision to its user, but a replica's end may stop the whole group.
 *
 * A time limit is final only once the lead has ended. Until then, the lead may turn out to be lost, and get time back.
 */
export function asReplicaSite(
  site: ObservedSite,
  { lead, hasLeadLostLease, leadTime }: LeadFacts,
): ObservedSite {
  const { end } = site;
  const isAtLimit = end?.kind === "time-limit" && leadTime !== undefined;
  if (isAtLimit && leadTime === "ending") return { ...site, end: undefined };
  const isLost = isAtLimit || end?.kind === "silent" || (end?.kind === "lead-ended" && hasLeadLostLease);
  return lead !== undefined && isLost ? { ...site, end: { kind: "lost", needsProvider: true } } : site;
}

/**
 * Refuses a replica's order if the chain or the lead's node shows that the lead is not running, whatever its record says.
 * A lead that has ended is still billed while it stores its result.
 */
export async function requireBilledLead(
  account: Account,
  record: RunRecord,
  signal?: AbortSignal,
): Promise<void> {
  const id = leadIdOf(record);
  if (id === undefined) return;
  const [lease] = (await account.host.store.load(id))?.run?.leases ?? [];
  const { market, links } = account.access(record.consumer);
  const isWorking = ({ phase, result, ended }: RunStatus): boolean =>
    ["waiting", "starting", "running"].includes(phase) && (result ?? ended) === undefined;
  if (
    lease === undefined ||
    (await isBillingStopped(market, lease)) ||
    !(await askStatus(links, lease, signal).then(isWorking, () => false)) // a silent lead may be lost
  )
    throw new DekuperError("NO_NODE_FITS", "The group's lead has no provider.", {
      details: { reason: AWAITS_RUN, isForNow: true },
      retryable: true,
    });
}

/** Adds a request to stop, which the run's supervisor carries out. */
export function withStopRequest(record: RunRecord, reason: KnownEndReason, now = false): RunRecord {
  if (record.end !== undefined || stopRequestOf(record)) return record;
  const request = { id: `${reason} ${record.id}`, kind: "stop", why: endedBecause(reason), now } as const;
  return { ...record, wishes: [...record.wishes, request] };
}
