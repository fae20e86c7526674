import { DekuperError } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Allowance } from "../account/allowance-reader.ts";
import { type AllowanceAccess, Allowances } from "../account/allowances.ts";
import { secondsOf } from "../base/clock.ts";
import type { Demand } from "../chain/balance.ts";
import { isOver, ordersOf } from "../chain/runs.ts";
import { runName } from "../model/keys.ts";
import type { Run } from "../model/run.ts";
import { addressOf, fundFormer, type Signer } from "../transport/signer.ts";
import type { Host } from "./host.ts";
import { withControllers } from "./managed/control.ts";
import { Controllers } from "./managed/controllers.ts";
import {
  type Ordered,
  overviewOf,
  overviewsOf,
  type RecordedOverview,
  type RunOverview,
} from "./overview.ts";
import { foreignRecord, withPhase } from "./phase.ts";
import { ordersIn, type RecordHead, type RunRecord, runOf } from "./record.ts";
import { type Choose, heirsOf, lastRuns, recordsIn, withOpenOnes } from "./record-heads.ts";
import { concealRecord, revealRecord } from "./secrets.ts";

/** One key of an account, with all that the steps of a run need to know of the others. */
export interface Access extends Signer {
  readonly otherKeys: readonly Signer[];
  readonly runs: { all(): Promise<Run[]> };
  list(): Promise<RunOverview[]>;
  signerOf(consumer: Address): Signer;
  /** Set for a former key, and for a managed run's allowance: the current key pays for it. */
  readonly fund?: ((demand: Demand) => Promise<void>) | undefined;
}

const newestFirst = (one: RunRecord, other: RunRecord): number => other.createdAt - one.createdAt;

/** A user's account, which is all its keys, and this machine's records of its runs. */
export class Account {
  readonly host: Host;
  /** The current key first. */
  readonly signers: readonly [Signer, ...Signer[]];
  /** Missing if the host cannot act for other keys. */
  readonly allowances: Allowances | undefined;
  readonly controllers: Controllers;
  #checked: Promise<void> | undefined;

  /** `access` may be the same account with other signers, whose allowances and controllers this one then shares. */
  constructor(host: Host, signers: Account["signers"], access?: AllowanceAccess | Account) {
    this.host = withControllers(host);
    this.signers = signers;
    const lock = () => host.locks.take(`allowances ${addressOf(signers[0])}`);
    const check = () => this.check();
    const isShared = access instanceof Account;
    this.allowances = isShared
      ? access.allowances
      : access && new Allowances({ ...access, signers, check, lock });
    this.controllers = isShared ? access.controllers : new Controllers(this);
  }

  /** Returns the account that acts for a consumer: that of an allowance which has been found, unless it is a managed run's. */
  of(consumer: Address): Account {
    const signer = this.allowances?.signerAt(consumer);
    if (signer === undefined || this.controllers.allowances.at(consumer)) return this;
    const account = new Account(this.host, [signer]);
    account.checkedBy(this);
    return account;
  }

  /** Unix time, seconds. */
  now(): number {
    return secondsOf(this.host.clock);
  }

