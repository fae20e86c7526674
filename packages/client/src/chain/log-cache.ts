/**
 * A cache of the contracts' event logs. RPCs serve only a limited range of blocks per request, so scanning a long history
 * is slow. The cache remembers which ranges it has read, and fetches only the gaps. It never stores the newest blocks,
 * because a reorg may replace them.
 */

import { tryParseJson } from "@dekuper/protocol";
import type { RpcLog } from "viem";
import {
  type BlockRange,
  blockBefore,
  type ChainAccess,
  type DatedLog,
  scanLogs,
  sortAndDedupeLogs,
  type TopicFilter,
  withTimestamps,
} from "./logs.ts";

/** Storage for the event logs that a client has read from one deployment. It is only a cache: missing data is read again. */
export interface LogStore {
  load(name: string): Promise<string | undefined>;
  save(name: string, text: string): Promise<void>;
}

/** Options for a log scan, which can take a long time. */
export interface ScanOptions {
  /** Called with the number of blocks scanned so far, and the total number to scan. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Which logs to fetch, and the name to cache them under. */
export interface LogQuery {
  readonly name: string;
  readonly filters: readonly TopicFilter[];
  /** Selects the logs to keep from a range. `earlier` holds the logs selected so far. By default, all are kept. */
  readonly choose?: (logs: readonly RpcLog[], earlier: readonly DatedLog[]) => readonly RpcLog[];
}

interface CachedLogs {
  readonly version: 1;
  /** The block ranges that have been read, sorted and disjoint. */
  read: BlockRange[];
  logs: DatedLog[];
  /** Maps a Unix time to the last block before it. Cached because the RPC may prune those blocks later. */
  readonly blocksBefore: Record<number, number>;
}

/** Number of newest blocks that are read again each time, because a reorg may replace them. */
const REORG_DEPTH_BLOCKS = 64;
/** How often a long scan saves its progress, in milliseconds. */
const SAVE_INTERVAL_MS = 5_000;

/** Reads logs, asking the RPC only for blocks that are not cached. An interrupted scan resumes where it stopped. */
export class LogCache {
  private readonly access: ChainAccess;
  private readonly store: LogStore | undefined;
  private readonly held = new Map<string, Promise<CachedLogs>>();
  private turn: Promise<unknown> = Promise.resolve();

  constructor(access: ChainAccess, store?: LogStore) {
    this.access = access;
    this.store = store;
  }

  /** Returns the logs in a block range, oldest first. `head` is the number of the chain's newest block. */
  read(query: LogQuery, blocks: BlockRange, head: number, options: ScanOptions = {}): Promise<DatedLog[]> {
    const read = this.turn.then(() => this.readNow(query, blocks, head - REORG_DEPTH_BLOCKS, options));
    this.turn = read.catch(() => undefined); // only this caller gets the error
    return read;
  }

  /** Finds the last block before a Unix time. The result is saved by the next `read` with the same name. */
  async blockBefore(name: string, time: number, head: number): Promise<number> {
    const { blocksBefore } = await this.open(name);
    const { deploymentBlock } = this.access.network.deployment;
    const block = blocksBefore[time] ?? (await blockBefore(this.access, [deploymentBlock, head], time));
    if (block < head - REORG_DEPTH_BLOCKS) blocksBefore[time] = block;
    return block;
  }

  private async readNow(
    { name, filters, choose = (logs) => logs }: LogQuery,
    [first, last]: BlockRange,
    settled: number,
    { onProgress, signal }: ScanOptions,
  ): Promise<DatedLog[]> {
    const kept = await this.open(name);
    const gaps = gapsIn(kept.read, [first, last]);
    const total = gaps.reduce((sum, [from, to]) => sum + to - from + 1, 0);
    const found = kept.logs.filter(({ block }) => block >= first && block <= last);
    let [done, savedAt, isSaved] = [0, Date.now(), true];
    try {
      for (const [from, end] of gaps) {
        for await (const { to, logs } of scanLogs(this.access, filters, [from, end])) {
          const chosen = await withTimestamps(this.access, logs.length === 0 ? [] : choose(logs, found));
          for (const log of chosen) found.push(log);
          if (from <= settled) {
            kept.logs = kept.logs.concat(chosen.filter(({ block }) => block <= settled));
            kept.read = mergeRange(kept.read, [from, Math.min(to, settled)]);
            isSaved = false;
          }
          if (Date.now() - savedAt > SAVE_INTERVAL_MS) savedAt = await this.save(name, kept).then(Date.now);
          onProgress?.(done + to - from + 1, total);
          signal?.throwIfAborted();
        }
        done += end - from + 1;
      }
    } finally {
      if (!isSaved) await this.save(name, kept);
    }
    return sortAndDedupeLogs(found);
  }

  private open(name: string): Promise<CachedLogs> {
    const kept = this.held.get(name) ?? this.load(name);
    this.held.set(name, kept);
    return kept;
  }

  private async load(name: string): Promise<CachedLogs> {
    const stored = tryParseJson<CachedLogs>((await this.store?.load(name).catch(() => undefined)) ?? "");
    const isWhole = Array.isArray(stored?.read) && Array.isArray(stored.logs) && stored.blocksBefore;
    return isWhole && stored.version === 1 ? stored : { version: 1, read: [], logs: [], blocksBefore: {} };
  }

  /** Ignores failures such as a full disk, which only slow the next read. */
  private async save(name: string, kept: CachedLogs): Promise<void> {
    await this.store?.save(name, JSON.stringify(kept)).catch(() => undefined);
  }
}

/** Returns the parts of a block range that `read` does not cover. */
function gapsIn(read: readonly BlockRange[], [first, last]: BlockRange): BlockRange[] {
  const gaps: BlockRange[] = [];
  let next = first;
  for (const [from, to] of read) {
    gaps.push([next, Math.min(last, from - 1)]);
    next = Math.max(next, to + 1);
  }
  return [...gaps, [next, last] as const].filter(([from, to]) => from <= to);
}

/** Adds a range to the list, merging it with any that overlap or adjoin it. */
function mergeRange(read: readonly BlockRange[], [from, to]: BlockRange): BlockRange[] {
  const [before, after] = [
    read.filter(([, end]) => end < from - 1),
    read.filter(([start]) => start > to + 1),
  ];
  const touched = [from, to, ...read.slice(before.length, read.length - after.length).flat()];
  return [...before, [Math.min(...touched), Math.max(...touched)], ...after];
}
