import type { Clock } from "../base/clock.ts";
import type { Market } from "./market.ts";

/** How long an answer is shared after it has arrived, in milliseconds. */
export const SHARED_MS = 3_000;
const READS = ["runs", "head", "funds", "nodes", "allNodes", "node"] as const;

type Read = (...addresses: string[]) => Promise<unknown>;

/**
 * Returns a market for one decision, whose parts need the same things: equal reads of runs, money, nodes and the head share one
 * answer for a moment. So the caller can begin them all at once. It does not see what was sent meanwhile.
 */
export function withSharedReads(market: Market, clock: Pick<Clock, "now">): Market {
  const shared = (read: Read): Read => {
    const answers = new Map<string, { readonly value: Promise<unknown>; until: number }>();
    return (...args) => {
      const known = answers.get(args.join());
      if (known !== undefined && clock.now() < known.until) return known.value;
      const answer = { value: read.apply(market, args), until: Number.POSITIVE_INFINITY };
      answers.set(args.join(), answer);
      // A failure is shared too, or each part would wait anew for an RPC that is away.
      const arrived = () => {
        answer.until = clock.now() + SHARED_MS;
      };
      answer.value.then(arrived, arrived);
      return answer.value;
    };
  };
  const reads = READS.filter((name) => name in market).map((name) => [name, shared(market[name] as Read)]);
  return { ...market, ...Object.fromEntries(reads) };
}
