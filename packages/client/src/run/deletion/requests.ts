/** Asks providers to delete the leases that tombstones list, and crosses off those that they confirm. */

import { isDekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { addressOf } from "../../transport/signer.ts";
import type { Account } from "../account.ts";
import type { Deletion, LeaseToDelete, RunRecord } from "../record.ts";
import { loadSelectedRecords } from "../record-heads.ts";

/** A provider that has not confirmed a deletion yet. */
export interface PendingDeletion {
  readonly node: Address;
  /** The provider's name, or else its address. */
  readonly provider: string;
  readonly runs: readonly { readonly id: string; readonly name: string }[];
  /** Why the last request did not settle it, as a sentence. */
  readonly reason: string;
}

type Tombstone = RunRecord & { readonly deletion: Deletion };

/** A node rewrites its journal once for each request. This is within the limit of the channel. */
const RUNS_PER_REQUEST = 100;
/** A node waits up to ten seconds for a run's pods to go, and may then have many chunks to delete. */
const REQUEST_TIMEOUT_MS = 30_000;
/** A command that only repeats a request must not keep its user waiting. A node finishes a deletion without its caller. */
const BACKGROUND_TIMEOUT_MS = 5_000;
/** The pause before a repeat equals the deletion's age, within these limits. */
const RETRY_SECONDS = { least: 30, most: 3_600 } as const;
/** By then, a provider has deleted everything without being asked. */
const GIVE_UP_SECONDS = 61 * 86_400;

const STILL_ENDING = "It deletes the run as soon as its machine is released.";

function isDue({ at, askedAt }: Deletion, now: number): boolean {
  if (askedAt === undefined) return true;
  return now - askedAt >= Math.min(RETRY_SECONDS.most, Math.max(RETRY_SECONDS.least, askedAt - at));
}

/**
 * Sends the account's unconfirmed deletions, and returns those that remain. With `isBackground`, it leaves out the ones that
 * were sent a short while ago.
 */
export async function sendDeletions(
  account: Account,
  { isBackground, signal }: { readonly isBackground?: boolean; readonly signal?: AbortSignal | undefined },
): Promise<PendingDeletion[]> {
  const stored = (await loadSelectedRecords(account.host.store, false, (heads) =>
    heads.filter(({ deletion }) => deletion?.isPending),
  )) as Tombstone[];
  const hasKey = ({ consumer }: LeaseToDelete): boolean => addressOf(account.access(consumer)) === consumer;
  const hasKeys = ({ deletion }: Tombstone): boolean => deletion.leases.every(hasKey);
  // Without the chain, the deletions of allowances wait for the next try.
  if (!stored.every(hasKeys)) await account.allowances?.list().catch(() => undefined);
  const [own, now] = [stored.filter(hasKeys), account.now()];
  const due = own.filter(({ deletion }) => !isBackground || isDue(deletion, now));
  const timeoutMs = isBackground ? BACKGROUND_TIMEOUT_MS : REQUEST_TIMEOUT_MS;
  const byConnection = Map.groupBy(
    due.flatMap(({ deletion }) => deletion.leases),
    ({ node, consumer }) => node + consumer,
  );
  const asking = [...byConnection.values()].map((leases) => ask(account, leases, timeoutMs, signal));
  const reasons = new Map((await Promise.all(asking)).flat());
  const updated = new Map<Tombstone, Deletion>();
  for (const tombstone of due) {
    const isOld = now - tombstone.deletion.at > GIVE_UP_SECONDS;
    const leases = tombstone.deletion.leases.flatMap((lease) =>
      reasons.has(lease) && !isOld ? { ...lease, reason: reasons.get(lease) } : [],
    );
    const deletion = { ...tombstone.deletion, leases, askedAt: now };
    // If another process has confirmed more meanwhile, the next request only repeats that.
    await account.update(tombstone.id, (record) => ({ ...record, deletion }));
    updated.set(tombstone, deletion);
  }
  return summarize(own.map((one) => ({ ...one, deletion: updated.get(one) ?? one.deletion })));
}

/** Sends one key's leases to one node. Returns those that it has not confirmed, each with the reason. */
async function ask(
  account: Account,
  leases: readonly LeaseToDelete[],
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<(readonly [LeaseToDelete, string])[]> {
  const [{ node, consumer }] = leases as [LeaseToDelete];
  const { links } = account.access(consumer);
  const left: (readonly [LeaseToDelete, string])[] = [];
  for (let from = 0; from < leases.length; from += RUNS_PER_REQUEST) {
    const batch = leases.slice(from, from + RUNS_PER_REQUEST);
    const runs = batch.map(({ taskId, index, round }) => ({ taskId, index, round }));
    try {
      const { pending } = await links.ask(node, "delete", { runs }, timeoutSignal(timeoutMs, signal));
      left.push(...batch.filter((_, at) => pending.includes(at)).map((one) => [one, STILL_ENDING] as const));
    } catch (error) {
      signal?.throwIfAborted();
      const isAnswer = isDekuperError(error) && (error.details.from === "node" || !error.retryable);
      const reason = isAnswer ? error.message : "It does not answer.";
      return [...left, ...leases.slice(from).map((one) => [one, reason] as const)];
    }
  }
  return left;
}

function summarize(tombstones: readonly Tombstone[]): PendingDeletion[] {
  const all = tombstones.flatMap(({ name, deletion: { runId: id, leases } }) =>
    leases.map((lease) => ({ ...lease, run: { id, name } })),
  );
  return [...Map.groupBy(all, ({ node }) => node)].map(([node, leases]) => ({
    node,
    provider: leases.find(({ provider }) => provider)?.provider ?? node,
    runs: [...new Map(leases.map(({ run }) => [run.id, run])).values()],
    reason: leases[0]?.reason ?? "It has not been asked yet.",
  }));
}
