/** Selects records by their short summaries, called heads, so that queries stay fast as an account's history grows. */
import type { Hex } from "viem";
import { kindOf } from "./groups/record.ts";
import type { RecordStore } from "./host.ts";
import { hasClearSecrets } from "./older-formats/clear-secrets.ts";
import { isRemote, isUntouched, ordersIn, type RecordHead, type RunRecord, runOf } from "./record.ts";

/** Picks the records to read, given their summaries sorted newest first. */
export type RecordSelector = (heads: readonly RecordHead[]) => readonly RecordHead[];

export function headOf(record: RunRecord): RecordHead {
  const { id, consumer, parent, name, createdAt, origin, round, reuses, folder } = record;
  const run = runOf(record);
  const ordered = run && { taskId: run.taskId, orders: ordersIn(record) };
  const isAtRest = record.isClosed === true && !hasClearSecrets(record);
  const { trial, controller, end, deletion, task } = record;
  return {
    ...{ id, consumer, name, createdAt, origin, round, reuses, folder, isAtRest },
    ...ordered,
    ...(parent && { parent }),
    ...(trial && {
      trial: {
        sweepId: trial.sweepId,
        sweep: trial.sweep,
        number: trial.number,
        kind: kindOf(trial),
        ...(trial.submission && { submission: trial.submission }),
      },
    }),
    ...(controller?.lease && { controllerOrder: controller.lease.taskId }),
    ...(isUntouched(record) && { untouched: record }),
    ...(run?.rerun && { rerun: run.rerun }),
    ...(task?.written?.archive && { archive: task.written.archive }),
    ...((record.run?.leases[0] ?? deletion?.volumeLease)?.volumes?.named.length ? { hasVolumes: true } : {}),
    ...(end && { endKind: end.kind }),
    ...(isRemote(record) && { isRemote: true }),
    ...(end && !record.isDelivered && record.retries.deliver?.condition && { unstoredAt: end.at }),
    ...(deletion && {
      deletion: {
        group: deletion.group,
        groupId: deletion.groupId,
        isDropped: deletion.isDropped,
        isPending: deletion.leases.length > 0,
      },
    }),
  };
}

const newestFirst = (one: RecordHead, other: RecordHead): number => other.createdAt - one.createdAt;

/** Returns the summaries of all records, newest first. See `RecordStore` for `isStrict`. */
export const readHeads = async (store: RecordStore, isStrict: boolean): Promise<RecordHead[]> =>
  ((await store.heads?.(isStrict)) ?? (await store.all(isStrict)).map(headOf)).sort(newestFirst);

/** Reads the records that `choose` picks. See `RecordStore` for `isStrict`. */
export async function loadSelectedRecords(
  store: RecordStore,
  isStrict: boolean,
  choose: RecordSelector,
): Promise<RunRecord[]> {
  const all = store.heads === undefined ? await store.all(isStrict) : undefined;
  const heads = all?.map(headOf) ?? (await store.heads?.(isStrict)) ?? [];
  const chosen = choose(heads.sort(newestFirst));
  const byId = all && new Map(all.map((record) => [record.id, record]));
  const records = await Promise.all(
    chosen.map(({ id, untouched }) => untouched ?? byId?.get(id) ?? store.load(id)),
  );
  return records.filter((record) => record !== undefined);
}

/** Returns the latest run on each machine. That run's record lists all of the machine's orders. */
export function lastRunPerMachine(heads: readonly RecordHead[]): RecordHead[] {
  const last = new Map<Hex, RecordHead>();
  for (const head of heads) {
    const { taskId, round = 1 } = head;
    const later = taskId && last.get(taskId);
    if (taskId !== undefined && (!later || round > (later.round ?? 1))) last.set(taskId, head);
  }
  return [...last.values()];
}

/**
 * Adds the records that still need work to `chosen`. It also adds the latest run on each of their machines, because an
 * earlier run would otherwise appear to still occupy the machine.
 */
export function withOpenRecords(heads: readonly RecordHead[], chosen: readonly RecordHead[]): RecordHead[] {
  const wanted = new Set([...chosen, ...heads.filter(({ isAtRest }) => !isAtRest)]);
  const machines = new Set([...wanted].map(({ taskId }) => taskId));
  for (const last of lastRunPerMachine(heads.filter(({ taskId }) => machines.has(taskId)))) wanted.add(last);
  return heads.filter((head) => wanted.has(head));
}

/** Selects the runs that asked to reuse this run's kept machine directly after it. */
export const runsReusing =
  (id: Hex): RecordSelector =>
  (heads) =>
    heads.filter(({ reuses }) => reuses === id);
