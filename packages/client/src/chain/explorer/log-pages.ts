/**
 * Reads event logs in pages of bounded cost. A statement must be complete, so `scanLogs` takes as long as it needs. The
 * explorer must answer at once, also through an RPC that serves ten blocks at a time. So it reads what a fixed number of
 * requests returns, reports which period that is, and lets the caller ask for more.
 */

import type { RpcLog } from "viem";
import { isRpcRefusal, rpcFailure } from "../errors.ts";
import { decodeEvents, type MarketEvent } from "../events.ts";
import { readHead } from "../head.ts";
import {
  blockBefore,
  blockTimestampOf,
  type ChainAccess,
  getLogs,
  sortAndDedupeLogs,
  type TopicFilter,
  withTimestamps,
} from "../logs.ts";

/** The period whose logs have been read, in Unix times. */
export interface Coverage {
  readonly from: number;
  readonly until: number;
  /**
   * - `complete`: the whole requested period, or all of it in which the market has existed
   * - `partial`: another page has more
   * - `pruned`: the RPC does not serve the rest
   * - `none`: the RPC has served nothing, so the absence of events means nothing
   */
  readonly extent: "complete" | "partial" | "pruned" | "none";
}

/** A value that was computed from the logs of a period. */
export interface Paged<Value> {
  readonly value: Value;
  readonly coverage: Coverage;
  /** Reads another page, and returns the value for all pages so far. Set only while the coverage is `partial`. */
  readonly more?: ((signal?: AbortSignal) => Promise<Paged<Value>>) | undefined;
}

interface PageQuery<Value> {
  readonly filter: TopicFilter;
  /** Computes the value from all events so far, oldest first. */
  readonly summarize: (events: readonly MarketEvent[], coverage: Coverage) => Value | Promise<Value>;
}

interface Scan<Value> extends PageQuery<Value> {
  readonly access: ChainAccess;
  readonly direction: 1 | -1;
  /** The block at which the scan ends at the latest. */
  readonly lastBlock: number;
  /** The Unix times at which the scan starts, and before which it drops events. */
  readonly startTime: number;
  readonly since: number;
  readonly isDone: (events: readonly MarketEvent[], time: number) => boolean;
}

interface Cursor {
  /** The next block to read. */
  block: number;
  /** Unix time of the last block that was read. */
  time: number | undefined;
  rangeSize: number;
  wasRefused: boolean;
  events: readonly MarketEvent[];
}

/** The most `eth_getLogs` calls in one page. Each that succeeds is followed by a call for its last block's time. */
export const REQUESTS_PER_PAGE = 20;
/** A page ends early once it has this many events. */
const EVENTS_PER_PAGE = 5_000;
/** If the RPC does not date its logs, a page fetches at most this many blocks to do so. */
const DATED_BLOCKS_PER_PAGE = 100;
const FIRST_RANGE_SIZE = 10_000;
/** The sizes to try after a refusal. They include the limits of public RPCs. */
const RANGE_SIZES = [10_000_000, 1_000_000, 100_000, 10_000, 2_000, 500, 100, 10, 1];
/** Ranges grow by this factor while they hold few logs, so that a quiet month takes a few requests. */
const RANGE_GROWTH = 10;

/** Reads the logs of the last `seconds`, starting with the newest. */
export async function readRecentLogs<Value>(
  access: ChainAccess,
  query: PageQuery<Value> & { readonly seconds: number },
  signal?: AbortSignal,
): Promise<Paged<Value>> {
  const head = await readHead(access);
  const startTime = Number(head.timestamp);
  const since = startTime - query.seconds;
  const lastBlock = access.network.deployment.deploymentBlock;
  const isDone = (_: unknown, time: number): boolean => time < since;
  const scan = { ...query, access, direction: -1, lastBlock, startTime, since, isDone } as const;
  return readPage(scan, cursorAt(Number(head.number)), signal);
}

