import type { Clock } from "../base/clock.ts";
import type { Market } from "./market.ts";

/** How long a response is reused after it arrives, in milliseconds. */
export const SHARED_READ_TTL_MS = 3_000;
const SHARED_METHODS = ["runs", "head", "funds", "nodes", "allNodes", "node"] as const;

type ReadMethod = (...addresses: string[]) => Promise<unknown>;

/**
 * Wraps a market so that identical reads of runs, funds, nodes and the head briefly share one response. This lets a caller
 * prefetch, in parallel, everything that the steps of one decision will read. Shared responses do not reflect transactions
 * sent in the meantime.
 */
export function withSharedReads(market: Market, clock: Pick<Clock, "now">): Market {
  const shared = (read: ReadMethod): ReadMethod => {
    const answers = new Map<string, { readonly value: Promise<unknown>; until: number }>();
    return (...args) => {
      const known = answers.get(args.join());
      if (known !== undefined && clock.now() < known.until) return known.value;
      const answer = { value: read.apply(market, args), until: Number.POSITIVE_INFINITY };
      answers.set(args.join(), answer);
      // Failures are shared too. Otherwise every caller would wait again for an RPC that is down.
      const arrived = () => {
        answer.until = clock.now() + SHARED_READ_TTL_MS;
      };
      answer.value.then(arrived, arrived);
      return answer.value;
    };
  };
  const reads = SHARED_METHODS.filter((name) => name in market).map((name) => [
    name,
    shared(market[name] as ReadMethod),
  ]);
  return { ...market, ...Object.fromEntries(reads) };
}
