/**
 * Gives members their monthly credits, once in each calendar month (UTC). One write of the roster marks the month and adds the
 * credits to what the member is owed, and the treasury pays that exactly once.
 *
 * The roster lists the months, and not only the last. So a boot with a wrong clock costs one extra renewal at most, and blocks
 * none afterwards. A month in which the server never ran is skipped, since nobody could launch in it.
 */

import type { Address } from "viem";
import { type Entry, editRoster, requireEntry } from "./roster.ts";
import type { Treasury } from "./treasury.ts";

const REMEMBERED_MONTHS = 24;

export const monthOf = (unixTime: number): string => new Date(unixTime * 1000).toISOString().slice(0, 7);

export const isDue = ({ monthly, renewed = [], pending }: Entry, now: number): boolean =>
  monthly !== undefined && pending === undefined && !renewed.includes(monthOf(now));

export function markRenewed(entry: Entry, now: number): void {
  entry.renewed = [...new Set([...(entry.renewed ?? []), monthOf(now)])].slice(-REMEMBERED_MONTHS);
}

/** Returns the Unix time at which the next month begins. */
export function nextMonthOf(now: number): number {
  const today = new Date(now * 1000);
  return Date.UTC(today.getUTCFullYear(), today.getUTCMonth() + 1) / 1000;
}

/** Renews an admitted member's credits if that is due, and finishes a renewal that was interrupted. */
export async function renew(
  treasury: Treasury,
  member: Address,
  now: number,
  signal: AbortSignal,
): Promise<void> {
  const { folder } = treasury.lab;
  await treasury.exclusively(signal, async () => {
    const owed = await editRoster(folder, (roster) => {
      const entry = requireEntry(roster, member);
      if (isDue(entry, now)) {
        entry.owed = String(BigInt(entry.owed) + BigInt(entry.monthly ?? 0));
        markRenewed(entry, now);
      }
      // `reconcile` settles with a member who is joining or being removed.
      return entry.pending === undefined ? BigInt(entry.owed) : 0n;
    });
    if (owed > 0n) await treasury.payCredits(member, owed);
  });
}
