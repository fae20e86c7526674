import { CLAIM_SECONDS, costOf, DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { type Allowance, originNameOf } from "../../account/allowance.ts";
import type { Allowances } from "../../account/allowances.ts";
import { moveBalance } from "../../account/move-balance.ts";
import { readCommitments, unfundedCostOf } from "../../chain/balance.ts";
import type { RunSummary } from "../../chain/runs.ts";
import { runName } from "../../model/keys.ts";
import { addressOf, type Signer, transferToAccount } from "../../transport/signer.ts";
import type { GroupRecords } from "../groups/group-records.ts";
import type { Host } from "../host.ts";
import { type RunRecord, stopRequestOf } from "../record.ts";
import type { RecordSelector } from "../record-heads.ts";
import type { RecordAccess } from "./catch-up.ts";
import { isManagedName, launchLockOf } from "./control.ts";
import { sponsored } from "./gas.ts";

/** How long an unfinished run's allowance stays open, for a resume that reuses it: see `isPrivate`. */
const ALLOWANCE_RETENTION_SECONDS = 30 * 86_400;

/** The parts of the account that managed runs need. */
export interface ParentAccount extends RecordAccess {
  readonly host: Host;
  readonly groups: GroupRecords;
  readonly signers: readonly [Signer, ...Signer[]];
  readonly allowances: Allowances | undefined;
  load(id: Hex): Promise<RunRecord>;
  updateAll(records: readonly RunRecord[], change: (record: RunRecord) => RunRecord): Promise<void>;
  create(record: RunRecord): Promise<RunRecord>;
  recent(choose?: RecordSelector): Promise<RunRecord[]>;
}

/** Tells whether none of these runs needs to be resumed, so that their allowance can be closed. */
export const areFinished = (records: readonly RunRecord[]): boolean =>
  records.every(
    ({ end, run, foreign, resumes }) => end?.kind === "succeeded" || !(run ?? foreign ?? resumes),
  );

const arePastRetention = (orders: readonly RunSummary[], now: number): boolean =>
  orders.length > 0 && orders.every(({ endedAt = now }) => now > endedAt + ALLOWANCE_RETENTION_SECONDS);

/** Tells whether a provider has missed its one-day deadline to claim payment. */
const hasOverdueClaim = (orders: readonly RunSummary[], now: number): boolean =>
  orders.some(({ leases }) => leases.some(({ fundedUntil = now }) => now > fundedUntil + CLAIM_SECONDS));

/** Tells whether `collect` may have anything to do, without querying the chain. */
export const mayNeedCollecting = ({ left, runs, isClosed }: Allowance, now: number): boolean =>
  left > 0n || hasOverdueClaim(runs, now) || (!isClosed && arePastRetention(runs, now));

/** The allowances of an account's managed runs. Unlike other allowances, they count as the account's own keys. */
export class ManagedAllowances {
  readonly #owner: ParentAccount;
  readonly #found = new Map<Address, Allowance>();
  #deferrals = 0;

  constructor(owner: ParentAccount) {
    this.#owner = owner;
  }

  /** Lists the managed allowances. A caller that already reads all allowances can pass them as `listing`. */
  async list(listing?: Promise<readonly Allowance[]>): Promise<Allowance[]> {
    const managed = ((await (listing ?? this.#owner.allowances?.list())) ?? []).filter(({ name }) =>
      isManagedName(name),
    );
    for (const one of managed) this.#found.set(one.address, one);
    return managed;
  }

  /** Returns an allowance from the cache that `list` and `find` fill. */
  at(address: Address): Allowance | undefined {
    return this.#found.get(address);
  }

  /** Loads a record's allowance into the cache, so that `at` can return it. */
  async find({ consumer, parent }: RunRecord): Promise<void> {
    const isOwn = this.#owner.signers.some((signer) => addressOf(signer) === consumer);
    if (parent !== undefined && !isOwn && !this.#found.has(consumer)) await this.list();
  }

  /** Returns the orders of an allowance's controllers, oldest first. Up to release 0.4.0, a resume added one. */
  async controllersOf({ name }: Pick<Allowance, "name">): Promise<RunSummary[]> {
    const orders = this.#owner.signers.map(async (signer) =>
      (await signer.market.runs(addressOf(signer))).filter(
        ({ order }) => runName(signer.key, order) === name,
      ),
    );
    return (await Promise.all(orders)).flat().sort((one, other) => one.orderedAt - other.orderedAt);
  }

  /** Opens an allowance without funding it. */
  async open(name: string): Promise<Address> {
    const { allowances } = this.#owner;
    if (allowances === undefined) throw new DekuperError("INTERNAL", "This host cannot act for allowances.");
    const { address } = await allowances.give(name, 0n, { coin: 0n });
    await this.list();
    return address;
  }

  /** Tells whether an allowance is open, and no controller has had its key, to pay with or to read saved work. */
  async isPrivate({ address, name }: Allowance): Promise<boolean> {
    const newest = (await this.list()).findLast((one) => originNameOf(one.name) === originNameOf(name));
    if (newest?.address !== address || newest.isClosed || newest.isOfFormerKey) return false;
    return (await this.controllersOf(newest)).length === 0;
  }

  /** Sends no refund during `work`, which a stuck transaction must not delay. The next list of runs catches up. */
  async deferringRefunds<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#deferrals++;
    try {
      return await work();
    } finally {
      this.#deferrals--;
    }
  }

  /**
   * Moves what ended controllers have not used of their prepayment to the current key. The contract returns it to the key that
   * ordered them, even if that has been replaced.
   */
  async forwardPrepayments(orders: readonly RunSummary[], records: readonly RunRecord[]): Promise<void> {
    const owner = this.#owner;
    if (owner.allowances === undefined) return;
    const to = addressOf(owner.signers[0]);
    for (const { taskId, consumer, state, leases, order, ratePerHour, paid } of orders) {
      if (consumer === to || state === "running") continue;
      const run = records.find(({ controller }) => controller?.lease?.taskId === taskId);
      if (run === undefined || run.controller?.isForwarded) continue;
      await this.#refund(consumer, async () => {
        const { market } = owner.access(consumer);
        const [{ free, leases: running }, { tokens }] = await Promise.all([
          readCommitments(market, consumer),
          market.funds(consumer),
        ]);
        const unused = costOf(ratePerHour, order.duration + (leases[0]?.extendedSeconds ?? 0)) - paid;
        const spare = free + tokens - unfundedCostOf(running);
        if (spare > 0n && unused > 0n)
          await transferToAccount(market, to, unused < spare ? unused : spare, 0n);
        await owner.update(run.id, ({ controller, ...now }) => ({
          ...now,
          controller: controller && { ...controller, isForwarded: true },
        }));
      });
    }
  }

  /** Reclaims an allowance's balance once no run can need it. If that fails, it is retried when runs are next listed. */
  async collect(address: Address): Promise<void> {
    const allowance = this.#found.get(address);
    const { locks } = this.#owner.host;
    if (allowance === undefined || (await locks.holderOf(launchLockOf(allowance.name)))) return;
    await this.#refund(address, () => this.#collect(allowance));
  }

  /** Runs a refund from an account. One that fails, as it does while the token is paused, fails no command. */
  async #refund(from: Address, send: () => Promise<void>): Promise<void> {
    if (this.#deferrals > 0) return;
    const release = await this.#owner.host.locks.take(`money of ${from}`);
    try {
      await send();
    } catch (error) {
      if (!isDekuperError(error)) throw error;
    } finally {
      release();
    }
  }

  async #collect({ address, name, isClosed }: Allowance): Promise<void> {
    const owner = this.#owner;
    const [current] = owner.signers;
    const { market } = owner.access(address);
    const recent = await owner.recent((heads) => heads.filter(({ consumer }) => consumer === address));
    const records = recent.filter(({ consumer }) => consumer === address);
    const [orders, own] = await Promise.all([market.runs(address), this.controllersOf({ name })]);
    const all = [...orders, ...own];
    const isPaid = own.some(({ state }) => state === "running");
    if (isPaid || orders.some(({ state }) => state === "running")) return;
    const isOld = arePastRetention(all, owner.now());
    // A machine without the task cannot tell whether the original machine is still searching for a provider.
    const isDone = (record: RunRecord) =>
      record.isClosed &&
      (record.task || !record.controller?.goneAt || stopRequestOf(record) || record.end?.outcome);
    if (!isOld && !isClosed && (records.length === 0 || !records.every(isDone))) return;
    const isWhole = own.every(({ taskId }) =>
      records.some((one) => one.controller?.lease?.taskId === taskId),
    );
    const { free, tokens } = await market.funds(address);
    const hasRest = free + tokens > 0n || hasOverdueClaim(orders, owner.now());
    if (isClosed ? hasRest : isOld || (isWhole && areFinished(records)))
      await owner.allowances?.close(address);
    else if (!isClosed)
      await sponsored(owner.access(address), current, () => moveBalance(market, addressOf(current)));
  }
}