/** Reads logs from the Unix time `since` onwards, until `isDone` or the newest block. */
export async function readLogsSince<Value>(
  access: ChainAccess,
  query: PageQuery<Value> & Pick<Scan<Value>, "since" | "isDone">,
  signal?: AbortSignal,
): Promise<Paged<Value>> {
  const { since } = query;
  const lastBlock = Number((await readHead(access)).number);
  const blocks = [access.network.deployment.deploymentBlock, lastBlock] as const;
  const first = await blockBefore(access, blocks, since).catch((error) =>
    isRpcRefusal(error) ? undefined : Promise.reject(error),
  );
  if (first !== undefined)
    return readPage({ ...query, access, direction: 1, lastBlock, startTime: since }, cursorAt(first), signal);
  const coverage = { from: since, until: since, extent: "none" } as const;
  return { value: await query.summarize([], coverage), coverage };
}

function cursorAt(block: number): Cursor {
  return { block, time: undefined, rangeSize: FIRST_RANGE_SIZE, wasRefused: false, events: [] };
}

async function readPage<Value>(
  scan: Scan<Value>,
  start: Cursor,
  signal?: AbortSignal,
): Promise<Paged<Value>> {
  const cursor = { ...start };
  const extent = await advance(scan, cursor, signal);
  const times = [scan.startTime, Math.max(scan.since, cursor.time ?? scan.startTime)];
  const coverage = { from: Math.min(...times), until: Math.max(...times), extent };
  const value = await scan.summarize(cursor.events, coverage);
  if (extent !== "partial") return { value, coverage };
  return { value, coverage, more: (next) => readPage(scan, cursor, next) };
}

/** Moves the cursor by one page. */
async function advance<Value>(
  scan: Scan<Value>,
  cursor: Cursor,
  signal?: AbortSignal,
): Promise<Coverage["extent"]> {
  const { direction, lastBlock } = scan;
  const left = { requests: REQUESTS_PER_PAGE, events: EVENTS_PER_PAGE, datedBlocks: DATED_BLOCKS_PER_PAGE };
  for (; Object.values(left).every((count) => count > 0); left.requests--) {
    signal?.throwIfAborted();
    const size = Math.min(cursor.rangeSize, Math.abs(lastBlock - cursor.block) + 1);
    const range = await readRange(scan, cursor.block, size, left.datedBlocks).catch((cause) => {
      if (!isRpcRefusal(cause)) throw rpcFailure(cause, scan.access.network);
    });
    if (range === undefined) {
      // RPCs word "too many blocks" and "pruned" in many ways. Only the second applies to a single block.
      if (size === 1) return cursor.time === undefined ? "none" : "pruned";
      cursor.rangeSize = RANGE_SIZES.find((smaller) => smaller < size) ?? 1;
      cursor.wasRefused = true;
      continue;
    }
    const { events, end, time } = range;
    cursor.events = direction > 0 ? cursor.events.concat(events) : events.concat(cursor.events);
    cursor.block = end + direction;
    cursor.time = time;
    if (end === lastBlock || scan.isDone(cursor.events, time)) return "complete";
    left.events -= events.length;
    left.datedBlocks -= range.datedBlocks;
    const isSparse = events.length * RANGE_GROWTH < EVENTS_PER_PAGE && left.datedBlocks > 0;
    if (isSparse && !cursor.wasRefused) cursor.rangeSize *= RANGE_GROWTH;
  }
  return "partial";
}

/** Reads `size` blocks from `start` on, or fewer if their logs would need more than `maxDatedBlocks` calls for times. */
async function readRange<Value>(
  { access, filter, direction, since }: Scan<Value>,
  start: number,
  size: number,
  maxDatedBlocks: number,
): Promise<{ events: MarketEvent[]; end: number; time: number; datedBlocks: number }> {
  const far = start + direction * (size - 1);
  const logs = await getLogs(access, [filter], [Math.min(start, far), Math.max(start, far)]);
  const distanceOf = ({ blockNumber }: RpcLog): number => Math.abs(Number(blockNumber) - start);
  const undated = [...new Set(logs.filter((log) => !blockTimestampOf(log)).map(distanceOf))];
  const reach = undated.sort((one, other) => one - other)[maxDatedBlocks] ?? size;
  const end = start + direction * (reach - 1);
  const [dated, { timestamp }] = await Promise.all([
    withTimestamps(
      access,
      logs.filter((log) => distanceOf(log) < reach),
    ),
    access.client.getBlock({ blockNumber: BigInt(end) }),
  ]);
  const events = decodeEvents(sortAndDedupeLogs(dated.filter(({ time }) => time >= since)));
  return { events, end, time: Number(timestamp), datedBlocks: undated.length };
}
