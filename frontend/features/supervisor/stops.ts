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

const slotOf = (dekuper: Dekuper, { consumer, id }: Stop): string => prefixOf(dekuper, consumer) + id;

/** Notes a stop in localStorage, because a page that closes cancels its writes to IndexedDB. */
export function noteStop(dekuper: Dekuper, stop: Stop): void {
  const slot = slotOf(dekuper, stop);
  keepText(slot, stop.now || readText(slot) === "now" ? "now" : "after saving");
}

/** Sends a noted stop, and returns when provider or chain has confirmed it, to this tab or to another. */
export async function sendStop(dekuper: Dekuper, stop: Stop, options: RunOptions): Promise<void> {
  const slot = slotOf(dekuper, stop);
  const noted = readText(slot);
  if (noted === undefined) return;
  await (await dekuper.attach(stop.id, { ...options, by: "app" })).stop({ now: noted === "now" });
  // Meanwhile the user may have asked to end the pay at once.
  if (readText(slot) === noted) keepText(slot, undefined);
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
