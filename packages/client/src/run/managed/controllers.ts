/**
 * The user's side of managed runs.
 *
 * While a controller is alive, the local records only mirror its reports, and requests to stop, extend or move a run are
 * forwarded to it. If it is lost, this machine stops its lease and takes over its runs. Nothing is ordered for them until
 * the controller's last order can no longer be mined.
 */

import { isDekuperError, KEPT_SECONDS } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Allowance } from "../../account/allowance.ts";
import { timeoutSignal } from "../../base/clock.ts";
import { poll } from "../../base/polling.ts";
import { type RunSummary, readMinedOrders } from "../../chain/runs.ts";
import { canBeMined } from "../../lease/order/mining.ts";
import { confirmStop, stopOnChain } from "../../lease/order/stop.ts";
import { END_RULES } from "../../model/ends.ts";
import { runName } from "../../model/keys.ts";
import { leaseAt, type NodeLeaseRef } from "../../model/run.ts";
import { encodeUserTrust } from "../../model/user-trust.ts";
import { addressOf } from "../../transport/signer.ts";
import { askStatus, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { type InternalOverview, type RunOverview, sanitizeName } from "../overview.ts";
import { newRecord } from "../phase.ts";
import {
  isOpenRequest,
  isUntouched,
  labelOf,
  type RecordHead,
  type RunRecord,
  stopRequestOf,
  type Trial,
  unassignedSitesOf,
} from "../record.ts";
import { loadSelectedRecords } from "../record-heads.ts";
import { adoptOrders, ordersBetween, withPossibleOrders } from "./catch-up.ts";
import { hasRemoteController, isManagedName, launchLockOf, ORDER_IN_FLIGHT_SECONDS } from "./control.ts";
import { withSponsoredStops } from "./gas.ts";
import { hasOutlivedRuns, isControllerLost } from "./lost.ts";
import { ManagedAllowances, mayNeedCollecting, type ParentAccount } from "./money.ts";
import {
  acknowledgesStop,
  askController,
  type ControllerReport,
  fetchSavedReport,
  type KeyRotation,
  shortId,
  withControllerReport,
} from "./report.ts";

/** The interval between two requests to a controller. */
const POLL_INTERVAL_MS = 1_000;
/** How long a stop waits for an unresponsive controller before going ahead without it. */
const UNRESPONSIVE_TIMEOUT_MS = 20_000;
/** A node copies a report every 20 to 30 seconds. */
const REPORT_COPY_TIMEOUT_MS = 75_000;
/** A poll reads at most about this many closed runs, whose requests a restarted controller may have forgotten. */
const MAX_REREAD_RUNS = 64;

/** Identifies a controller, which may only be planned so far: `lease` is missing until its order is signed. */
interface ControllerAddress {
  readonly allowance: string;
  readonly consumer: Address;
  /** The key that has ordered the controller. */
  readonly parent: Address;
  readonly lease?: (NodeLeaseRef & { readonly orderBefore?: number }) | undefined;
}

/** Tracks the controllers of an account's managed runs: it mirrors their records, and takes over from lost controllers. */
export class Controllers {
  readonly allowances: ManagedAllowances;
  readonly #owner: ParentAccount;
  /** The latest poll of each controller, keyed by its order id, or by its allowance if it has no order yet. */
  readonly #looks = new Map<string, { readonly done: Promise<void>; againAt: number }>();
  readonly #deafSince = new Map<Hex, number>();
  /** The `acknowledgementKey` of each run whose stop is in the report that their controller would restart from. */
  readonly #acknowledged = new Set<string>();
  /** The trust settings in each controller's last answer. */
  readonly #appliedTrust = new Map<Hex, string | undefined>();

  constructor(owner: ParentAccount) {
    this.#owner = owner;
    this.allowances = new ManagedAllowances(owner);
  }

  /**
   * Refreshes the records of managed runs before they are listed, and returns their allowances. `orders` and `records` are
   * the account's own. Nothing is read if the account has no managed runs.
   */
  async look(
    orders: readonly RunSummary[],
    records: readonly RunRecord[],
    listing?: Promise<readonly Allowance[]>,
  ): Promise<readonly Allowance[]> {
    const owner = this.#owner;
    const nameOf = ({ consumer, order }: RunSummary) => runName(owner.access(consumer).key, order);
    const named = Map.groupBy(orders, nameOf);
    const controllers = [...named].filter(([name]) => isManagedName(name));
    if (controllers.length === 0 && !records.some(({ parent }) => parent !== undefined)) return [];
    const allowances = await this.allowances.list(listing);
    const known = new Set(records.map(({ controller }) => controller?.lease?.taskId));
    const posts = records.filter(hasRemoteController).map(controllerAddressOf);
    for (const { name, address } of allowances)
      for (const { taskId, consumer, leases, endedAt = owner.now() } of named.get(name) ?? [])
        if (!known.has(taskId) && owner.now() < endedAt + KEPT_SECONDS)
          posts.push({ allowance: name, consumer: address, parent: consumer, lease: leases[0] });
    await Promise.all(posts.map((post) => this.#look(post)));
    for (const order of controllers.flatMap(([, own]) => own.filter(({ state }) => state === "running"))) {
      const runs = records.filter(({ controller }) => controller?.lease?.taskId === order.taskId);
      if (!hasOutlivedRuns(runs, owner.now())) continue;
      const parent = withSponsoredStops(owner.access(order.consumer), owner.signers[0]);
      // A list of runs must work without gas, and the next one tries again.
      await stopOnChain(parent, order.leases).catch(ignoreRequestFailure);
    }
    const isDue = (one: Allowance) =>
      mayNeedCollecting(one, owner.now()) && !named.get(one.name)?.some(({ state }) => state === "running");
    // Refund one at a time, because each refund may need gas from the account.
    for (const one of allowances.filter(isDue)) await this.allowances.collect(one.address);
    await this.allowances.forwardPrepayments(orders, records);
    // A report may name an order that is newer than the list.
    const withNewest = async (one: Allowance): Promise<Allowance> =>
      posts.some(({ consumer }) => consumer === one.address)
        ? { ...one, runs: await owner.access(one.address).market.runs(one.address) }
        : one;
    return Promise.all(allowances.map(withNewest));
  }

  /** Returns the record updated with its controller's latest report, or unchanged if the controller does not answer. */
  async refresh(record: RunRecord, isUrgent = false): Promise<RunRecord> {
    if (!hasRemoteController(record)) return record;
    await this.#look(controllerAddressOf(record), isUrgent);
    return this.#owner.load(record.id);
  }

  /**
   * Forwards a recorded extension or move to the run's controller. Returns the record once the request is settled or the controller
   * is gone. It also returns after `until` (Unix time in milliseconds), unless the controller is working on the request.
   */
  async forward(id: Hex, requestId: string, until: number, signal: AbortSignal): Promise<RunRecord> {
    const { clock } = this.#owner.host;
    for (; ; await clock.sleep(POLL_INTERVAL_MS, signal)) {
      const record = await this.refresh(await this.#owner.load(id), true);
      const request = record.wishes.find((one) => one.id === requestId);
      if (!hasRemoteController(record) || request === undefined || !isOpenRequest(request)) return record;
      const isHeard = record.controller?.lease && !this.#deafSince.has(record.controller.lease.taskId);
      const isBusy = isHeard && !record.retries[`wish ${requestId}`];
      const isAwaited = isBusy && !unassignedSitesOf(record).some(Boolean);
      if (!isAwaited && clock.now() >= until) return record;
    }
  }

  /** Forwards a run's stop to its controller, and tells what has become of it. */
  async acknowledgementOf(stale: RunRecord): Promise<"acknowledged" | "pending" | "silent" | "gone"> {
    const record = await this.refresh(stale, true);
    if (!hasRemoteController(record))
      return record.controller?.goneAt === undefined ? "acknowledged" : "gone";
    if (this.#acknowledged.has(acknowledgementKey(controllerAddressOf(record), record)))
      return "acknowledged";
    const since = this.#deafSince.get(record.controller?.lease?.taskId ?? "0x") ?? Infinity;
    return this.#owner.host.clock.now() >= since + UNRESPONSIVE_TIMEOUT_MS ? "silent" : "pending";
  }

  /** Ends the lease of a run's controller, and takes over all its runs. */
  async takeOver(record: RunRecord): Promise<void> {
    const post = controllerAddressOf(record);
    if (post.lease !== undefined)
      await this.#inherit(post, await this.#owner.access(post.parent).market.run(post.lease.taskId));
  }

  /** Tells the running controllers to refund a new key. Returns the names of the runs whose controller has not confirmed it. */
  async redirectRefunds(to: Address): Promise<string[]> {
    const owner = this.#owner;
    const rotation = { from: owner.signers.map(addressOf), to };
    const unconfirmed: string[] = [];
    for (const allowance of (await this.allowances.list()).filter(({ isClosed }) => !isClosed))
      for (const order of await this.allowances.controllersOf(allowance)) {
        if (order.state !== "running" || order.consumer === to) continue;
        const [parent, lease] = [owner.access(order.consumer), leaseAt(order, 0)];
        const asking = askController(parent, lease, { rotation }, timeoutSignal(REQUEST_TIMEOUT_MS));
        // The caller reports each controller that has not confirmed.
        if ((await asking.catch(ignoreRequestFailure))?.refundTo === to) continue;
        const [run] = await this.runsOf(allowance.address, order.taskId);
        unconfirmed.push(run?.trial?.sweep ?? run?.name ?? allowance.name);
      }
    return unconfirmed;
  }

  /** Tells whether a controller applied this machine's trust settings when it was last polled. */
  hasCurrentTrust(taskId: Hex): boolean {
    const applied = this.#appliedTrust.get(taskId);
    return applied !== undefined && applied === this.#encodedTrust();
  }

  /**
   * Waits until the controllers of these freshly listed runs would apply this machine's trust settings even in a new pod.
   * Returns the runs for which that is not confirmed.
   */
  async awaitTrust(runs: readonly InternalOverview[], signal?: AbortSignal): Promise<RunOverview[]> {
    const { clock } = this.#owner.host;
    const managed = runs.filter(({ record }) => record && hasRemoteController(record));
    const groups = [...Map.groupBy(managed, ({ record }) => record?.controller?.allowance).values()];
    const unconfirmed = groups.map(async (group) => {
      const { lease, parent } = controllerAddressOf(group[0]?.record as RunRecord);
      if (lease === undefined || !this.hasCurrentTrust(lease.taskId)) return group;
      const isSaved = async (): Promise<boolean> => {
        const fetching = fetchSavedReport(
          this.#owner.access(parent),
          lease,
          timeoutSignal(REQUEST_TIMEOUT_MS, signal),
        );
        const saved = await fetching.catch(ignoreRequestFailure); // the next poll asks again
        return saved?.trust !== undefined && saved.trust === this.#encodedTrust();
      };
      return (await poll(isSaved, {
        everyMs: POLL_INTERVAL_MS,
        forMs: REPORT_COPY_TIMEOUT_MS,
        signal,
        clock,
      }))
        ? []
        : group;
    });
    return (await Promise.all(unconfirmed)).flat();
  }

  #encodedTrust(): string | undefined {
    try {
      return encodeUserTrust(trustOf(this.#owner.signers[0]).user());
    } catch {
      return undefined; // a damaged file must not hold up a stop, and the controller keeps its settings
    }
  }

  /** Returns this machine's records of a controller's runs. `taskId` is undefined for a controller that has no order yet. */
  async runsOf(consumer: Address, taskId: Hex | undefined): Promise<RunRecord[]> {
    const own = await this.#owner.recent((heads) => heads.filter((head) => head.consumer === consumer));
    return own.filter(
      ({ consumer: other, controller }) =>
        other === consumer && controller !== undefined && controller.lease?.taskId === taskId,
    );
  }

  /** Polls a controller. Concurrent callers share one poll, and slow controllers are polled less often unless `isUrgent`. */
  #look(post: ControllerAddress, isUrgent = false): Promise<void> {
    const { clock } = this.#owner.host;
    const key = post.lease?.taskId ?? post.allowance;
    const last = this.#looks.get(key);
    if (last && (last.againAt === Infinity || (clock.now() < last.againAt && !isUrgent))) return last.done;
    const startedAt = clock.now();
    const done = this.#copy(post)
      .catch((error: unknown) => {
        if (!isDekuperError(error)) throw error;
      })
      .finally(() => {
        look.againAt = clock.now() + Math.max(POLL_INTERVAL_MS / 2, 3 * (clock.now() - startedAt));
      });
    const look = { done, againAt: Infinity };
    this.#looks.set(key, look);
    return done;
  }

  async #copy(post: ControllerAddress): Promise<void> {
    const owner = this.#owner;
    const { lease } = post;
    const parent = owner.access(post.parent);
    const { market, links } = parent;
    if (await owner.host.locks.holderOf(launchLockOf(post.allowance))) return;
    if (lease === undefined) return this.#abandon(post);
    const { records, closed } = await this.#unfinishedRecordsOf(post);
    const wishes = Object.fromEntries(
      records.flatMap(({ id, wishes }) => (wishes.length > 0 ? [[id, wishes]] : [])),
    );
    // Another machine's settings, which may be empty, would lift the blocks of the one that launched the runs.
    const trust = records.some(({ task }) => task) ? this.#encodedTrust() : undefined;
    const requests = {
      ...wishes,
      rotation: this.#rotation(),
      trust,
      closed,
      hasGroup: records.some(isUntouched),
    };
    // A controller that gives no report is judged below, by its lease and by peer probes.
    const copied = () =>
      fetchSavedReport(parent, lease, timeoutSignal(REQUEST_TIMEOUT_MS)).catch(ignoreRequestFailure);
    const told = await askController(parent, lease, requests, timeoutSignal(REQUEST_TIMEOUT_MS)).catch(
      ignoreRequestFailure, // its saved report is read instead
    );
    if (told !== undefined) {
      this.#deafSince.delete(lease.taskId);
      this.#appliedTrust.set(lease.taskId, told.trust);
      const isStopping = told.records.some(
        (run) => stopRequestOf(run) && !this.#acknowledged.has(acknowledgementKey(post, run)),
      );
      const isNew = records.every(({ controller }) => controller?.witnesses === undefined);
      // This only names the peers to probe, and the next report asks again.
      const status = isNew ? await askStatus(links, lease).catch(ignoreRequestFailure) : undefined;
      const witnesses = status && (status.witnesses ?? []);
      await this.#noteFirstReport(records, told.at, witnesses);
      return this.#take(post, told, isStopping ? await copied() : undefined, witnesses);
    }
    const { clock } = owner.host;
    const since = this.#deafSince.get(lease.taskId) ?? clock.now();
    this.#deafSince.set(lease.taskId, since);
    const [order] = await readMinedOrders(market, [lease.taskId]);
    if (order === undefined) return canBeMined(lease, owner.now()) ? undefined : this.#abandon(post);
    const last = await copied();
    const isKnown = (record: RunRecord) =>
      (record.controller?.toldAt ?? 0) >= (last?.at ?? 0) && !stopRequestOf(record);
    if (last !== undefined && !(records.length > 0 && records.every(isKnown)))
      await this.#take(post, last, last);
    const open = (await this.#recordsOf(post)).filter(hasRemoteController);
    if (open.length === 0 && (records.length > 0 || last !== undefined)) return;
    if (order.state === "running") {
      const { witnesses } = open[0]?.controller ?? {};
      const isLost = await isControllerLost({ ...parent, clock }, order, witnesses, open[0]?.task?.choice);
      // Until the controller answers again, track its runs through their orders on the chain.
      for (const record of isLost ? [] : await withPossibleOrders(owner, open))
        await adoptOrders(owner, record);
      if (!isLost) return;
    }
    await this.#inherit(post, order);
  }

  #recordsOf({ consumer, lease }: ControllerAddress): Promise<RunRecord[]> {
    return this.runsOf(consumer, lease?.taskId);
  }

  /** Reads the records of a controller's runs, except those of a sweep's closed trials, of which there may be thousands. */
  async #unfinishedRecordsOf({ consumer, lease }: ControllerAddress) {
    const closed: string[] = [];
    const read = await loadSelectedRecords(this.#owner.host.store, false, (heads) => {
      const own = heads.filter(
        (head) => head.consumer === consumer && head.controllerOrder === lease?.taskId,
      );
      const isDone = (head: RecordHead, at: number): boolean => at >= MAX_REREAD_RUNS && head.isAtRest;
      for (const head of own.filter(isDone)) closed.push(shortId(head.id));
      return own.filter((head, at) => !isDone(head, at));
    });
    return { records: read, closed };
  }

  /** A report has nothing to add to untouched members, except that their controller runs. */
  async #noteFirstReport(
    records: readonly RunRecord[],
    toldAt: number,
    witnesses?: readonly Address[],
  ): Promise<void> {
    const isNews = ({ controller }: RunRecord): boolean =>
      controller?.toldAt === undefined || witnesses !== undefined;
    await this.#owner.groups.updateUntouched(
      records.filter((record) => isUntouched(record) && isNews(record)),
      (record) => ({
        ...record,
        controller: record.controller && { ...record.controller, toldAt, ...(witnesses && { witnesses }) },
      }),
    );
  }

  /** Every poll repeats the rotation, because a restarted controller may have forgotten it. */
  #rotation(): KeyRotation | undefined {
    const [current, ...former] = this.#owner.signers;
    // In a lab's view of a member's run, which has no allowances, the second key is the member's and was not replaced.
    if (former.length === 0 || this.#owner.allowances === undefined) return undefined;
    return { from: former.map(addressOf), to: addressOf(current) };
  }

  /**
   * Merges a report into the local records. `copied` is the report that a restarted pod would start from. A stop counts as
   * acknowledged only once it appears there, because the new pod could otherwise order again.
   */
  async #take(
    post: ControllerAddress,
    told: ControllerReport,
    copied: ControllerReport | undefined,
    witnesses?: readonly Address[],
  ): Promise<void> {
    const owner = this.#owner;
    for (const saved of copied?.records ?? [])
      if (acknowledgesStop(saved)) this.#acknowledged.add(acknowledgementKey(post, saved));
    for (const reported of told.records) {
      const stored = await this.#recordFor(post, reported, told.runs ?? told.records.length);
      const isOld = stored.isClosed || (isUntouched(stored) && reported.revision === 0);
      if (isOld) continue;
      if (stored.consumer !== post.consumer || stored.controller?.lease?.taskId !== post.lease?.taskId)
        continue;
      const next = await owner.update(stored.id, (record) => {
        const { controller } = record;
        if (!hasRemoteController(record) || controller === undefined || told.at < (controller.toldAt ?? 0))
          return record;
        const isAcknowledged = this.#acknowledged.has(acknowledgementKey(post, record));
        const changed = withControllerReport(record, reported, isAcknowledged);
        if (controller.toldAt !== undefined && witnesses === undefined && isSameRecord(changed, record))
          return record;
        return {
          ...changed,
          controller: { ...controller, toldAt: told.at, ...(witnesses && { witnesses }) },
        };
      });
      if (next.isClosed && !stored.isClosed) await this.#dropInputs(next);
    }
  }

  /** Returns a run's record. If this machine has none, it creates a record without the task. */
  async #recordFor(
    post: ControllerAddress,
    run: Pick<RunRecord, "id" | "name" | "createdAt" | "trial">,
    runs: number,
  ) {
    const owner = this.#owner;
    const { id, createdAt } = run;
    const [name, trial] = [sanitizeName(run.name), run.trial && sanitizeTrial(run.trial)];
    const { allowance, consumer, parent, lease } = post;
    const at = lease && { taskId: lease.taskId, index: lease.index, node: lease.node };
    const managed = {
      name,
      trial,
      parent,
      controller: { allowance, runs, lease: at },
      terms: { waits: true },
    };
    const stored = await owner.host.store.load(id);
    if (stored === undefined) return owner.create(newRecord({ id, consumer, createdAt, ...managed }));
    // This machine may have seen the run's first order before learning about its controller.
    const isPlain = stored.consumer === consumer && stored.foreign && !stored.controller && !stored.isClosed;
    return isPlain ? owner.update(id, (record) => ({ ...record, ...managed })) : stored;
  }

  /** Takes over from a controller, and stops its lease if that still runs. Its last order may still be in flight. */
  async #inherit(post: ControllerAddress, controller: RunSummary): Promise<void> {
    const owner = this.#owner;
    const parent = withSponsoredStops(owner.access(post.parent), owner.signers[0]);
    if (controller.state === "running") await stopOnChain(parent, controller.leases);
    else if (controller.state === "stopped") await confirmStop(parent, controller.leases);
    // A lease that is stopped in its first minute lasts until that minute ends, and the controller may run that long too.
    const goneAt =
      (await parent.market.lease(controller.taskId))?.endsAt ?? controller.endedAt ?? owner.now();
    const { key, market } = owner.access(post.consumer);
    const orders = ordersBetween(await market.runs(addressOf({ key })), controller.orderedAt, goneAt);
    const known = new Set((await this.#recordsOf(post)).map(({ name }) => labelOf(name)));
    const byName = Map.groupBy(orders, ({ order }) => runName(key, order));
    for (const [name, [first]] of byName)
      if (first !== undefined && !known.has(name))
        await this.#recordFor(
          post,
          { id: first.taskId, name, createdAt: first.orderedAt * 1000 },
          byName.size,
        );
    const open = (await this.#recordsOf(post)).filter(hasRemoteController);
    const unordered = new Set(
      open.filter((record) => isUntouched(record) && !byName.has(labelOf(record.name))),
    );
    const taken: RunRecord[] = [];
    for (const { id } of open.filter((record) => !unordered.has(record))) {
      let isNews = false;
      const inherited = await owner.update(id, (record) => {
        isNews = hasRemoteController(record);
        return isNews ? withoutController(record, goneAt) : record;
      });
      const record = await adoptOrders(owner, inherited).catch(() => inherited); // its supervisor tries again
      const isActive = controller.state === "running" || orders.some(({ state }) => state === "running");
      if (isNews && record.end === undefined && (isActive || record.task)) taken.push(record);
    }
    const take = (record: RunRecord) =>
      hasRemoteController(record) ? withoutController(record, goneAt) : record;
    await owner.updateAll([...unordered], take);
    for (const record of unordered) taken.push(take(record));
    if (taken.length > 0) owner.host.onTakeover?.(taken);
  }

  /** Cancels runs whose submitting process died before it ordered their controller. */
  async #abandon(post: ControllerAddress): Promise<void> {
    const owner = this.#owner;
    const end = { kind: "cancelled", words: END_RULES.cancelled.words ?? "", at: owner.now() } as const;
    for (const { id } of (await this.#recordsOf(post)).filter(hasRemoteController)) {
      const closed = await owner.update(id, (record) => {
        if (record.controller?.lease?.taskId !== post.lease?.taskId) return record;
        const wishes = record.wishes.map((request) => ({ settledAt: end.at, ...request }));
        return { ...record, end, wishes, isClosed: true };
      });
      if (closed.isClosed) await this.#dropInputs(closed);
    }
    await this.allowances.collect(post.consumer);
  }

  async #dropInputs(record: RunRecord): Promise<void> {
    const { groups, host } = this.#owner;
    if (record.trial !== undefined) await groups.releaseInputs(record);
    else if (record.task?.inputs !== undefined) await host.files.dropInputs(record.task.inputs);
  }
}

