/**
 * The line of the runs that one process supervises, and that wait for their first provider.
 *
 * Runs of the same shape wait in the order of their submission. Only the first few, the heads, search the market and hold tickets.
 * The others sleep without a timer, and one loop watches all their records. The line holds nothing that the next process could
 * not rebuild from those records. See docs/internals/supervisor.md.
 */

import type { Hex } from "viem";
import { getOrCreate } from "../../base/cached.ts";
import { Alarm } from "../../base/clock.ts";
import type { StoredError } from "../../model/stored-error.ts";
import type { Account } from "../account.ts";
import type { RecordStore } from "../host.ts";
import { placeIn } from "../queue-place.ts";
import type { RunRecord } from "../record.ts";
import { isAwaitingRun } from "../waiting.ts";
import { FailureGate, type ReadEarlyFailure } from "./failure-gate.ts";
import { GroupLimit } from "./group-limit.ts";
import { RecordWatch } from "./record-watch.ts";
import { inOrderOfSubmission, onlyWaits, shapeOf } from "./shape.ts";

/** A node prepares this many orders of one account at a time. */
export const MAX_HEADS = 4;
/** Heads that keep failing for reasons of their own let others pass, until this many runs of a shape are awake. */
export const MAX_AWAKE = 16;
const TRIES_UNTIL_STUCK = 3;
/** While machines pass from job to job, each run would be a head for a moment. So a full market is searched only this often. */
const SEARCH_GAP_MS = 5_000;

/** A run's place in the line. */
export class Place {
  /** The run's latest record. */
  record: RunRecord;
  isHead = false;
  /** True if the run should try to launch at once, whatever its back-off. */
  isDue = false;
  /** True while the run is taking a step. */
  isBusy = false;
  /** True from the offer of a machine that is paid for, until the run has tried it. */
  isCalled = false;
  /** Set if the run is to end without a launch, because the other members of its group fail alike. */
  refusal: StoredError | undefined;
  readonly alarm: Alarm;
  readonly lane: Lane;
  #wake: (() => void) | undefined;

  constructor(record: RunRecord, lane: Lane, alarm: Alarm) {
    this.record = record;
    this.lane = lane;
    this.alarm = alarm;
  }

  get isAwake(): boolean {
    return this.isHead || this.isCalled || this.refusal !== undefined || !onlyWaits(this.record);
  }

  /** Resolves once the run is awake. Rejects with the signal's reason if it is aborted. */
  async sleep(signal: AbortSignal): Promise<void> {
    if (this.isAwake) return;
    await untilWoken((wake) => {
      this.#wake = wake;
    }, signal);
    this.isDue = true;
    for (
      let ms = this.lane.restMs();
      ms > 0 && !this.isCalled && !this.refusal && onlyWaits(this.record);
      ms = this.lane.restMs()
    )
      await this.alarm.sleep(ms, signal);
  }

  wake(): void {
    this.#wake?.();
    this.alarm.ring();
  }
}

/** The runs of one shape. */
interface Lane {
  readonly shape: string;
  /** The oldest first. */
  readonly places: Place[];
  readonly awake: Set<Place>;
  /** Returns how long a new head waits before its first search. */
  restMs: () => number;
}

/** A sweep or a list that has members in the line. */
interface Group {
  readonly limit: GroupLimit;
  readonly gate: FailureGate;
  readonly places: Set<Place>;
  /** The places that have been told to end. */
  readonly refused: Set<Place>;
  maxParallel: number | undefined;
  records: "unread" | "wanted" | "read";
}

/** A run that this process only follows, because another one supervises it. */
interface Onlooker {
  readonly record: RunRecord;
  readonly wake: () => void;
}

const lines = new WeakMap<RecordStore, WaitingLine>();

/** Returns the line that all of a host's supervisors share. */
export function lineOf(account: Account): WaitingLine {
  const line = lines.get(account.host.store) ?? new WaitingLine(account);
  lines.set(account.host.store, line);
  return line;
}

export class WaitingLine {
  readonly #account: Account;
  readonly #lanes = new Map<string, Lane>();
  readonly #places = new Map<Hex, Place>();
  /** By the id of the group. */
  readonly #groups = new Map<string, Group>();
  readonly #onlookers = new Map<Hex, Set<Onlooker>>();
  readonly #watch: RecordWatch;

