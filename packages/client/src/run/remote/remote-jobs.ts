/**
 * Finds the jobs that the account's other machines have launched. The chain shows only orders, and one order can run a thousand
 * jobs in turn. So before a listing, this asks the nodes about the orders that this machine has not placed, and stores a record
 * for each job and each member of a group. Listings, costs, stops and deletions then treat them like any other.
 *
 * Such a record stays at revision 0 until the user acts on the run, so no supervisor takes it up by itself. See
 * docs/internals/jobs.md.
 */

import { inParallel, isDekuperError, KEPT_SECONDS } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { getOrCreate } from "../../base/cached.ts";
import { timeoutSignal, unixSecondsOf } from "../../base/clock.ts";
import type { NamedRun } from "../../chain/list-runs.ts";
import type { LogStore } from "../../chain/log-cache.ts";
import { isOver, type RunSummary } from "../../chain/runs.ts";
import { fetchIncidents } from "../../data/fetch-incidents.ts";
import { fetchNote } from "../../data/fetch-note.ts";
import { runName } from "../../model/keys.ts";
import { leaseAt } from "../../model/run.ts";
import { judgeEnd } from "../../model/verdict.ts";
import { mergeSiteStatuses } from "../../model/whole-status.ts";
import type { Signer } from "../../transport/signer.ts";
import { askStatus } from "../../transport/status.ts";
import { notStartedIn } from "../groups/not-started.ts";
import { isGroupStopped } from "../groups/stop-flags.ts";
import type { Host } from "../host.ts";
import type { ConsumerOrders } from "../overview.ts";
import { withPhase } from "../phase.ts";
import { isRemote, labelOf, type RecordHead, type RunEnd, type RunRecord } from "../record.ts";
import { readHeads } from "../record-heads.ts";
import { AskedOrders, type AskedState } from "./asked-orders.ts";
import { endIn, type JobPlace, jobRecordOf, placesOf, withHandOver } from "./job-records.ts";

/** A listing waits this long for each answer. */
const ANSWER_TIMEOUT_MS = 5_000;
const MAX_READ_AT_ONCE = 4;
/** A node keeps its notes this long after a run. */
const NOTE_SECONDS = 2 * KEPT_SECONDS;
/** The pause before a silent node is asked again equals the time since the order ended, within these limits. */
const RETRY_SECONDS = { least: 20, most: 3_600 } as const;
/** How often one process reads the stop flag of an unfinished group, in seconds. */
const FLAG_POLL_SECONDS = 10;

/** A member's name ends in its number, unless the chain has cut it short. */
const mayBeMember = (name: string): boolean => /-\d+$/.test(name) || labelOf(`${name}-`) === name;

const jobNumberOf = ({ rerun }: RecordHead, order: Hex): number =>
  (rerun?.taskId === order && rerun.job) || 1;

export class RemoteJobs {
  readonly #host: Host;
  readonly #signerOf: (consumer: Address) => Signer;
  readonly #asked: AskedOrders;
  /** When each group's flag was last read, as a Unix time. */
  readonly #flagsReadAt = new Map<string, number>();
  #turn: Promise<unknown> = Promise.resolve();

  constructor(host: Host, signerOf: (consumer: Address) => Signer, cache: LogStore | undefined) {
    this.#host = host;
    this.#signerOf = signerOf;
    this.#asked = new AskedOrders(cache);
  }

