/**
 * What the members of a task with roles know of each other. The group has no record of its own: each member's record lists
 * the others' ids. See docs/internals/supervisor.md.
 */

import { DekuperError } from "@dekuper/protocol";
import { endedBecause, type KnownEndReason, LEAD_SEAT } from "@dekuper/protocol/internal";
import type { Hex } from "viem";
import { isBillingStopped } from "../../lease/order/stop.ts";
import type { Account } from "../account.ts";
import { type ReplicaInfo, type RunRecord, stopRequestOf, type Trial, unassignedSitesOf } from "../record.ts";
import { AWAITS_RUN } from "../waiting.ts";

export type ReplicaRecord = RunRecord & { readonly trial: Trial & { readonly replica: ReplicaInfo } };

export const isReplica = (record: RunRecord | undefined): record is ReplicaRecord =>
  record?.trial?.replica !== undefined;

export const isLead = (record: RunRecord | undefined): boolean => record?.trial?.replica?.seat === LEAD_SEAT;

/** `absent` means that no other member may be ordered now, because the lead has no provider or no supervisor, or is stopping. */
export type LeadState = "running" | "absent" | "ended";

/** Returns the members' records, the lead first. Some are missing if the submission was killed halfway. */
export async function loadMembers({ host }: Account, record: RunRecord): Promise<ReplicaRecord[]> {
  const ids = record.trial?.replica?.members ?? [];
  return (await Promise.all(ids.map((id) => host.store.load(id)))).filter(isReplica);
}

/** Returns undefined for the lead itself, and for a run without roles. */
function leadIdOf(record: RunRecord): Hex | undefined {
  return isLead(record) ? undefined : record.trial?.replica?.members[LEAD_SEAT];
}

export async function leadStateOf({ host }: Account, record: RunRecord): Promise<LeadState | undefined> {
  const id = record.end === undefined ? leadIdOf(record) : undefined;
  if (id === undefined) return undefined;
  const lead = await host.store.load(id);
  if (lead === undefined || lead.end !== undefined) return "ended";
  const isAway = lead.run === undefined || lead.pending || unassignedSitesOf(lead).some(Boolean);
  // Only the lead's supervisor would notice its loss.
  return isAway || stopRequestOf(lead) || !(await host.locks.supervisorOf(lead)) ? "absent" : "running";
}

/** Refuses a replica's order if the chain shows that its lead is not running, whatever the lead's record says. */
export async function requireBilledLead(account: Account, record: RunRecord): Promise<void> {
  const id = leadIdOf(record);
  if (id === undefined) return;
  const [lease] = (await account.host.store.load(id))?.run?.leases ?? [];
  if (lease === undefined || (await isBillingStopped(account.access(record.consumer).market, lease)))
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