  constructor(account: Account) {
    this.#account = account;
    this.#watch = new RecordWatch(account.host, {
      ids: () => this.#watchedIds(),
      look: (id) => this.#look(id),
    });
  }

  /** Adds a run that this process supervises. Its supervisor must `note` each change of the record, and `leave`. */
  enter(record: RunRecord, readFailure: ReadEarlyFailure): Place {
    const shape = shapeOf(record);
    const lane = getOrCreate(this.#lanes, shape, () => ({
      shape,
      places: [],
      awake: new Set<Place>(),
      restMs: () => 0,
    }));
    const place = new Place(record, lane, new Alarm(this.#account.host.clock));
    lane.places.splice(lane.places.findLastIndex((other) => inOrder(other, place) <= 0) + 1, 0, place);
    this.#places.set(record.id, place);
    const { sweepId, maxParallel, replica } = record.trial ?? {};
    if (sweepId !== undefined && replica === undefined) {
      const group = getOrCreate(this.#groups, sweepId, () => this.#openGroup(readFailure));
      group.maxParallel = maxParallel;
      group.places.add(place);
      group.limit.note(record);
      group.gate.note(record);
      // A program that launches its trials one by one must not read all their records for each.
      if (group.records === "unread" && (maxParallel !== undefined || group.places.size > 1)) {
        group.records = "wanted";
        this.#readGroup(sweepId, group).catch(() => undefined); // the next poll tries again
      }
      this.#refuseNext(group);
    }
    this.#watch.start();
    this.#advance(lane, place);
    return place;
  }

  leave(place: Place): void {
    const { lane, record } = place;
    lane.places.splice(lane.places.indexOf(place), 1);
    const wasAwake = lane.awake.delete(place);
    this.#places.delete(record.id);
    const group = this.#groupOf(record);
    group?.places.delete(place);
    if (group?.refused.delete(place)) this.#refuseNext(group);
    if (lane.places.length === 0) this.#lanes.delete(lane.shape);
    else if (wasAwake) this.#advance(lane);
    this.#restIfEmpty();
  }

  /** Takes note of the latest record of any run. */
  note(record: RunRecord): void {
    const place = this.#places.get(record.id);
    const isNews = place !== undefined && record.revision > place.record.revision;
    if (place !== undefined && record.revision >= place.record.revision) place.record = record;
    if (place !== undefined && !onlyWaits(place.record)) place.wake();
    const group = this.#groupOf(record);
    const hasSlot = group?.limit.note(record) && group.maxParallel !== undefined;
    if (group !== undefined && (group.gate.note(record) || hasSlot)) this.#review(group);
    else if (isNews && place.isHead) this.#advance(place.lane);
  }

  /** Marks the start and the end of a step of the run. */
  setBusy(place: Place, isBusy: boolean): void {
    place.isBusy = isBusy;
    if (isBusy) return;
    place.isDue = place.isCalled = false;
    if (!place.isHead) place.lane.awake.delete(place);
    this.#advance(place.lane);
  }

  /** Tells whether a run of the same shape as `record` waits, even if its group's limit holds it back. */
  hasWaiting(record: RunRecord): boolean {
    const places = this.#lanes.size === 0 ? [] : (this.#lanes.get(shapeOf(record))?.places ?? []);
    return places.some((place) => place.record.id !== record.id && onlyWaits(place.record));
  }

  /**
   * Makes the oldest run of the same shape as `record` that is free to launch, and that `accepts`, take its `hire` step at once.
   * Returns its id. If that step fails, the run returns to its place. With `isPatient`, a run in the middle of a search is not
   * overtaken: its id is returned, and the caller must ask again.
   */
  wakeNext(record: RunRecord, accepts: (waiting: RunRecord) => boolean, isPatient = false): Hex | undefined {
    const lane = this.#lanes.get(shapeOf(record));
    const isAdmitted = this.#admission();
    let asked = 0;
    for (const place of lane?.places ?? []) {
      if (place.isCalled || !onlyWaits(place.record)) continue;
      if (place.isBusy && (!isPatient || place.record.isPreparing || place.record.pending)) continue;
      if (!place.isHead && !isAdmitted(place)) continue;
      if (asked++ >= MAX_AWAKE) break;
      if (!accepts(place.record)) continue;
      if (place.isBusy) return place.record.id;
      if (place.isHead && place.record.retries.hire?.error.details.busy !== undefined) {
        const { clock } = this.#account.host;
        const until = clock.now() + SEARCH_GAP_MS;
        place.lane.restMs = () => Math.min(SEARCH_GAP_MS, until - clock.now());
      }
      place.isCalled = place.isDue = true;
      place.lane.awake.add(place);
      place.wake();
      return place.record.id;
    }
    return undefined;
  }

  /** Tells whether a run that `wakeNext` has returned has yet to try the machine. */
  isCalled(id: Hex): boolean {
    return this.#places.get(id)?.isCalled === true;
  }

  /** Sleeps until the record of a run that another process supervises has changed, or that process is gone. */
  async lookOn(record: RunRecord, signal: AbortSignal): Promise<void> {
    const own = getOrCreate(this.#onlookers, record.id, () => new Set<Onlooker>());
    let onlooker: Onlooker | undefined;
    this.#watch.start();
    await untilWoken((wake) => {
      onlooker = { record, wake };
      own.add(onlooker);
    }, signal).finally(() => {
      if (onlooker !== undefined) own.delete(onlooker);
      if (own.size === 0) this.#onlookers.delete(record.id);
      this.#restIfEmpty();
    });
  }

  /** Wakes the next run of a lane, if its heads leave room for one. Nothing has changed for the others if a `newcomer` has entered. */
  #advance(lane: Lane, newcomer?: Place): void {
    for (const head of lane.awake) {
      if (head.isBusy || head.isCalled || !this.#isHeldBack(head)) continue;
      head.isHead = false;
      lane.awake.delete(head);
    }
    const isAdmitted = this.#admission();
    const heads = [...lane.awake].filter(({ isHead }) => isHead).sort(inOrder);
    const isEligible = (place: Place): boolean => !place.isAwake && isAdmitted(place);
    // The oldest run is enough to watch a full market, and later ones could only overtake it.
    const watching = heads.filter((head) => !head.isBusy && !head.isCalled && isWatching(head));
    const [first] = watching;
    const older = first && lane.places.slice(0, lane.places.indexOf(first));
    const isOvertaking = older?.some(isEligible);
    for (const later of watching.slice(isOvertaking ? 0 : 1)) {
      later.isHead = false;
      lane.awake.delete(later);
    }
    const active = heads.filter((head) => head.isHead && !isStuck(head));
    if (active.length >= MAX_HEADS || heads.length >= MAX_AWAKE || !active.every(letsOthersSearch)) return;
    const next = (newcomer && !isOvertaking ? [newcomer] : lane.places).find(isEligible);
    if (next === undefined) return;
    next.isHead = true;
    lane.awake.add(next);
    next.wake();
    if (letsOthersSearch(next) || isStuck(next)) this.#advance(lane);
  }

  /** Returns a test of whether a run's group lets one more member launch now, and whether that is this run. */
  #admission(): (place: Place) => boolean {
    const admitted = new Map<Group, Set<Hex>>();
    const launching = (): Hex[] =>
      [...this.#lanes.values()].flatMap(({ awake }) => [...awake].map(({ record }) => record.id));
    return (place) => {
      const group = this.#groupOf(place.record);
      if (this.#isHeldBack(place)) return false;
      if (group?.maxParallel === undefined) return true;
      const { limit, maxParallel, gate, records } = group;
      const next = () => limit.admitted(maxParallel, launching(), gate.probes);
      return records === "read" && getOrCreate(admitted, group, next).has(place.record.id);
    };
  }

  /** Tells whether the failures of a run's group keep it from launching, for now or for good. */
  #isHeldBack({ record }: Place): boolean {
    const { gate } = this.#groupOf(record) ?? {};
    return (
      gate !== undefined && (gate.probes?.has(record.id) === false || gate.refusalOf(record) !== undefined)
    );
  }

  #groupOf({ trial }: RunRecord): Group | undefined {
    return trial && this.#groups.get(trial.sweepId);
  }

  #openGroup(readFailure: ReadEarlyFailure): Group {
    const isHere = (id: Hex): boolean => this.#places.has(id);
    const group: Group = {
      limit: new GroupLimit(),
      gate: new FailureGate(this.#account.host.clock, readFailure, isHere, () => this.#review(group)),
      places: new Set(),
      refused: new Set(),
      maxParallel: undefined,
      records: "unread",
    };
    return group;
  }

  /** Acts on a change in which of a group's members may launch. */
  #review(group: Group): void {
    for (const lane of this.#lanes.values()) this.#advance(lane);
    this.#refuseNext(group);
  }

  /** Tells the members of a broken group to end, a few at a time, because there may be thousands. */
  #refuseNext({ places, refused, gate }: Group): void {
    if (!gate.hasRefusal) return;
    for (const place of places) {
      if (refused.size >= MAX_AWAKE) return;
      place.refusal = gate.refusalOf(place.record);
      if (place.refusal === undefined) continue;
      refused.add(place);
      place.wake();
    }
  }

  async #readGroup(sweepId: string, group: Group): Promise<void> {
    for (const record of await this.#account.recent()) {
      if (record.trial?.sweepId !== sweepId) continue;
      group.limit.note(record);
      group.gate.note(record);
    }
    group.records = "read";
    this.#review(group);
  }

  #watchedIds(): Hex[] {
    for (const [sweepId, group] of this.#groups)
      if (group.records === "wanted") this.#readGroup(sweepId, group).catch(() => undefined); // the next poll tries again
    const members = [...this.#groups.values()].flatMap(({ limit, gate, maxParallel }) => [
      ...(maxParallel === undefined ? [] : limit.holders(maxParallel)),
      ...gate.awaited(),
    ]);
    return [...new Set([...members, ...this.#places.keys(), ...this.#onlookers.keys()])];
  }

  async #look(id: Hex): Promise<void> {
    if (this.#groups.size === 0 && !this.#places.has(id) && !this.#onlookers.has(id)) return;
    const wakeOnlookers = (revision?: number): void => {
      for (const { record, wake } of this.#onlookers.get(id) ?? []) if (record.revision !== revision) wake();
    };
    try {
      const record = await (this.#onlookers.has(id) ? this.#account.current(id) : this.#account.load(id));
      this.note(record);
      if (!this.#onlookers.has(id)) return;
      wakeOnlookers(record.revision);
      if (!onlyWaits(record) || (await this.#account.host.locks.supervisorOf(record))) return;
      // The others have probably lost their supervisor too.
      for (const own of this.#onlookers.values()) for (const { wake } of own) wake();
    } catch {
      wakeOnlookers(); // they report the error, as a sleeping run does when its turn comes
    }
  }

  #restIfEmpty(): void {
    if (this.#places.size === 0) this.#groups.clear();
    if (this.#places.size + this.#onlookers.size === 0) this.#watch.stop();
  }
}

const inOrder = (one: Place, other: Place): number => inOrderOfSubmission(one.record, other.record);

/** The next run may search once this one has found a provider or a place in a queue, because it can then no longer be overtaken. */
function letsOthersSearch({ record: { isPreparing, pending, retries } }: Place): boolean {
  return Boolean(isPreparing ?? pending ?? (retries.hire && placeIn(retries.hire.error)));
}

/** Tells whether a run keeps failing for another reason than that its providers are busy or its predecessor is running. */
function isStuck({ record: { retries, isPreparing } }: Place): boolean {
  const { tries = 0, error } = retries.hire ?? {};
  return error !== undefined && !isPreparing && tries >= TRIES_UNTIL_STUCK && !isShared(error);
}

const isShared = (error: RunRecord["retries"][string]["error"]): boolean =>
  isAwaitingRun(error) || (error.details.busy ?? error.details.wasOvertaken) !== undefined;

/** Tells whether a run has found all providers busy, and waits without a ticket for one to have room. */
function isWatching(place: Place): boolean {
  const { error } = place.record.retries.hire ?? {};
  return !place.isDue && error?.details.busy !== undefined && !letsOthersSearch(place);
}

/** Waits without a timer until the function that `register` gets is called. Rejects with the signal's reason if it is aborted. */
async function untilWoken(register: (wake: () => void) => void, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const woken = Promise.withResolvers<void>();
  const wake = (): void => woken.resolve();
  signal.addEventListener("abort", wake);
  register(wake);
  await woken.promise;
  signal.removeEventListener("abort", wake);
  signal.throwIfAborted();
}