  /**
   * Brings the records up to date. `ordered` must have been read before this call, since a machine records its own order
   * before it sends it. An order whose node is silent stays as it is. With `isUrgent`, such a node is asked again at once.
   */
  refresh(ordered: readonly Pick<ConsumerOrders, "consumer" | "tasks">[], isUrgent = false): Promise<void> {
    const done = this.#turn.then(async () => {
      if (ordered.every(({ tasks }) => tasks.length === 0)) return;
      const heads = await readHeads(this.#host.store, false);
      const byOrder = new Map<Hex, RecordHead[]>();
      for (const head of heads)
        for (const order of [head.orders ?? [], head.controllerOrder ?? []].flat())
          getOrCreate(byOrder, order, () => []).push(head);
      const asked = await Promise.all(ordered.map((one) => this.#refreshKey(one, byOrder, isUrgent)));
      const consumers = new Set(ordered.map(({ consumer }) => consumer));
      const latest = asked.includes(true) ? await readHeads(this.#host.store, false) : heads;
      await this.#readFlags(
        latest.filter(({ consumer }) => consumers.has(consumer)),
        isUrgent,
      );
    });
    this.#turn = done.catch(() => undefined); // the caller gets the error
    return done;
  }

  /** Returns true if it has asked a node. */
  async #refreshKey(
    { consumer, tasks }: Pick<ConsumerOrders, "consumer" | "tasks">,
    byOrder: ReadonlyMap<Hex, readonly RecordHead[]>,
    isUrgent: boolean,
  ): Promise<boolean> {
    const now = unixSecondsOf(this.#host.clock);
    const foreign = tasks.filter(
      ({ taskId, endedAt = now }) =>
        now < endedAt + NOTE_SECONDS && (byOrder.get(taskId)?.some(({ isRemote }) => isRemote) ?? true),
    );
    if (foreign.length === 0) return false;
    const states = await this.#asked.of(consumer);
    const due = foreign.filter(({ taskId }) => {
      const state = states.get(taskId) ?? 0;
      if (typeof state === "number") return isUrgent || state <= now;
      return state === "recorded" && !byOrder.has(taskId);
    });
    let isChanged = false;
    const askNode = async (orders: readonly RunSummary[]): Promise<void> => {
      let isSilent = false;
      await inParallel(orders, MAX_READ_AT_ONCE, async (order) => {
        const { taskId, endedAt = now } = order;
        const later = now + Math.min(RETRY_SECONDS.most, Math.max(RETRY_SECONDS.least, now - endedAt));
        const state = isSilent
          ? later
          : await this.#readOrder(order, byOrder.get(taskId) ?? []).catch(() => {
              isSilent = true; // a listing must work without the node, and on a full disk
              return later;
            });
        isChanged ||= state !== states.get(taskId);
        if (state === undefined) states.delete(taskId);
        else states.set(taskId, state);
      });
    };
    await Promise.all([...Map.groupBy(due, ({ leases }) => leases[0]?.node).values()].map(askNode));
    if (isChanged) await this.#asked.save(consumer);
    return due.length > 0;
  }

  /** Records an order's jobs. Returns undefined if they may still change. */
  async #readOrder(task: RunSummary, heads: readonly RecordHead[]): Promise<AskedState | undefined> {
    const signer = this.#signerOf(task.consumer);
    const order = { ...task, name: runName(signer.key, task.order) };
    const { node, taskId, index } = leaseAt(order, 0);
    const answer = await signer.links
      .ask(node, "jobs", { taskId, index }, timeoutSignal(ANSWER_TIMEOUT_MS))
      .catch(ignoreMissing); // a node that has forgotten a lease has no more jobs to tell of
    const places = placesOf(order, answer ?? { handOvers: [], deleted: [] });
    const known = new Map(heads.map((head) => [jobNumberOf(head, taskId), head]));
    // A job's record is final once the next has one, because they are written in order.
    const open = places.filter(({ number }) => !(known.get(number)?.isAtRest && known.has(number + 1)));
    let isRecorded = false;
    for (let from = 0; from < open.length; from += MAX_READ_AT_ONCE) {
      const reading = open
        .slice(from, from + MAX_READ_AT_ONCE)
        .map((place) => this.#readJob(signer, order, place, known.get(place.number)));
      for (const write of await Promise.all(reading)) {
        await write?.();
        isRecorded ||= write !== undefined;
      }
    }
    return isOver(order) ? (isRecorded ? "recorded" : "single") : undefined;
  }

  /** Returns a function that stores what the node says about a job, or undefined if its order describes it well enough. */
  async #readJob(
    signer: Signer,
    order: NamedRun,
    place: JobPlace,
    head: RecordHead | undefined,
  ): Promise<(() => Promise<void>) | undefined> {
    const isAlone = place.number === 1 && place.until === undefined;
    const needsNote = head === undefined || (place.number === 1 && !head.trial && !head.deletion);
    if (isAlone && needsNote && (place.isDeleted || !mayBeMember(order.name))) return undefined;
    const note =
      needsNote && !place.isDeleted
        ? await fetchNote(signer, leaseAt(place, 0), timeoutSignal(ANSWER_TIMEOUT_MS))
        : undefined;
    const fresh = jobRecordOf(order, place, note, unixSecondsOf(this.#host.clock));
    if (isAlone && needsNote && fresh.trial === undefined) return undefined;
    const end = (head?.endKind ?? fresh.end) ? undefined : await this.#readEnd(signer, place);
    const isEnded = end !== undefined || place.until !== undefined || isOver(order);
    const { locks } = this.#host;
    return () =>
      this.#write(head?.id ?? fresh.id, async (stored = fresh) => {
        // The id in a note may be that of any run.
        if (stored.consumer !== order.consumer || stored.foreign === undefined || stored.controller)
          return stored;
        if (head === undefined && stored !== fresh && stored.id !== order.taskId) return stored;
        const { name, createdAt, trial } = fresh;
        const isNamed =
          note === undefined || stored.trial || stored.deletion || (stored.name === name && !trial);
        let record = withHandOver(isNamed ? stored : { ...stored, name, createdAt, trial }, place);
        if (end && !record.end && !(await locks.supervisorOf(record))) record = { ...record, end };
        return isEnded && record.revision === 0 && !record.isClosed ? { ...record, isClosed: true } : record;
      });
  }

  async #readEnd(signer: Signer, { leases }: JobPlace): Promise<RunEnd | undefined> {
    const asking = leases.map(
      (lease) => askStatus(signer.links, lease, undefined, ANSWER_TIMEOUT_MS).catch(ignoreMissing), // the job is deleted
    );
    const end = endIn(mergeSiteStatuses(await Promise.all(asking)), unixSecondsOf(this.#host.clock));
    if (end?.kind !== "succeeded") return end;
    const run = { taskId: leaseAt({ leases }, 0).taskId, leases };
    // The exit code alone is no success. Once the node has deleted the result, it is all that is known.
    const incidents = await fetchIncidents({ ...signer, run }, timeoutSignal(ANSWER_TIMEOUT_MS)).catch(
      (error: unknown) =>
        isDekuperError(error) && (!error.retryable || error.code.startsWith("BLOB_"))
          ? []
          : Promise.reject(error),
    );
    return judgeEnd(end, { incidents });
  }

  /** Notes which unfinished groups have been stopped, by any machine. */
  async #readFlags(heads: readonly RecordHead[], isUrgent: boolean): Promise<void> {
    const now = unixSecondsOf(this.#host.clock);
    for (const [id, members] of Map.groupBy(
      heads,
      ({ trial, deletion }) => trial?.sweepId ?? deletion?.groupId,
    )) {
      const { count, isStopped, submission } = notStartedIn(members);
      const member = members.find(
        ({ trial }) => submission !== undefined && trial?.submission === submission,
      );
      if (id === undefined || !member || !submission || count === 0 || isStopped) continue;
      if (!isUrgent && now < (this.#flagsReadAt.get(id) ?? 0) + FLAG_POLL_SECONDS) continue;
      this.#flagsReadAt.set(id, now);
      if (!(await isGroupStopped(this.#signerOf(member.consumer), id, submission.stops))) continue;
      await this.#write(member.id, async (record) =>
        record?.trial && isRemote(record)
          ? { ...record, trial: { ...record.trial, submission: { ...submission, isStopped: true } } }
          : record,
      ).catch(() => undefined); // on a full disk, the group goes on offering its stop
    }
  }

  async #write(
    id: Hex,
    change: (stored: RunRecord | undefined) => Promise<RunRecord | undefined>,
  ): Promise<void> {
    const { locks, store } = this.#host;
    const release = await locks.take(`record ${id}`);
    try {
      const stored = await store.load(id);
      const changed = await change(stored);
      if (changed === stored || changed === undefined) return;
      await store.save(withPhase({ ...changed, revision: changed.revision && changed.revision + 1 }));
    } finally {
      release();
    }
  }
}

function ignoreMissing(error: unknown): undefined {
  if (!isDekuperError(error, "NOT_FOUND")) throw error;
}
