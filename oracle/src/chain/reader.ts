import { DekuperError, rpcFaultOf, rpcTransport, rpcWordsOf } from "@dekuper/protocol";
import { createPublicClient, type Hex, type PublicClient } from "viem";
import { Backoff } from "./backoff.ts";
import type { Clock } from "./clock.ts";

/** A block, as far as the daemon needs it. */
export interface BlockRef {
  readonly number: number;
  readonly hash: Hex;
  /** Unix seconds. */
  readonly timestamp: number;
  /** Wei per gas; 0 if the chain has none. */
  readonly baseFee: bigint;
}

/** One RPC. */
export interface Rpc {
  readonly url: string;
  readonly client: PublicClient;
}

/** An RPC that answered the last request, with its head. */
export interface Answer {
  readonly rpc: Rpc;
  readonly head: BlockRef;
}

export interface ChainReaderOptions {
  readonly rpcUrls: readonly string[];
  readonly clock: Pick<Clock, "now">;
  /** Time limit for one request, in milliseconds [5000]. */
  readonly timeoutMs?: number;
}

/** Ignore an RPC if its head has not moved for this long while others have moved on, in milliseconds. */
const BEHIND_MS = 120_000;
/** How long to wait for the only RPC while it is busy, in milliseconds. */
const PATIENCE_MS = 3_000;

/** Reads the chain through one or several RPCs, and keeps the chain's time. */
export class ChainReader {
  readonly rpcs: readonly Rpc[];
  private readonly clock: Pick<Clock, "now">;
  private current: readonly Answer[] = [];
  /** Delays for failed RPCs, so that they do not slow down the others. */
  private readonly resting = new Backoff(2_000, 30_000);
  /** The newest head of each RPC, and the time since which others are ahead. */
  private readonly seen = new Map<
    string,
    { readonly hash: Hex; readonly behindSince?: number | undefined }
  >();
  private lowest: { readonly head: BlockRef; readonly seenAt: number } | undefined;

  constructor({ rpcUrls, clock, timeoutMs = 5_000 }: ChainReaderOptions) {
    this.clock = clock;
    // The next RPC is better than a wait. And the daemon's loop asks again anyway.
    const patienceMs = rpcUrls.length > 1 ? 0 : PATIENCE_MS;
    this.rpcs = rpcUrls.map((url) => ({
      url,
      client: createPublicClient({ transport: rpcTransport([url], { timeoutMs, patienceMs, tries: 1 }) }),
    }));
  }

  /** RPCs that answered the last `look`, the one with the highest head first. */
  get answers(): readonly Answer[] {
    return this.current;
  }

  /** Returns the RPCs to ask, the best first: those that answered last time, or else all. */
  get preferred(): readonly Rpc[] {
    return this.current.length > 0 ? this.current.map(({ rpc }) => rpc) : this.rpcs;
  }

  /** The newest block that all answering RPCs have: the lowest of their heads. */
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

  /** Asks all RPCs for their heads. Returns whether any answered. Errors of RPCs never make it throw. */
  async look(): Promise<boolean> {
    const awake = this.rpcs.filter(({ url }) => !this.resting.waitingUntil(url, this.clock.now()));
    const rpcs = awake.length > 0 ? awake : this.rpcs;
    const asked = await Promise.allSettled(
      rpcs.map(async (rpc): Promise<Answer> => ({ rpc, head: await latestBlock(rpc.client) })),
    );
    for (const [index, { url }] of rpcs.entries())
      if (asked[index]?.status === "fulfilled") this.resting.succeeded(url);
      else this.resting.failed(url, this.clock.now());
    const answers = asked.filter((result) => result.status === "fulfilled").map(({ value }) => value);
    this.current = this.upToDate(answers).toSorted((a, b) => b.head.number - a.head.number);
    const lowest = this.current.at(-1)?.head;
    if (lowest === undefined) return false;
    // Honest RPCs show the earliest time in the lowest head. One that lies must not end the leases early.
    const head = { ...lowest, timestamp: Math.min(...this.current.map(({ head }) => head.timestamp)) };
    if (head.hash !== this.lowest?.head.hash || head.timestamp !== this.lowest.head.timestamp)
      this.lowest = { head, seenAt: this.seenAt(head) };
    return true;
  }

  /**
   * Asks the best RPC, and then the others if it fails. A contract's revert counts as an answer. Throws
   * `RPC_UNAVAILABLE` if none answers.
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
    throw noAnswer(order.length, cause);
  }

  /** Removes RPCs that have fallen behind. Otherwise one of them would hide every new hire. */
  private upToDate(answers: readonly Answer[]): readonly Answer[] {
    const now = this.clock.now();
    const isNew = ({ rpc, head }: Answer) => this.seen.get(rpc.url)?.hash !== head.hash;
    const moved = answers.filter(isNew).map(({ head }) => head.hash);
    for (const { rpc, head } of moved.length > 0 ? answers : []) {
      const behindSince = moved.includes(head.hash)
        ? undefined
        : (this.seen.get(rpc.url)?.behindSince ?? now);
      this.seen.set(rpc.url, { hash: head.hash, behindSince });
    }
    return answers.filter(({ rpc }) => now - (this.seen.get(rpc.url)?.behindSince ?? now) < BEHIND_MS);
  }

  /**
   * Returns the time of the last change of the head. For a head that was mined before this process started,
   * that is its block time.
   */
  private seenAt({ timestamp }: BlockRef): number {
    const now = this.clock.now();
    return this.lowest === undefined ? Math.min(now, timestamp * 1000) : now;
  }
}

/** Makes the error for a call that no RPC has served, with the words of one of them. */
export function noAnswer(rpcs: number, cause: unknown): DekuperError {
  return new DekuperError("RPC_UNAVAILABLE", `None of ${rpcs} RPCs answers: ${rpcWordsOf(cause)}.`, {
    cause,
  });
}

async function latestBlock(client: PublicClient): Promise<BlockRef> {
  const { number, hash, timestamp, baseFeePerGas } = await client.getBlock({ blockTag: "latest" });
  return { number: Number(number), hash, timestamp: Number(timestamp), baseFee: baseFeePerGas ?? 0n };
}
