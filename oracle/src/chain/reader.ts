/**
 * The daemon's view of the chain, through one or more RPCs. Each poll asks the RPCs for their latest block (their head),
 * and sets aside those that fail or have fallen behind. Reads go to the most advanced RPC and fall back to the others. The
 * chain's time is the earliest that any RPC reports, so that a single RPC cannot end leases early.
 */

import type { Lab } from "@dekuper/protocol";
import { DekuperError, rpcFaultOf, rpcTransport, rpcWordsOf } from "@dekuper/protocol";
import { createPublicClient, type Hex, type PublicClient } from "viem";
import { Backoff } from "../base/backoff.ts";
import type { Clock } from "../base/clock.ts";

/** The fields of a block that the daemon uses. */
export interface BlockRef {
  readonly number: number;
  readonly hash: Hex;
  /** The block's time, in Unix seconds. */
  readonly timestamp: number;
  /** The block's base fee in wei per gas, or 0 on chains without one. */
  readonly baseFee: bigint;
}

export interface Rpc {
  readonly url: string;
  readonly client: PublicClient;
}

/** An RPC that responded to the last poll, and its latest block. */
export interface RespondingRpc {
  readonly rpc: Rpc;
  readonly head: BlockRef;
}

export interface ChainReaderOptions {
  readonly rpcUrls: readonly string[];
  readonly lab?: Lab | undefined;
  readonly clock: Pick<Clock, "now">;
  /** Timeout for one request, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number;
}

/** An RPC is ignored once its latest block has stayed the same for this long while other RPCs advanced. */
const MAX_RPC_LAG_MS = 120_000;
/** How long to wait for a busy RPC when there is no other to fall back to. */
const BUSY_RPC_WAIT_MS = 3_000;

/** Reads the chain through one or more RPCs, and tracks the chain's time. */
export class ChainReader {
  readonly rpcs: readonly Rpc[];
  private readonly clock: Pick<Clock, "now">;
  private current: readonly RespondingRpc[] = [];
  /** Backoff for RPCs that failed, so that they do not slow down every poll. */
  private readonly resting = new Backoff(2_000, 30_000);
  /** Each RPC's latest block hash, and the time at which it fell behind the others. */
  private readonly seen = new Map<
    string,
    { readonly hash: Hex; readonly behindSince?: number | undefined }
  >();
  private lowest: { readonly head: BlockRef; readonly seenAt: number } | undefined;

  constructor({ rpcUrls, lab, clock, timeoutMs = 5_000 }: ChainReaderOptions) {
    this.clock = clock;
    // Falling back to the next RPC is better than waiting, and the daemon's polling loop retries anyway.
    const patienceMs = rpcUrls.length > 1 ? 0 : BUSY_RPC_WAIT_MS;
    this.rpcs = rpcUrls.map((url) => ({
      url,
      client: createPublicClient({
        transport: rpcTransport([url], { timeoutMs, patienceMs, tries: 1, lab }),
      }),
    }));
  }

  /** The RPCs that responded to the last poll, sorted by latest block, highest first. */
  get answers(): readonly RespondingRpc[] {
    return this.current;
  }

  /** The RPCs to query, in order of preference: those that responded to the last poll, or all of them if none did. */
  get preferred(): readonly Rpc[] {
    return this.current.length > 0 ? this.current.map(({ rpc }) => rpc) : this.rpcs;
  }

  /** The newest block that every responding RPC has. */
  get head(): BlockRef | undefined {
    return this.lowest?.head;
  }

  /** The chain's time, in Unix seconds. Between blocks, and while no RPC answers, it advances with this machine's clock. */
  now(): number {
    const now = this.clock.now();
    if (this.lowest === undefined) return Math.floor(now / 1000);
    const { head, seenAt } = this.lowest;
    return head.timestamp + Math.floor((now - seenAt) / 1000);
  }

  /** Polls the RPCs for their latest blocks, and returns whether any responded. Never throws on an RPC error. */
  async look(): Promise<boolean> {
    const awake = this.rpcs.filter(({ url }) => !this.resting.waitingUntil(url, this.clock.now()));
    const rpcs = awake.length > 0 ? awake : this.rpcs;
    const asked = await Promise.allSettled(
      rpcs.map(async (rpc): Promise<RespondingRpc> => ({ rpc, head: await latestBlock(rpc.client) })),
    );
    for (const [index, { url }] of rpcs.entries())
      if (asked[index]?.status === "fulfilled") this.resting.succeeded(url);
      else this.resting.failed(url, this.clock.now());
    const answers = asked.filter((result) => result.status === "fulfilled").map(({ value }) => value);
    this.current = this.upToDate(answers).toSorted((a, b) => b.head.number - a.head.number);
    const lowest = this.current.at(-1)?.head;
    if (lowest === undefined) return false;
    // Take the earliest timestamp (normally the lowest block's), so that a lying RPC cannot end leases early.
    const head = { ...lowest, timestamp: Math.min(...this.current.map(({ head }) => head.timestamp)) };
    if (head.hash !== this.lowest?.head.hash || head.timestamp !== this.lowest.head.timestamp)
      this.lowest = { head, seenAt: this.seenAt(head) };
    return true;
  }

  /**
   * Runs a read on the preferred RPC, and falls back to the others on failure. A contract revert is rethrown without a
   * fallback. Throws `RPC_UNAVAILABLE` if no RPC responds.
   */
  async read<T>(work: (client: PublicClient) => Promise<T>): Promise<T> {
    const order = this.preferred;
    let cause: unknown;
    for (const { client } of order) {
      try {
        return await work(client);
      } catch (error) {
        if (rpcFaultOf(error) === "reverted") throw error;
        cause = error;
      }
    }
    throw rpcUnavailableError(order.length, cause);
  }

  /** Filters out RPCs that have fallen behind. A single stale RPC would otherwise hide every new order. */
  private upToDate(answers: readonly RespondingRpc[]): readonly RespondingRpc[] {
    const now = this.clock.now();
    const isNew = ({ rpc, head }: RespondingRpc) => this.seen.get(rpc.url)?.hash !== head.hash;
    const moved = answers.filter(isNew).map(({ head }) => head.hash);
    for (const { rpc, head } of moved.length > 0 ? answers : []) {
      const behindSince = moved.includes(head.hash)
        ? undefined
        : (this.seen.get(rpc.url)?.behindSince ?? now);
      this.seen.set(rpc.url, { hash: head.hash, behindSince });
    }
    return answers.filter(({ rpc }) => now - (this.seen.get(rpc.url)?.behindSince ?? now) < MAX_RPC_LAG_MS);
  }

  /**
   * Returns the local time at which a new block counts as seen. The first block may have been mined before this process
   * started, so its own timestamp is used.
   */
  private seenAt({ timestamp }: BlockRef): number {
    const now = this.clock.now();
    return this.lowest === undefined ? Math.min(now, timestamp * 1000) : now;
  }
}

/** Creates the error for a request that failed on every RPC, quoting one RPC's message. */
export function rpcUnavailableError(rpcs: number, cause: unknown): DekuperError {
  return new DekuperError("RPC_UNAVAILABLE", `None of ${rpcs} RPCs answers: ${rpcWordsOf(cause)}.`, {
    cause,
  });
}

async function latestBlock(client: PublicClient): Promise<BlockRef> {
  const { number, hash, timestamp, baseFeePerGas } = await client.getBlock({ blockTag: "latest" });
  return { number: Number(number), hash, timestamp: Number(timestamp), baseFee: baseFeePerGas ?? 0n };
}
