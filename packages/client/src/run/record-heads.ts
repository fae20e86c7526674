/** Which records a question needs, so that its time does not grow with the account's history. */
import type { Hex } from "viem";
import type { RecordStore } from "./host.ts";
import { ordersIn, type RecordHead, type RunRecord, runOf } from "./record.ts";
import { hasSecrets } from "./secrets.ts";

/** Chooses among heads, which come the newest first. */
export type Choose = (heads: readonly RecordHead[]) => readonly RecordHead[];

/** Tells whether a record has only been stored by an earlier release, which left its secrets in it. */
export const hasFormerSecrets = ({ revision, run }: RunRecord): boolean =>
  revision === 0 && run !== undefined && hasSecrets(run);

export function headOf(record: RunRecord): RecordHead {
  const { id, consumer, parent, name, createdAt, origin, round, reuses, folder } = record;
  const run = runOf(record);
  const ordered = run && { taskId: run.taskId, orders: ordersIn(record) };
  const hasSucceeded = record.end?.kind === "succeeded";
  const isAtRest = record.isClosed === true && !hasFormerSecrets(record);
  const head = { id, consumer, name, createdAt, origin, round, reuses, folder, hasSucceeded, isAtRest };
  return { ...head, ...ordered, ...(parent && { parent }) };
}

/** Reads the records that `choose` picks. `isStrict`: see `RecordStore`. */
export async function recordsIn(store: RecordStore, isStrict: boolean, choose: Choose): Promise<RunRecord[]> {
  const all = store.heads === undefined ? await store.all(isStrict) : undefined;
  const heads = all?.map(headOf) ?? (await store.heads?.(isStrict)) ?? [];
  const chosen = choose(heads.sort((one, other) => other.createdAt - one.createdAt));
  const byId = all && new Map(all.map((record) => [record.id, record]));
  const records = await Promise.all(chosen.map(({ id }) => byId?.get(id) ?? store.load(id)));
  return records.filter((record) => record !== undefined);
}

/** Returns the last run of each machine. It has all the machine's orders. */
export function lastRuns(heads: readonly RecordHead[]): RecordHead[] {
  const last = new Map<Hex, RecordHead>();
  for (const head of heads) {
    const { taskId, round = 1 } = head;
    const later = taskId && last.get(taskId);
    if (taskId !== undefined && (!later || round > (later.round ?? 1))) last.set(taskId, head);
  }
  return [...last.values()];
}

/** Adds the records that are not at rest, and the last run of each machine, without which an earlier one would seem to have it. */
export function withOpenOnes(heads: readonly RecordHead[], chosen: readonly RecordHead[]): RecordHead[] {
  const wanted = new Set([...chosen, ...heads.filter(({ isAtRest }) => !isAtRest)]);
  const machines = new Set([...wanted].map(({ taskId }) => taskId));
  for (const last of lastRuns(heads.filter(({ taskId }) => machines.has(taskId)))) wanted.add(last);
  return heads.filter((head) => wanted.has(head));
}

/** Chooses the runs that have asked for the machine of a record, right after it. */
export const heirsOf =
  (id: Hex): Choose =>
  (heads) =>
    heads.filter(({ reuses }) => reuses === id);
