/**
 * Gives the run layer one view of an account that may have several keys: the current key, former keys and allowances.
 *
 * It lists runs by joining this machine's records with each key's orders on the chain. It changes a record only under that
 * record's lock, and each change raises the revision, derives the phase and encrypts the secrets.
 */

import { DekuperError } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { type Allowance, isManagedName, withDescendants } from "../account/allowance.ts";
import { type AllowanceAccess, Allowances } from "../account/allowances.ts";
import { unixSecondsOf } from "../base/clock.ts";
import type { FundingNeed } from "../chain/balance.ts";
import { isOver, type RunSummary, readMinedOrders } from "../chain/runs.ts";
import type { VolumeRuns } from "../data/volumes/project.ts";
import { runName } from "../model/keys.ts";
import type { OutcomeSource } from "../model/lease-outcome.ts";
import { addressOf, fundFormerKey, type Signer } from "../transport/signer.ts";
import { GroupRecords } from "./groups/group-records.ts";
import { withUntouchedMembers } from "./groups/member-store.ts";
import { type GroupSummary, summarizeGroups, unfoldedMembers } from "./groups/summary.ts";
import { describeChanges, withLogEntries } from "./health/run-log.ts";
import type { Host } from "./host.ts";
import { findNextJob, isHoldingMachine } from "./machines/succession.ts";
import { hasRemoteController, withControllerLocks } from "./managed/control.ts";
import { Controllers } from "./managed/controllers.ts";
import { logChangedOutcomes, readOutcomes } from "./outcome-log.ts";
import {
  type ConsumerOrders,
  type InternalOverview,
  overviewOf,
  overviewsOf,
  type RecordedOverview,
  type RunOverview,
} from "./overview.ts";
import { foreignRecord, withPhase } from "./phase.ts";
import { isUntouched, ordersIn, type RecordHead, type RunRecord, runOf } from "./record.ts";
import {
  lastRunPerMachine,
  loadSelectedRecords,
  type RecordSelector,
  readHeads,
  runsReusing,
  withOpenRecords,
} from "./record-heads.ts";
import { RemoteJobs } from "./remote/remote-jobs.ts";
import { concealRecord, redactorOf, revealRecord } from "./secrets.ts";
import { type RunSelection, selectRuns } from "./selection.ts";

/** One key of an account, plus what a run's steps need to know about the account's other keys and runs. */
export interface AccountSigner extends Signer {
  readonly otherKeys: readonly Signer[];
  readonly runs: VolumeRuns;
  /** @internal */
  readonly outcomes?: OutcomeSource | undefined;
  list(): Promise<RunOverview[]>;
  signerOf(consumer: Address): Signer;
  /** Tops up this key's balance from the current key. Set for a former key, and for a managed run's allowance. */
  readonly fund?: ((demand: FundingNeed) => Promise<void>) | undefined;
}

/** How long the app's poll waits for other machines' jobs. Those that come later are in its next one. */
const REMOTE_PATIENCE_MS = 1_500;

const newestFirst = (one: RunRecord, other: RunRecord): number => other.createdAt - one.createdAt;

function withAllowances(
  own: readonly ConsumerOrders[],
  allowances: readonly Allowance[] = [],
): ConsumerOrders[] {
  const given = allowances.flatMap((top) =>
    withDescendants([top]).map(({ key, address, runs }) => ({
      key,
      consumer: address,
      allowance: top.name,
      tasks: runs,
    })),
  );
  return [...own, ...given.filter((one) => !own.some(({ consumer }) => consumer === one.consumer))];
}

/** A controller reports its runs itself. */
function withoutManaged(
  ordered: readonly ConsumerOrders[],
  allowances: readonly Allowance[],
): ConsumerOrders[] {
  const managed = withDescendants(allowances).flatMap(({ name, address }) =>
    isManagedName(name) ? address : [],
  );
  return ordered.filter(({ consumer }) => !managed.includes(consumer));
}

