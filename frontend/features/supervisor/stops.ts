import type { Dekuper, RunOptions } from "@dekuper/client";
import type { Address, Hex } from "viem";
import { keepText, readText, slotsStartingWith } from "../storage/kept-text.ts";

export interface Stop {
  readonly consumer: Address;
  /** Of the run's record, or else of its order. */
  readonly id: Hex;
  /** Ends the pay at once. */
  readonly now: boolean;
}

const prefixOf = ({ account }: Dekuper, consumer: Address): string =>
  `dekuper.stop.${account.access().market.network.deployment.taskRegistry}.${consumer}.`;

/**
 * Stops a run, and returns when provider or chain has confirmed that. The wish is in localStorage until then, because a page that
 * closes cancels its writes to IndexedDB.
 */
export async function requestStop(dekuper: Dekuper, stop: Stop, options: RunOptions): Promise<void> {
  const slot = prefixOf(dekuper, stop.consumer) + stop.id;
  const now = stop.now || readText(slot) === "now";
  keepText(slot, now ? "now" : "after saving");
  await (await dekuper.attach(stop.id, { ...options, by: "app" })).stop({ now });
  keepText(slot, undefined);
}

/** Returns the stops of the account's keys that nobody has confirmed yet. */
export function openStops(dekuper: Dekuper): Stop[] {
  return dekuper.account.signers.flatMap(({ key: { account } }) => {
    const prefix = prefixOf(dekuper, account.address);
    return slotsStartingWith(prefix).map((slot) => ({
      consumer: account.address,
      id: slot.slice(prefix.length) as Hex,
      now: readText(slot) === "now",
    }));
  });
}
