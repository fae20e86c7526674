/**
 * Traces saved files back to every node that could have changed them.
 *
 * Snapshots, results, volumes and caches can carry code, so a run inherits the holders of everything that it loads. Holders
 * are recorded whether or not they are trusted, and judged only when the files are loaded again, so a later block or
 * revocation counts. The evidence is this machine's records, the chain, and notes under a key that no node has. Where it is
 * missing, every node that the account had used by then counts, so a node gains nothing by withholding it.
 */

import { baseNameOf } from "@dekuper/project/files";
import { PROJECT_CACHES } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { fetchNote } from "../../data/fetch-note.ts";
import { listCopiesAtNode } from "../../data/volumes/list.ts";
import { type Holder, mergeHolders } from "../../model/exposure.ts";
import { inheritedIdsOf } from "../../model/inheritance.ts";
import type { FoundOffer } from "../../model/offer.ts";
import type { Run } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import { REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import type { Account, AccountSigner } from "../account.ts";
import { type RunRecord, runOf } from "../record.ts";
import { loadSelectedRecords } from "../record-heads.ts";
import { holderIn, ownHoldersOf } from "./recorded.ts";

/** Saved files that a run loads. */
export interface LoadedFiles {
  /** For example `the volume data`. */
  readonly source: string;
  readonly holders: readonly Holder[];
}

export const CACHES_SOURCE = "the project's caches";

export const withoutHolders = (loaded: readonly LoadedFiles[], nodes: readonly Address[]): LoadedFiles[] =>
  loaded.map(({ source, holders }) => ({
    source,
    holders: holders.filter(({ node }) => !nodes.includes(node)),
  }));

export interface TraceContext {
  readonly account: Account;
  readonly access: AccountSigner;
  readonly signal?: AbortSignal | undefined;
}

/** One walk through the ancestors of some saved files. */
class Trace {
  readonly #context: TraceContext;
  readonly #holders: Holder[] = [];
  readonly #visited = new Set<string>();
  #records: Promise<RunRecord[]> | undefined;

  constructor(context: TraceContext) {
    this.#context = context;
  }

  get holders(): Holder[] {
    return mergeHolders(this.#holders);
  }

  /** Adds the run with this record id or order. With `isSavedThen`, the files date from that order, and not from the run's end. */
  async addRun(id: Hex, isSavedThen = false): Promise<void> {
    const found = await loadSelectedRecords(this.#context.account.host.store, false, (heads) =>
      heads.filter((head) => head.id === id || head.orders?.includes(id)),
    );
    const own = found.filter(({ run }) => run !== undefined);
    if (own.length === 0) await this.#addForeignOrder(found[0]?.foreign?.later?.at(-1) ?? id);
    for (const record of own) await this.#addRecord(record, isSavedThen ? id : undefined);
  }

  /** Adds every node that the account had ordered from by a Unix time. */
  async addEveryNode(until = Number.POSITIVE_INFINITY): Promise<void> {
    for (const { tasks, record } of await this.#context.account.list())
      for (const { node } of tasks.flatMap(({ orderedAt, leases }) => (orderedAt <= until ? leases : [])))
        this.#holders.push(record ? holderIn(record, node) : { node });
  }

  async #addRecord(record: RunRecord, upTo?: Hex): Promise<void> {
    const { id, run, heldBy, controller, consumer } = record;
    if (run === undefined || this.#visited.has(`${id} ${upTo}`)) return;
    this.#visited.add(`${id} ${upTo}`);
    this.#holders.push(...ownHoldersOf(record, upTo), ...(heldBy ?? []));
    // The record has only the leases that the controller reports, but the chain has all that its allowance paid for.
    if (controller !== undefined)
      for (const { leases } of await this.#context.access.market.runs(consumer))
        this.#holders.push(...leases.map(({ node }) => holderIn(record, node)));
    // A later run that resumed from this one could write to the same bucket, under the same key.
    if (run.spec.checkpoints !== undefined)
      await this.#addRecords((other) => other.run?.spec.salt === run.spec.salt);
    if (heldBy === undefined) await this.#addUnrecordedSources(record, run);
  }

  /** Releases up to 0.4.0 do not record `heldBy`, but their records show what a run may have loaded. */
  async #addUnrecordedSources({ resumes, reuses, task, createdAt, end }: RunRecord, run: Run): Promise<void> {
    for (const id of [resumes ?? run.spec.after, reuses, ...runInputIdsOf(task)])
      if (id !== undefined) await this.addRun(id);
    if (run.spec.runInputs && task === undefined) await this.addEveryNode(end?.at);
    const until = run.former?.length ? (end?.at ?? Number.POSITIVE_INFINITY) * 1000 : createdAt;
    const storage = sharedStorageOf(run);
    if (storage.length > 0)
      await this.#addRecords(
        (other) => other.createdAt < until && sharedStorageOf(other.run).some((one) => storage.includes(one)),
      );
  }

  async #addRecords(isWanted: (record: RunRecord) => boolean): Promise<void> {
    this.#records ??= this.#context.account.records();
    for (const record of (await this.#records).filter(isWanted)) await this.#addRecord(record);
  }

  async #addForeignOrder(taskId: Hex): Promise<void> {
    const { account, access, signal } = this.#context;
    const { consumer, leases, endedAt } = await access.market.run(taskId);
    const [lease] = leases;
    const asking =
      lease && fetchNote(account.access(consumer), lease, timeoutSignal(REQUEST_TIMEOUT_MS, signal));
    const note = await asking?.catch(() => signal?.throwIfAborted()); // counts as a withheld note
    this.#holders.push(...(note?.heldBy ?? leases.map(({ node }) => ({ node }))));
    if (note?.heldBy === undefined) await this.addEveryNode(endedAt);
  }
}

/** Returns a key for each volume and cache through which a run shared files with other runs. */
function sharedStorageOf(run: Run | undefined): string[] {
  const { leases = [], former = [] } = run ?? {};
  const { project, named = [], isCached } = leases[0]?.volumes ?? {};
  const caches = isCached ? [...former, ...leases].map(({ node }) => node) : [];
  return [...named.map(({ name }) => name), ...caches].map((name) => `${project} ${name}`);
}

export const runInputIdsOf = (task: Pick<PreparedTask, "sources"> | undefined): Hex[] =>
  (task?.sources ?? []).flatMap(
    ({ from }) => (/^run:\/\/(0x[0-9a-f]{64})/.exec(from)?.[1] as Hex | undefined) ?? [],
  );

async function traced(
  context: TraceContext,
  source: string,
  ids: readonly Hex[],
  isSavedThen = false,
): Promise<LoadedFiles> {
  const trace = new Trace(context);
  for (const id of new Set(ids)) await trace.addRun(id, isSavedThen);
  return { source, holders: trace.holders };
}

/** Traces the files that a new run loads at any provider. */
export async function traceStartingFiles(
  context: TraceContext,
  task: PreparedTask,
  { resumes, reuses }: Pick<RunRecord, "resumes" | "reuses">,
): Promise<LoadedFiles[]> {
  const files = await Promise.all([
    ...(resumes ? [traced(context, `the saved work of run ${resumes.slice(0, 10)}`, [resumes])] : []),
    ...(reuses ? [traced(context, "the files on the kept machine", [reuses])] : []),
    ...runInputIdsOf(task).map((id) => traced(context, `the result of run ${id.slice(0, 10)}`, [id])),
    ...(task.resultFolders ?? []).map(({ path, salt }) => traceResultFolder(context, path, salt)),
  ]);
  return [
    ...files,
    ...(await traceInherited(context, task)),
    ...(await traceVolumes(context, task.project?.named ?? [])),
  ];
}

/** Traces the files that a task inherits. A run that still waits has none yet, so its successor traces them again at its launch. */
export async function traceInherited(
  context: TraceContext,
  { spec, inheritance }: PreparedTask,
): Promise<LoadedFiles[]> {
  if (spec.inherits === undefined) return [];
  const source = `the files of ${inheritance?.label}`;
  const [ordered, expected]: [Hex[], (readonly Holder[])[]] = [[], []];
  for (const id of inheritedIdsOf(spec)) {
    const record = await context.account.host.store.load(id);
    if (record !== undefined && runOf(record) === undefined) expected.push(record.heldBy ?? []);
    else ordered.push(id);
  }
  return [{ source, holders: mergeHolders(...expected, (await traced(context, source, ordered)).holders) }];
}

/** A folder that was moved or copied is recognized by its salt, which all runs that resume from each other share. */
async function traceResultFolder(
  context: TraceContext,
  path: string,
  salt: Hex | undefined,
): Promise<LoadedFiles> {
  const records = await context.account.records();
  const related = records.filter(({ run }) => run !== undefined && run.spec.salt === salt);
  const candidates = related.length > 0 ? related : records.filter(({ foreign }) => foreign);
  const exact = candidates.find(({ folder }) => folder === path);
  const trace = new Trace(context);
  for (const { id } of exact ? [exact] : related) await trace.addRun(id);
  if (exact === undefined && related.length === 0) await trace.addEveryNode();
  return { source: `the result in ${baseNameOf(path)}`, holders: trace.holders };
}

export const traceVolumes = (
  context: TraceContext,
  volumes: readonly { readonly name: string; readonly savedBy?: readonly Hex[] }[],
): Promise<LoadedFiles[]> =>
  Promise.all(volumes.map(({ name, savedBy = [] }) => traced(context, `the volume ${name}`, savedBy, true)));

/** Traces the project's caches at a node. Its word on who saved them is enough, because it gets the secrets anyway. */
export async function traceCaches(
  context: TraceContext,
  { project }: PreparedTask,
  { node, keptBytes }: FoundOffer,
): Promise<LoadedFiles[]> {
  if (!project?.isCached || !keptBytes) return [];
  const { access, signal } = context;
  const only = PROJECT_CACHES.map((name) => ({ project: project.name, kind: "cache" as const, name }));
  const trace = new Trace(context);
  try {
    const copies = await listCopiesAtNode({ ...access, only, signal }, { node });
    for (const id of new Set(copies.flatMap(({ volume }) => (volume.bytes > 0 ? volume.taskId : []))))
      await trace.addRun(id, true);
  } catch {
    // The node does not answer, or names an order that does not exist.
    signal?.throwIfAborted();
    await trace.addEveryNode();
  }
  return withoutHolders([{ source: CACHES_SOURCE, holders: trace.holders }], [node]);
}
