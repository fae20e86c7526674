/**
 * Makes a request to stop a run survive the closing of its tab. The request is written to localStorage before it is sent,
 * and removed only once it is confirmed, so any other tab can send it again.
 */

import type { Dekuper, RunOptions } from "@dekuper/client";
import { groupOf } from "@dekuper/client/internal/runs";
import { type Address, type Hex, isHex } from "viem";
import { readText, storageKeysStartingWith, storeText } from "../storage/kept-text.ts";

export interface PendingStop {
  readonly consumer: Address;
  /** The id of the run's record, or of its order if there is no record, or of a group. */
  readonly id: Hex | `group ${string}`;
  /** Ends the billing immediately, without waiting for the run to save its files. */
  readonly now: boolean;
}

const storagePrefixOf = ({ account }: Dekuper, consumer: Address): string =>
  `dekuper.stop.${account.access().market.network.deployment.taskRegistry}.${consumer}.`;

const storageKeyOf = (dekuper: Dekuper, { consumer, id }: PendingStop): string =>
  storagePrefixOf(dekuper, consumer) + id;

/** Saves a stop request in localStorage, because a closing page cancels its writes to IndexedDB. */
export function savePendingStop(dekuper: Dekuper, stop: PendingStop): void {
  const slot = storageKeyOf(dekuper, stop);
  storeText(slot, stop.now || readText(slot) === "now" ? "now" : "after saving");
}

/** Sends a saved stop request, and resolves once the provider or the chain has confirmed it to this or another tab. */
export async function sendStop(dekuper: Dekuper, stop: PendingStop, options: RunOptions): Promise<void> {
  const slot = storageKeyOf(dekuper, stop);
  const noted = readText(slot);
  if (noted === undefined) return;
  const [now, own] = [noted === "now", { ...options, by: "app" }];
  if (isHex(stop.id)) await (await dekuper.attach(stop.id, own)).stop({ now });
  else {
    const runs = (await dekuper.list()).filter(({ local }) => `group ${local?.trial?.sweepId}` === stop.id);
    const name = runs[0]?.sweep;
    if (name !== undefined) await dekuper.stopGroup(groupOf(name, runs), { ...own, now });
  }
  // Keep the request if the user has changed it to an immediate stop in the meantime.
  if (readText(slot) === noted) storeText(slot, undefined);
}

/** Returns the unconfirmed stop requests for all of the account's keys. */
export function listPendingStops(dekuper: Dekuper): PendingStop[] {
  return dekuper.account.signers.flatMap(({ key: { account } }) => {
    const prefix = storagePrefixOf(dekuper, account.address);
    return storageKeysStartingWith(prefix).map((slot) => ({
      consumer: account.address,
      id: slot.slice(prefix.length) as PendingStop["id"],
      now: readText(slot) === "now",
    }));
  });
}
