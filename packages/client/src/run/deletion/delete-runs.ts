/**
 * Deletes runs from this machine and from every provider that had them.
 *
 * The local copies go first, while the record still says where they are. The record then becomes a tombstone that lists the
 * leases, and only after that are the providers asked. So a deletion that is interrupted can be repeated, and one that
 * has begun at a provider is never forgotten.
 */

import { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { poll } from "../../base/polling.ts";
import type { Account } from "../account.ts";
import type { InternalOverview } from "../overview.ts";
import type { LeaseToDelete, RunRecord } from "../record.ts";
import { readHeads } from "../record-heads.ts";
import { ensureRecord, RunHandle } from "../run-handle.ts";
import { type Legacy, type LegacyOptions, readLegacies } from "./legacy.ts";
import { type PendingDeletion, sendDeletions } from "./requests.ts";
import { describeLoss, requireDeletable } from "./targets.ts";
import { leasesToDelete, tombstoneOf } from "./tombstone.ts";

export interface DeleteOptions extends LegacyOptions {
  /** Deletes even work that has not been saved anywhere else, and files that a repeat of another run would need. */
  readonly force?: boolean | undefined;
  /** Called in place of the error if such work would be lost, with a text that names it. It can throw to cancel. */
  confirm?(loss: string): Promise<void>;
}

/**
 * The runs that are gone from this machine, and the providers that have not confirmed their part yet.
 *
 * @example
 * const { pending } = await dekuper.delete("train");
 * for (const { provider, reason } of pending) console.log(provider, reason);
 */
export interface DeletionReport {
  readonly deleted: readonly { readonly id: string; readonly name: string }[];
  readonly pending: readonly PendingDeletion[];
}

/** How long to wait for a run that has just ended or been stopped, while its supervisor downloads the result. */
const ENDING_TIMEOUT_MS = 30_000;
const ENDING_POLL_INTERVAL_MS = 500;
const STOP_PATIENCE_MS = 30_000;

export async function deleteRuns(
  account: Account,
  found: readonly InternalOverview[],
  options: DeleteOptions,
): Promise<DeletionReport> {
  const { force, confirm, signal } = options;
  const runs = await untilEnded(
    account,
    found.filter(({ record }) => !record?.deletion),
    signal,
  );
  requireDeletable(runs, await account.recent());
  const loss = force ? undefined : await describeLoss(account, runs);
  if (loss !== undefined && confirm === undefined)
    throw new DekuperError("USAGE", `${loss} Nothing was deleted.`, {
      hint: "Save what you need, or pass `force: true`.",
    });
  if (loss !== undefined) await confirm?.(loss);
  for (const run of runs.filter(({ phase }) => phase === "warm"))
    await (await RunHandle.of(account, run, { signal })).stop({ patienceMs: STOP_PATIENCE_MS });
  const { legacies, released } = await readLegacies(account, runs, await account.listAll(), options);
  await bury(account, runs, legacies);
  for (const id of released.flatMap(({ record }) => record?.id ?? []))
    await account.update(id, ({ deletion, ...record }) => ({
      ...record,
      deletion: deletion && { ...deletion, curves: undefined },
    }));
  await pruneGroups(account, found);
  const ids = new Set(found.map(({ id }) => id));
  const pending = (await sendDeletions(account, { signal }))
    .map((one) => ({ ...one, runs: one.runs.filter(({ id }) => ids.has(id)) }))
    .filter((one) => one.runs.length > 0);
  return { deleted: found.map(({ id, name }) => ({ id, name })), pending };
}

/** Returns the runs once those that are ending have lost their supervisors, or as they are after a timeout. */
async function untilEnded(
  account: Account,
  runs: readonly InternalOverview[],
  signal: AbortSignal | undefined,
): Promise<readonly InternalOverview[]> {
  const isEnding = ({ phase, supervisor }: InternalOverview): boolean =>
    supervisor !== undefined && ["stopping", "delivering", "warm", "ended"].includes(phase);
  let now = runs;
  const look = async (): Promise<boolean> => {
    now = await Promise.all(
      now.map(async (run) =>
        run.record && isEnding(run) ? account.overview(await account.load(run.record.id)) : run,
      ),
    );
    return !now.some(isEnding);
  };
  const { clock } = account.host;
  await poll(look, { everyMs: ENDING_POLL_INTERVAL_MS, forMs: ENDING_TIMEOUT_MS, signal, clock });
  return now;
}

/** Deletes what this machine has of the runs, and leaves their tombstones. */
async function bury(
  account: Account,
  runs: readonly InternalOverview[],
  legacies: ReadonlyMap<string, Legacy>,
): Promise<void> {
  const { store, files } = account.host;
  const records = new Map<InternalOverview, RunRecord>();
  for (const run of runs) records.set(run, await ensureRecord(account, run));
  const ids = new Set([...records.values()].map(({ id }) => id));
  const open = await account.recent();
  // The user may have taken long to confirm.
  requireDeletable(runs, open);
  const heads = await readHeads(store, true);
  const sharedControllers = new Set(
    heads.flatMap(({ id, deletion, controllerOrder }) => (deletion || ids.has(id) ? [] : controllerOrder)),
  );
  const byMachine = Map.groupBy(heads, ({ taskId }) => taskId);
  await files.erase(
    [...records.values()],
    open.filter(({ id, isClosed }) => !isClosed && !ids.has(id)),
  );
  for (const [{ id: runId, taskId, tasks }, { id }] of records) {
    const { endKind, ...legacy } = legacies.get(runId) ?? {};
    await account.update(id, (record) => {
      const leases = [
        ...leasesToDelete(record, tasks, byMachine.get(taskId) ?? []),
        ...controllerLeaseOf(record, sharedControllers),
      ];
      return tombstoneOf(record, { ...legacy, runId, at: account.now(), leases }, endKind);
    });
  }
}

/** A controller has the tasks and copies of all its runs, so it goes with the last of them. */
function controllerLeaseOf(
  { controller, parent }: RunRecord,
  shared: ReadonlySet<Hex | undefined>,
): LeaseToDelete[] {
  const { lease } = controller ?? {};
  if (lease === undefined || parent === undefined || shared.has(lease.taskId)) return [];
  return [{ node: lease.node, taskId: lease.taskId, index: lease.index, consumer: parent }];
}

/** Takes deleted members out of the records of these runs' groups. An empty group keeps no templates and no command line. */
async function pruneGroups({ groups, host }: Account, runs: readonly InternalOverview[]): Promise<void> {
  const ids = new Set(
    runs.flatMap(({ record }) => record?.trial?.sweepId ?? record?.deletion?.groupId ?? []),
  );
  if (ids.size === 0) return;
  const heads = await readHeads(host.store, false);
  const deleted = new Set(heads.flatMap(({ id, deletion }) => (deletion ? id : [])));
  for (const groupId of ids)
    await groups.update(groupId, (group) => {
      if (group === undefined) return group;
      const { id, kind, name, submittedAt } = group;
      const members = group.members.filter((member) => !deleted.has(member.id));
      return members.length > 0
        ? { ...group, members }
        : { id, kind, name, submittedAt, origin: {}, members, templates: [] };
    });
  await groups.releaseFinished();
}
