/**
 * Decides who sends which chunks to whom when several workers need the same data.
 *
 * The store sends a batch of chunks only if no worker can. Each receiver then becomes a source, and the rarest batch goes
 * first, as in BitTorrent, so all links stay busy even if one worker began with everything. A slow source gets work last,
 * and a broken one gets no more. At worst the store sends everything to everyone.
 */

import type { Digest } from "@dekuper/protocol";

/** A set of workers, with one bit for each. A terabyte has too many chunks to give each of them a `Set`. */
export type WorkerSet = bigint;
export const onlyWorker = (worker: number): WorkerSet => 1n << BigInt(worker);
export const hasWorker = (set: WorkerSet, worker: number): boolean => (set & onlyWorker(worker)) !== 0n;

/** Chunks that the same workers need and the same workers have. */
export interface Batch {
  readonly names: Digest[];
  bytes: number;
  readonly needers: WorkerSet;
  readonly holders: WorkerSet;
}

export type NeededChunk = Omit<Batch, "names"> & { readonly name: Digest };

export interface Transfer {
  readonly batch: BatchState;
  readonly from: number | "store";
  readonly to: number;
  readonly names: readonly Digest[];
}

export interface TransferOutcome {
  /** The chunks that the receiver still lacks. Unless the source is broken, they show that it is slow. */
  readonly rest: readonly Digest[];
  readonly isBroken?: boolean;
}

interface BatchState {
  readonly names: readonly Digest[];
  waiting: WorkerSet;
  receiving: WorkerSet;
  holders: WorkerSet;
  /** The number of transfers that are under way or complete. */
  copies: number;
  isSentByStore: boolean;
  /** What each worker lacks after an incomplete transfer. */
  readonly rests: Map<number, readonly Digest[]>;
}

interface WorkerLoad {
  readonly id: number;
  readonly bit: WorkerSet;
  sending: number;
  receiving: number;
  /** The number of batches that it still needs. */
  needs: number;
  isSlow: boolean;
}

/** A worker passes a batch on only once it has all of it, so smaller batches start sooner but cost more requests. */
const TARGET_BATCH_COUNT = 64;
const BATCH_BYTES = { least: 2 ** 20, most: 512 * 2 ** 20 } as const;
/** A second transfer in each direction keeps a link busy while the daemon starts the next one. */
const TRANSFERS_PER_LINK = 2;
/** How many pods the store serves at once if they do not pass chunks on. */
export const MAX_CONCURRENT_PODS = 8;
/** Only this many batches are considered at a time, which bounds the cost of a decision. */
const MAX_OPEN_BATCHES = 256;
/** After this many broken sources, and fewer good transfers, the pods are assumed not to reach each other. */
const MAX_BROKEN_SOURCES = 4;

/** Groups chunks into batches. Those of different holders alternate, so that all holders can start at once. */
export function batchesOf(chunks: readonly NeededChunk[]): Batch[] {
  const total = chunks.reduce((sum, { bytes }) => sum + bytes, 0);
  const target = Math.min(BATCH_BYTES.most, Math.max(BATCH_BYTES.least, total / TARGET_BATCH_COUNT));
  const groups = Map.groupBy(chunks, ({ needers, holders }) => `${needers} ${holders}`);
  const placed = [...groups.values()].flatMap((group) => {
    const batches: Batch[] = [];
    for (const { name, ...chunk } of group) {
      const last = batches.at(-1);
      if (last === undefined || last.bytes >= target) batches.push({ ...chunk, names: [name] });
      else {
        last.names.push(name);
        last.bytes += chunk.bytes;
      }
    }
    return batches.map((batch, at) => ({ batch, position: at / batches.length }));
  });
  return placed.sort((one, other) => one.position - other.position).map(({ batch }) => batch);
}

/** Hands out transfers. All batches have arrived when none is under way and `next` returns no more. */
export class TransferSchedule {
  private readonly batches: BatchState[];
  private readonly workers: readonly WorkerLoad[];
  /** The workers that are not used as sources. */
  private broken: WorkerSet;
  private storeTransfers = 0;
  private goodTransfers = 0;

