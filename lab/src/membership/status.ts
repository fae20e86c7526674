/** Combines the roster with the founder's endorsements, which decide who is in the lab. */

import type { Market } from "@dekuper/client/internal/market";
import type { Endorsement } from "@dekuper/client/internal/trust";
import type { Address } from "viem";
import type { Lab } from "../founder/lab-folder.ts";
import { type Entry, editRoster, findEntry, type Roster, readRoster } from "./roster.ts";

export type Status = "joining" | "active" | "removing" | "removed" | "retired" | "changed-hands" | "expired";
export type Endorsed = ReadonlyMap<Address, Pick<Endorsement, "status">>;

export function statusOf({ address, pending }: Entry, endorsed: Endorsed): Status {
  if (pending !== undefined) return pending === "endorse" ? "joining" : "removing";
  const status = endorsed.get(address)?.status ?? "revoked";
  return status === "revoked" ? "removed" : status;
}

export const isAdmitted = (entry: Entry, endorsed: Endorsed): boolean =>
  ["joining", "active"].includes(statusOf(entry, endorsed));

/** Reads both. Those that the founder has endorsed without an invitation join the roster, named after their address. */
export async function readMembership(
  { folder, key }: Lab,
  market: Market,
): Promise<{ readonly roster: Roster; readonly endorsed: Endorsed }> {
  for (;;) {
    const before = pendingChanges(readRoster(folder));
    const { endorsements } = await market.endorsements.by(key.account.address, { count: Infinity });
    const strangers = (roster: Roster): Entry[] =>
      endorsements.filter(({ subject }) => findEntry(roster, subject) === undefined).map(entryOf);
    if (strangers(readRoster(folder)).length > 0)
      await editRoster(folder, (roster) => roster.entries.push(...strangers(roster)));
    const roster = readRoster(folder);
    // A change that was completed during the read would show in neither.
    if (pendingChanges(roster) === before)
      return { roster, endorsed: new Map(endorsements.map((one) => [one.subject, one])) };
  }
}

const pendingChanges = ({ entries }: Roster): string =>
  entries.flatMap(({ address, pending }) => (pending ? [address, pending] : [])).join();

function entryOf({ subject: address, owner }: Endorsement): Entry {
  const kind = owner === undefined ? "member" : "node";
  return {
    name: `${kind}-${address.slice(2, 10).toLowerCase()}`,
    kind,
    address,
    owner,
    owed: "0",
    refills: [],
  };
}