function sanitizeTrial({ sweep, replica, ...trial }: Trial): Trial {
  const named = replica && { name: sanitizeName(`${replica.name}`), role: sanitizeName(`${replica.role}`) };
  return { ...trial, sweep: sanitizeName(`${sweep}`), ...(named && { replica: { ...replica, ...named } }) };
}

/** Marks the controller as gone. Only the machine that has the task may order, so elsewhere the run becomes `foreign`. */
function withoutController(record: RunRecord, goneAt: number): RunRecord {
  const { controller, task, pending } = record;
  const taken = {
    ...record,
    controller: controller && { ...controller, goneAt },
    unsureUntil: goneAt + ORDER_IN_FLIGHT_SECONDS,
    isPreparing: undefined,
    conditions: undefined,
    copies: record.copies?.filter(({ kind }) => kind === "bucket"),
  };
  if (task !== undefined) return taken;
  const run = pending === undefined ? record.run : pending.before;
  const leases = run?.leases.map(({ taskId, index, node }) => ({ taskId, index, node })) ?? [];
  const foreign = run ? { taskId: run.taskId, leases, later: run.orders.slice(1) } : record.foreign;
  return { ...taken, run: undefined, pending: undefined, foreign };
}

function controllerAddressOf({ controller, consumer, parent }: RunRecord): ControllerAddress {
  return {
    allowance: controller?.allowance ?? "",
    consumer,
    parent: parent as Address,
    lease: controller?.lease,
  };
}

/** A run that was cancelled before its first order can be submitted again with the same id, under another controller. */
const acknowledgementKey = ({ lease }: ControllerAddress, { id }: RunRecord): string =>
  `${lease?.taskId} ${id}`;

const comparableJsonOf = (record: RunRecord): string =>
  JSON.stringify(
    Object.entries(record)
      .filter(([, value]) => value !== undefined)
      .sort(),
    (_, value) => (typeof value === "bigint" ? `${value}` : value),
  );

const isSameRecord = (one: RunRecord, other: RunRecord): boolean =>
  comparableJsonOf(one) === comparableJsonOf(other);

/** Treats a failed request as a missing answer, and rethrows only programming errors. */
function ignoreRequestFailure(error: unknown): undefined {
  if (!isDekuperError(error) && !(error instanceof DOMException)) throw error;
}