/** A user's account: all of their keys, and this machine's records of their runs. */
export class Account {
  readonly host: Host;
  /** The account's keys, starting with the current one. */
  readonly signers: readonly [Signer, ...Signer[]];
  /** Missing if the host cannot act for other keys. */
  readonly allowances: Allowances | undefined;
  readonly controllers: Controllers;
  readonly groups: GroupRecords;
  readonly #remote: RemoteJobs;
  #refreshing: Promise<void> | undefined;
  #checked: Promise<void> | undefined;

  /** If `access` is another instance of the same account, the two share their allowances and controllers. */
  constructor(host: Host, signers: Account["signers"], access?: AllowanceAccess | Account) {
    this.host = withControllerLocks({ ...host, store: withUntouchedMembers(host.store) });
    this.groups = access instanceof Account ? access.groups : new GroupRecords(this.host);
    this.signers = signers;
    const lock = () => host.locks.take(`allowances ${addressOf(signers[0])}`);
    const check = () => this.check();
    const isShared = access instanceof Account;
    this.allowances = isShared
      ? access.allowances
      : access && new Allowances({ ...access, signers, check, lock });
    this.#remote = isShared
      ? access.#remote
      : new RemoteJobs(this.host, (consumer) => this.access(consumer), access?.store);
    this.controllers = isShared ? access.controllers : new Controllers(this);
  }

  /** Returns a separate account if `consumer` is a known allowance that is not a managed run's. Otherwise returns this one. */
  of(consumer: Address): Account {
    const signer = this.allowances?.signerAt(consumer);
    if (signer === undefined || this.controllers.allowances.at(consumer)) return this;
    // The controller of a member's managed run answers only to the member's key.
    const member = this.allowances?.signerAbove(consumer);
    const account = new Account(this.host, member ? [signer, member] : [signer]);
    account.checkedBy(this);
    return account;
  }

  /** Returns the Unix time in seconds. */
  now(): number {
    return unixSecondsOf(this.host.clock);
  }

