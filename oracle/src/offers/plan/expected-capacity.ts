import type { Envelope } from "@dekuper/protocol";
import { type OfferContext, planOffer } from "./quote.ts";

/** The latest end of a running lease. */
export interface LeaseExpiry {
  /** Unix time. */
  readonly at: number;
  /** Returns what is free once this lease and all earlier ones have ended. */
  readonly free: () => OfferContext["free"];
}

/**
 * Returns the Unix time by which enough leases have reached their limits for a task to fit. `expiries` are in
 * chronological order. Returns undefined if the task also has to wait for the owner's work, whose end nobody knows.
 */
export function expectedCapacityAt(
  envelope: Envelope,
  { expiries = [], ...node }: OfferContext & { readonly expiries?: readonly LeaseExpiry[] },
): number | undefined {
  let [first, last] = [0, expiries.length];
  while (first < last) {
    const middle = Math.floor((first + last) / 2);
    if ("refused" in planOffer(envelope, { ...node, free: expiries[middle]?.free() ?? [] }))
      first = middle + 1;
    else last = middle;
  }
  return expiries[first]?.at;
}