  constructor(batches: readonly Batch[], workerCount: number, broken: WorkerSet = 0n) {
    this.broken = broken;
    this.batches = batches.map(({ names, needers, holders }) => ({
      names,
      holders,
      waiting: needers,
      receiving: 0n,
      copies: 0,
      isSentByStore: false,
      rests: new Map(),
    }));
    this.workers = Array.from({ length: workerCount }, (_, id) => ({
      id,
      bit: onlyWorker(id),
      sending: 0,
      receiving: 0,
      needs: batches.filter(({ needers }) => hasWorker(needers, id)).length,
      isSlow: false,
    }));
  }

  get brokenSources(): WorkerSet {
    return this.broken;
  }

  /** Returns a transfer that should start now, if there is one. */
  next(): Transfer | undefined {
    const sources = this.workers.filter(({ bit }) => (bit & this.broken) === 0n);
    const senders = sources
      .filter(({ sending }) => sending < TRANSFERS_PER_LINK)
      .sort((one, other) => Number(one.isSlow) - Number(other.isSlow) || one.sending - other.sending);
    const receivers = this.workers
      .filter(({ receiving }) => receiving < TRANSFERS_PER_LINK)
      .sort((one, other) => one.receiving - other.receiving || other.needs - one.needs);
    const [canSend, canReceive] = [setOf(senders), setOf(receivers)];
    const [usable, fast] = [setOf(sources), setOf(sources.filter(({ isSlow }) => !isSlow))];
    const isStoreFree = this.storeTransfers < (usable === 0n ? MAX_CONCURRENT_PODS : TRANSFERS_PER_LINK);
    // The store relieves slow holders only once per batch, because all links may be slow, including its own.
    const needsStore = ({ holders, receiving, isSentByStore }: BatchState): boolean =>
      isStoreFree && ((holders | receiving) & (isSentByStore ? usable : fast)) === 0n;
    // A slow holder is spared whatever a fast one has.
    const freeHoldersOf = ({ holders }: BatchState): WorkerSet => (holders & fast || holders) & canSend;
    let rarest: BatchState | undefined;
    for (const batch of this.batches.slice(0, MAX_OPEN_BATCHES)) {
      if ((rarest !== undefined && batch.copies >= rarest.copies) || (batch.waiting & canReceive) === 0n)
        continue;
      if (freeHoldersOf(batch) !== 0n || needsStore(batch)) rarest = batch;
    }
    const to = rarest && firstIn(rarest.waiting, receivers);
    if (rarest === undefined || to === undefined) return undefined;
    return this.begin(rarest, needsStore(rarest) ? undefined : firstIn(freeHoldersOf(rarest), senders), to);
  }

  finish({ batch, from, to }: Transfer, { rest, isBroken = false }: TransferOutcome): void {
    const receiver = this.workers[to] as WorkerLoad;
    receiver.receiving--;
    batch.receiving &= ~receiver.bit;
    if (rest.length > 0) {
      batch.waiting |= receiver.bit;
      batch.copies--;
      batch.rests.set(to, rest);
    } else {
      batch.holders |= receiver.bit;
      receiver.needs--;
    }
    if ((batch.waiting | batch.receiving) === 0n) this.batches.splice(this.batches.indexOf(batch), 1);
    if (from === "store") this.storeTransfers--;
    else this.rate(this.workers[from] as WorkerLoad, rest.length > 0, isBroken);
  }

  private begin(batch: BatchState, from: WorkerLoad | undefined, to: WorkerLoad): Transfer {
    batch.waiting &= ~to.bit;
    batch.receiving |= to.bit;
    batch.copies++;
    batch.isSentByStore ||= from === undefined;
    to.receiving++;
    if (from === undefined) this.storeTransfers++;
    else from.sending++;
    return { batch, from: from?.id ?? "store", to: to.id, names: batch.rests.get(to.id) ?? batch.names };
  }

  private rate(source: WorkerLoad, isSlow: boolean, isBroken: boolean): void {
    source.sending--;
    source.isSlow = isSlow;
    if (!isBroken) {
      this.goodTransfers++;
      return;
    }
    this.broken |= source.bit;
    const count = this.workers.filter(({ bit }) => (bit & this.broken) !== 0n).length;
    if (count >= MAX_BROKEN_SOURCES && count > this.goodTransfers) this.broken = setOf(this.workers);
  }
}

const setOf = (workers: readonly WorkerLoad[]): WorkerSet => workers.reduce((set, { bit }) => set | bit, 0n);
const firstIn = (set: WorkerSet, workers: readonly WorkerLoad[]): WorkerLoad | undefined =>
  workers.find(({ bit }) => (bit & set) !== 0n);