  /** Checks once that the RPC serves the network's market. */
  check(): Promise<void> {
    this.#checked ??= this.signers[0].market.check().catch((error: unknown) => {
      this.#checked = undefined;
      throw error;
    });
    return this.#checked;
  }

  /** Takes over the check of an account with the same signers. */
  checkedBy(other: Account): void {
    this.#checked = other.#checked;
  }

  /** Default, also for a stranger's run: the current key. */
  access(consumer?: Address): Access {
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
      runs: { all: async () => (await this.records()).flatMap(({ run }) => run ?? []) },
      list: async () => (await this.list()).filter(({ isListed }) => isListed),
      signerOf: (other) => this.access(other),
      fund: signer === current ? undefined : (demand) => fundFormer(current, signer, demand),
    };
  }

  /** Returns the records of all keys, the newest first. `isStrict`: see `RecordStore`. */
  async records(isStrict = false): Promise<RunRecord[]> {
    return (await this.host.store.all(isStrict)).filter(this.#isOwn()).sort(newestFirst);
  }

  /** Returns only the open records, those that `choose` picks, and the last runs of their machines. It reads no others. */
  recent(choose: Choose = () => [], isStrict = false): Promise<RunRecord[]> {
    return recordsIn(this.host.store, isStrict, (heads) => {
      const own = heads.filter(this.#isOwn());
      return withOpenOnes(own, choose(own));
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

  /** `load`, with the last word of the run's controller. */
  async current(id: Hex): Promise<RunRecord> {
    const record = await this.load(id);
    return record.controller === undefined ? record : this.controllers.refresh(record);
  }

  reveal(record: RunRecord): Promise<RunRecord> {
    return revealRecord(record, this.access(record.consumer).key);
  }

  /** Changes a record while no other process can. Nothing is written if `change` throws, or returns the record as it is. */
  update(id: Hex, change: (record: RunRecord) => RunRecord): Promise<RunRecord> {
    return this.#write(id, async () => {
      const record = await this.load(id);
      return [record, change(record)];
    });
  }

  /** Stores a new record, and returns it. An existing one stays, and is returned, unless its run is over without an order. */
  create(record: RunRecord): Promise<RunRecord> {
    return this.#write(record.id, async () => {
      const stored = await this.host.store.load(record.id);
      const isLive =
        stored && !stored.isClosed && (stored.terms?.waits || (await this.host.locks.supervisorOf(stored)));
      if (isLive && record.foreign === undefined)
        throw new DekuperError("RUN_EXISTS", `Another process has just submitted ${record.name}.`, {
          hint: "Try again.",
        });
      const isTaken = stored !== undefined && (runOf(stored) !== undefined || (isLive && stored.controller));
      return [stored, isTaken ? stored : record];
    });
  }

  /** Returns the runs of all keys, whichever machine has ordered them, the newest first. */
  async list(isStrict = false): Promise<RunOverview[]> {
    return this.#join(...(await this.#read(() => this.records(isStrict))));
  }

  /** `list` with the runs of the account's allowances. No decision about an order looks at those. */
  async listAll(): Promise<RunOverview[]> {
    const listing = this.allowances?.list();
    const [[stored, own], allowances = []] = await Promise.all([
      this.#read(() => this.host.store.all(false), listing),
      listing,
    ]);
    const ordered = [
      ...own,
      ...allowances
        .filter(({ address }) => !own.some(({ consumer }) => consumer === address))
        .map(({ key, address, name, runs }) => ({
          key,
          consumer: address,
          allowance: name,
          tasks: runs,
        })),
    ];
    const consumers = new Set(ordered.map(({ consumer }) => consumer));
    const records = stored.filter(({ consumer }) => consumers.has(consumer));
    return this.#join(records.sort(newestFirst), ordered);
  }

  /** `list` without the past: it has all runs that are not over, and those of `recent`. */
  async listRecent(choose: Choose = () => [], isStrict = false): Promise<RunOverview[]> {
    let machines: readonly RecordHead[] = [];
    const noting: Choose = (heads) => {
      machines = lastRuns(heads);
      return choose(heads);
    };
    const [records, ordered] = await this.#read(() => this.recent(noting, isStrict), undefined, true);
    // A record may be closed while its order is not over.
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

  /** Reads records and orders, also those of managed runs. `isRecent`: without those that are over, and have no record among these. */
  async #read(
    read: () => Promise<RunRecord[]>,
    listing?: Promise<readonly Allowance[]>,
    isRecent = false,
  ): Promise<[RunRecord[], Ordered[]]> {
    const [records, own] = await Promise.all([read(), this.#ordered()]);
    const orders = own.flatMap(({ tasks }) => (isRecent ? tasks.filter((task) => !isOver(task)) : tasks));
    const managed = await this.controllers.look(orders, records.filter(this.#isOwn()), listing);
    if (managed.length === 0) return [records, own];
    return [
      await read(),
      [...own, ...managed.map(({ key, address, runs }) => ({ key, consumer: address, tasks: runs }))],
    ];
  }

  #ordered(): Promise<Ordered[]> {
    return Promise.all(
      this.signers.map(async (signer) => ({
        key: signer.key,
        consumer: addressOf(signer),
        tasks: await signer.market.runs(addressOf(signer)),
      })),
    );
  }

  async #join(records: RunRecord[], ordered: readonly Ordered[]): Promise<RunOverview[]> {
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

  /** `list` for one record. It reads only that run's orders. */
  async overview(stored: RunRecord): Promise<RecordedOverview> {
    const record = stored.parent === undefined ? stored : await this.current(stored.id);
    const owner = this.of(record.consumer);
    if (owner !== this) return owner.overview(record);
    const { key, market } = this.access(record.consumer);
    const run = runOf(record);
    const { lease } = record.controller ?? {};
    const [tasks, [controller], supervisor, others] = await Promise.all([
      ordersOf(market, ordersIn(record)),
      ordersOf(market, lease ? [lease.taskId] : []),
      this.host.locks.supervisorOf(record),
      run?.spec?.keep === undefined ? [] : this.recent(heirsOf(record.id)),
    ]);
    return { ...overviewOf({ key, tasks, record, supervisor, others, controller }, this.now()), record };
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
      const concealed = await concealRecord(next, this.access(next.consumer).key);
      await this.host.store.save(concealed);
      return concealed;
    } finally {
      release();
    }
  }
}
