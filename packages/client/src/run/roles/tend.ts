/** The duties of a group's lead: it tells each node where the other members are, shares its deadline, and ends a group that has too few left. */

import type { Member } from "@dekuper/protocol";
import { timeoutSignal } from "../../base/clock.ts";
import type { Duties } from "../../lease/duties.ts";
import { endRuleOf } from "../../model/ends.ts";
import { leaseKey } from "../../model/run.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import type { Account } from "../account.ts";
import { type RunRecord, stopRequestOf, unassignedSitesOf } from "../record.ts";
import { shareDeadline, timeLimitsKeyOf } from "./deadline.ts";
import { isLead, isReplica, loadMembers, type ReplicaRecord, withStopRequest } from "./members.ts";

const POLL_INTERVAL_MS = 2_000;
const ANNOUNCE_TIMEOUT_MS = 5_000;
/** How often the time limits are read, in case another machine has extended the lead. */
const DEADLINE_INTERVAL_SECONDS = 300;

/** A list of members that one lease's node should have. */
interface Announcement {
  readonly lease: string;
  readonly members: readonly Member[];
  send(signal: AbortSignal): Promise<unknown>;
}

const hasProvider = (record: RunRecord): boolean =>
  record.end === undefined && !unassignedSitesOf(record).some(Boolean);

function announcementsFor(account: Account, records: readonly ReplicaRecord[]): Announcement[] {
  const seated = records.flatMap((record) => {
    const [lease] = record.run?.leases ?? [];
    // The others must know the lead's last lease, to learn how it has ended.
    if (lease === undefined || !(hasProvider(record) || isLead(record))) return [];
    const { node, taskId, index } = lease;
    return { record, member: { site: record.trial.replica.seat, node, taskId, index } };
  });
  return seated.flatMap(({ record, member: { node, taskId, index } }) => {
    if (!hasProvider(record) || record.pending !== undefined) return [];
    const members = seated.flatMap((other) => (other.record === record ? [] : other.member));
    const links = connectionsFor(account.access(record.consumer).links, record.run?.choice);
    const send = (signal: AbortSignal) => links.ask(node, "members", { taskId, index, members }, signal);
    return { lease: leaseKey({ taskId, index }), members, send };
  });
}

/** Tells the nodes of a run's group where its members are now. Does nothing for other runs, and never throws. */
export async function announceMembers(
  account: Account,
  record: RunRecord,
  signal: AbortSignal,
): Promise<void> {
  if (!isReplica(record)) return;
  const until = timeoutSignal(ANNOUNCE_TIMEOUT_MS, signal);
  const announce = async (): Promise<unknown> =>
    Promise.allSettled(
      announcementsFor(account, await loadMembers(account, record)).map(({ send }) => send(until)),
    );
  await announce().catch(() => undefined); // the lead's supervisor repeats what has failed, and reports it
}

/**
 * Tells whether failures have left a role below its minimum. A replica that has succeeded still counts, and one that the
 * user has stopped lowers the minimum.
 */
function hasShortRole(records: readonly ReplicaRecord[]): boolean {
  const hasFailed = ({ end }: RunRecord): boolean => end !== undefined && endRuleOf(end.kind).isFailure;
  return [...Map.groupBy(records, ({ trial }) => trial.replica.role).values()].some((replicas) => {
    const wanted = replicas.filter(({ end }) => end?.kind !== "stopped" && end?.kind !== "cancelled");
    const minimum = Math.min(wanted.length, replicas.filter(({ trial }) => trial.replica.isRequired).length);
    return wanted.filter((one) => !hasFailed(one)).length < minimum;
  });
}

/** Runs beside the lead's supervisor, whose steps may take minutes, until the signal aborts. It never throws. */
export async function tendGroup(
  account: Account,
  lead: RunRecord,
  duties: Duties,
  signal: AbortSignal,
): Promise<void> {
  const confirmed = new Map<string, string>();
  const sending = new Map<string, Promise<unknown>>();
  let current: readonly Announcement[] = [];
  let sharedAt: string | undefined;
  const tend = async (): Promise<void> => {
    const records = await loadMembers(account, lead);
    const before = current;
    current = announcementsFor(account, records);
    for (const { lease } of before)
      if (!current.some((one) => one.lease === lease)) duties.withdraw({ type: "members", lease });
    for (const { lease, members, send } of current) {
      const text = JSON.stringify(members);
      if (confirmed.get(lease) === text || sending.has(lease)) continue;
      const tell = async (): Promise<void> => {
        confirmed.delete(lease); // a request that fails may still have arrived
        await send(timeoutSignal(REQUEST_TIMEOUT_MS, signal));
        confirmed.set(lease, text);
      };
      // A silent node must not delay the others.
      sending.set(
        lease,
        duties.attempt({ type: "members", lease }, tell, signal).then(() => sending.delete(lease)),
      );
    }
    const [own = lead] = records;
    if (own.end === undefined && !stopRequestOf(own) && hasShortRole(records))
      await account.update(lead.id, (now) => withStopRequest(now, "member-ended"));
    const key = `${timeLimitsKeyOf(records)} ${Math.floor(account.now() / DEADLINE_INTERVAL_SECONDS)}`;
    if (key !== sharedAt) await shareDeadline(account, records);
    sharedAt = key;
  };
  while (!signal.aborted) {
    await duties.attempt({ type: "bookkeeping" }, tend, signal);
    await account.host.clock.sleep(POLL_INTERVAL_MS, signal).catch(() => undefined); // an abort ends the loop
  }
  await Promise.all(sending.values());
}