  /** Checks once that the RPC serves the network's market. */
  check(): Promise<void> {
    this.#checked ??= this.signers[0].market.check().catch((error: unknown) => {
      this.#checked = undefined;
      throw error;
    });
    return this.#checked;
  }

  /** Reuses the market check of another account that has the same signers. */
  checkedBy(other: Account): void {
    this.#checked = other.#checked;
  }

  /** Returns the key that acts for `consumer`, or the current key if `consumer` is omitted or belongs to someone else. */
  access(consumer?: Address): AccountSigner {
    const owner = consumer === undefined ? this : this.of(consumer);
    if (owner !== this) return owner.access();
    const [current] = this.signers;
    const signer =
      this.signers.find((one) => addressOf(one) === consumer) ??
      (consumer && this.allowances?.signerAt(consumer)) ??
      current;
    return {
      ...signer,
      otherKeys: this.signers.filter((one) => one !== signer),
      runs: {
        all: async () => (await this.records()).flatMap(({ run }) => run ?? []),
        deleted: async () =>
          (
            await this.recent((heads) => heads.filter(({ deletion, hasVolumes }) => deletion && hasVolumes))
          ).flatMap(({ deletion }) => deletion?.volumeLease ?? []),
      },
      list: async () => (await this.list()).filter(({ isListed }) => isListed),
      outcomes: () => readOutcomes(this.host, this.signers.map(addressOf)),
      signerOf: (other) => this.access(other),
      fund: signer === current ? undefined : (demand) => fundFormerKey(current, signer, demand),
    };
  }

  /** Returns the records of all keys, newest first. See `RecordStore` for `isStrict`. */
  async records(isStrict = false): Promise<RunRecord[]> {
    return (await this.host.store.all(isStrict)).filter(this.#isOwn()).sort(newestFirst);
  }

  /** Reads only the open records, the records that `choose` picks, and the latest run on each of their machines. */
  recent(choose: RecordSelector = () => [], isStrict = false): Promise<RunRecord[]> {
    return loadSelectedRecords(this.host.store, isStrict, (heads) => {
      const own = heads.filter(this.#isOwn());
      return withOpenRecords(own, choose(own));
    });
  }

  async load(id: Hex): Promise<RunRecord> {
    const record = await this.host.store.load(id);
    if (record?.parent !== undefined) await this.controllers.allowances.find(record);
    if (record !== undefined) return record;
    throw new DekuperError("NOT_FOUND", `This machine has no record of run ${id.slice(0, 10)}.`, {
      details: { run: id },
    });
  }

  /** Like `load`, but also applies the latest report from the run's controller. */
  async current(id: Hex): Promise<RunRecord> {
    const record = await this.load(id);
    return record.controller === undefined ? record : this.controllers.refresh(record);
  }

  reveal(record: RunRecord): Promise<RunRecord> {
    return revealRecord(record, this.access(record.consumer).key);
  }

  /** Changes a record under its lock. Nothing is written if `change` throws or returns the same object. */
  update(id: Hex, change: (record: RunRecord) => RunRecord): Promise<RunRecord> {
    return this.#write(id, async () => {
      const record = await this.load(id);
      return [record, change(record)];
    });
  }

  /** Applies to all runs of one submission a change that is the same for each, and that may be repeated. */
  async updateAll(records: readonly RunRecord[], change: (record: RunRecord) => RunRecord): Promise<void> {
    await this.groups.updateUntouched(records.filter(isUntouched), change);
    for (const { id } of records) if (!isUntouched(await this.load(id))) await this.update(id, change);
  }

  /** Stores and returns a new record. If the id is taken, returns the existing record, unless that run ended without an order. */
  create(record: RunRecord): Promise<RunRecord> {
    return this.#write(record.id, async () => {
      const stored = await this.host.store.load(record.id);
      const isLive =
        stored && !stored.isClosed && (stored.terms?.waits || (await this.host.locks.supervisorOf(stored)));
      if (isLive && record.foreign === undefined)
        throw new DekuperError("RUN_EXISTS", `Another process has just submitted ${record.name}.`, {
          hint: "Try again.",
        });
      // From its first revision on, another machine's run is this one's to supervise.
      if (stored?.foreign !== undefined && stored.revision === 0) return [stored, { ...stored }];
      const isTaken = stored !== undefined && (runOf(stored) !== undefined || (isLive && stored.controller));
      return [stored, isTaken ? stored : record];
    });
  }

  /** Returns the runs of all keys, newest first, including those that other machines ordered. */
  async list(isStrict = false): Promise<InternalOverview[]> {
    return this.#join(...(await this.#read(() => this.records(isStrict))));
  }

  /** Like `list`, but with the jobs of other machines. A slow node does not hold it up. */
  async listOwn(): Promise<InternalOverview[]> {
    const ordered = await this.#ordered();
    this.#refreshing ??= this.#remote
      .refresh(ordered)
      .catch(() => undefined) // the next poll tries again
      .finally(() => {
        this.#refreshing = undefined;
      });
    await Promise.race([this.#refreshing, this.host.clock.sleep(REMOTE_PATIENCE_MS)]);
    return this.#join(...(await this.#read(() => this.records(), undefined, Promise.resolve(ordered))));
  }

  /** Asks the node of another machine's run whether a later job has its lease, and records that. */
  async refreshRemote(record: RunRecord): Promise<void> {
    const { consumer } = record;
    const tasks = await readMinedOrders(this.access(consumer).market, ordersIn(record).slice(-1));
    await this.#remote.refresh([{ consumer, tasks }], true);
  }

  /**
   * Like `listOwn`, but includes the runs of the account's allowances. Those runs never affect a decision to order. With a
   * selection, other ended runs may be missing.
   */
  async listAll(selection?: RunSelection): Promise<InternalOverview[]> {
    const { store } = this.host;
    const listing = this.allowances?.list();
    const reading = Promise.all([this.#ordered(), listing]).then(async ([own, allowances = []]) => {
      await this.#remote.refresh(
        withoutManaged(withAllowances(own, allowances), allowances),
        selection?.isUrgent,
      );
      return [own, allowances] as const;
    });
    let skipped = new Set<Hex>();
    const read = async (): Promise<RunRecord[]> => {
      const [own, allowances] = await reading;
      if (selection === undefined) return store.all(false);
      const hasControllers = allowances.some(({ name }) => isManagedName(name));
      return loadSelectedRecords(store, false, (heads) => {
        const selected = selectRuns(heads, withAllowances(own, allowances), selection, hasControllers);
        skipped = selected.skipped;
        return selected.heads;
      });
    };
    const isSelected = ({ taskId }: RunSummary): boolean => !skipped.has(taskId);
    const ordering = reading.then(([orders]) => orders);
    const [stored, own] = await this.#read(read, isSelected, ordering, listing);
    const ordered = withAllowances(own, await listing).map((one) => ({
      ...one,
      tasks: one.tasks.filter(isSelected),
    }));
    const consumers = new Set(ordered.map(({ consumer }) => consumer));
    // Only a member's own commands refresh the record of their managed run, so trust the chain instead.
    const isOwn = this.#isOwn();
    const isCurrent = (record: RunRecord): boolean => isOwn(record) || !hasRemoteController(record);
    const records = stored.filter((record) => consumers.has(record.consumer) && isCurrent(record));
    return this.#join(records.sort(newestFirst), ordered);
  }

  /** Sums up the sweeps and lists of all keys and allowances, newest first. It polls no controller, so list the runs first. */
  async listGroups(): Promise<GroupSummary[]> {
    const [heads, own, allowances] = await Promise.all([
      readHeads(this.host.store, false),
      this.#ordered(),
      this.allowances?.list(),
    ]);
    const ordered = withAllowances(own, allowances);
    const consumers = new Set(ordered.map(({ consumer }) => consumer));
    // A line that was edited or removed is no part of its list.
    const lists = new Set(heads.flatMap(({ trial }) => (trial?.kind === "list" ? trial.sweepId : [])));
    const groups = await Promise.all([...lists].map((id) => this.host.store.groups.load(id)));
    const members = groups.flatMap((group) => group?.members ?? []);
    const shown = heads.filter(({ consumer }) => consumers.has(consumer));
    const unsupervised = new Set<Hex>();
    for (const { id, untouched, isAtRest } of unfoldedMembers(shown)) {
      const record = isAtRest ? undefined : (untouched ?? (await this.host.store.load(id)));
      if (record !== undefined && !(await this.host.locks.supervisorOf(record))) unsupervised.add(id);
    }
    const dropped = new Set(members.flatMap(({ id, isDropped }) => (isDropped ? id : [])));
    return summarizeGroups(
      shown,
      ordered.flatMap(({ tasks }) => tasks),
      { dropped, unsupervised },
      this.now(),
    );
  }

  /** Like `list`, but limited to the runs that have not ended and the runs that `recent` returns. */
  async listRecent(choose: RecordSelector = () => [], isStrict = false): Promise<InternalOverview[]> {
    let machines: readonly RecordHead[] = [];
    const noting: RecordSelector = (heads) => {
      machines = lastRunPerMachine(heads);
      return choose(heads);
    };
    const [records, ordered] = await this.#read(
      () => this.recent(noting, isStrict),
      (task) => !isOver(task),
    );
    // A record can be closed while its order is still open on the chain.
    const open = new Set(
      ordered.flatMap(({ tasks }) => tasks.flatMap((task) => (isOver(task) ? [] : task.taskId))),
    );
    for (const { id, orders } of machines) {
      const isMissing =
        orders?.some((order) => open.has(order)) && !records.some((record) => record.id === id);
      const record = isMissing && (await this.host.store.load(id));
      if (record) records.push(record);
    }
    const controllers = records.flatMap(({ controller }) => controller?.lease?.taskId ?? []);
    const wanted = new Set([...open, ...records.flatMap(ordersIn), ...controllers]);
    return this.#join(
      records,
      ordered.map((one) => ({ ...one, tasks: one.tasks.filter(({ taskId }) => wanted.has(taskId)) })),
    );
  }

  #isOwn(): (record: Pick<RunRecord, "consumer" | "parent">) => boolean {
    const keys = new Set(this.signers.map(addressOf));
    return ({ consumer, parent }) => keys.has(consumer) || (parent !== undefined && keys.has(parent));
  }

  /**
   * Reads records and orders, including those of managed runs. It skips managed runs that are not among the records read,
   * and whose controller's order is not wanted.
   */
  async #read(
    read: () => Promise<RunRecord[]>,
    isWanted: (order: RunSummary) => boolean = () => true,
    ordering: Promise<ConsumerOrders[]> = this.#ordered(),
    listing?: Promise<readonly Allowance[]>,
  ): Promise<[RunRecord[], ConsumerOrders[]]> {
    const [records, own] = await Promise.all([read(), ordering]);
    const orders = own.flatMap(({ tasks }) => tasks.filter(isWanted));
    const managed = await this.controllers.look(orders, records.filter(this.#isOwn()), listing);
    if (managed.length === 0) return [records, own];
    return [
      await read(),
      [...own, ...managed.map(({ key, address, runs }) => ({ key, consumer: address, tasks: runs }))],
    ];
  }

  #ordered(): Promise<ConsumerOrders[]> {
    return Promise.all(
      this.signers.map(async (signer) => ({
        key: signer.key,
        consumer: addressOf(signer),
        tasks: await signer.market.runs(addressOf(signer)),
      })),
    );
  }

  async #join(stored: RunRecord[], ordered: readonly ConsumerOrders[]): Promise<InternalOverview[]> {
    const records = await this.groups.withMemberships(stored);
    const known = new Set(records.flatMap((record) => [record.id, ...ordersIn(record)]));
    for (const { key, tasks } of ordered)
      for (const task of tasks) {
        const notes = known.has(task.taskId) ? undefined : this.host.store.notesOf?.(task.taskId);
        if (notes !== undefined)
          records.push(foreignRecord({ ...task, name: runName(key, task.order) }, notes));
      }
    const open = records.filter(({ isClosed }) => !isClosed);
    const holders = await Promise.all(open.map((record) => this.host.locks.supervisorOf(record)));
    return overviewsOf(ordered, records, new Map(open.map(({ id }, at) => [id, holders[at]])), this.now());
  }

  /** Returns the overview of one run, reading only that run's orders from the chain. */
  async overview(stored: RunRecord): Promise<RecordedOverview> {
    const record = stored.parent === undefined ? stored : await this.current(stored.id);
    const owner = this.of(record.consumer);
    if (owner !== this) return owner.overview(record);
    const { key, market } = this.access(record.consumer);
    const run = runOf(record);
    const { lease } = record.controller ?? {};
    const [tasks, [controller], supervisor, others] = await Promise.all([
      readMinedOrders(market, ordersIn(record)),
      readMinedOrders(market, lease ? [lease.taskId] : []),
      this.host.locks.supervisorOf(record),
      run?.spec?.keep === undefined ? [] : this.recent(runsReusing(record.id)),
    ]);
    const isTaken = isHoldingMachine(record) && (await findNextJob(this.host.store, record)) !== undefined;
    return {
      ...overviewOf({ key, tasks, record, supervisor, others, isTaken, controller }, this.now()),
      record,
    };
  }

  async #withChangesLogged(before: RunRecord | undefined, after: RunRecord): Promise<RunRecord> {
    // A controller's report brings its own entries.
    const isReported = after.controller?.toldAt !== before?.controller?.toldAt && after.log !== before?.log;
    const messages = isReported ? [] : describeChanges(before, after);
    if (messages.length === 0) return after;
    const redact = await redactorOf(after, this.access(after.consumer).key);
    return withLogEntries(
      after,
      messages.map((message) => ({ at: this.now(), message: redact(message) })),
    );
  }

  async #write(
    id: Hex,
    read: () => Promise<readonly [RunRecord | undefined, RunRecord]>,
  ): Promise<RunRecord> {
    const release = await this.host.locks.take(`record ${id}`);
    try {
      const [stored, changed] = await read();
      if (changed === stored) return stored;
      const next = withPhase({ ...changed, revision: (stored?.revision ?? 0) + 1 });
      const concealed = await concealRecord(
        await this.#withChangesLogged(stored, next),
        this.access(next.consumer).key,
      );
      await this.host.store.save(concealed);
      // A stop or a replacement must not fail over the ranking, which falls back on the chain.
      await logChangedOutcomes(this.host, stored, concealed).catch(() => undefined);
      return concealed;
    } finally {
      release();
    }
  }
}
