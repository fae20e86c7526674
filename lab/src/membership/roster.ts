/**
 * What the chain does not know about a lab's members and nodes: their names, their invitations, and what the founder still
 * owes them. Commands and the server write their intent here first, and `reconcile.ts` then makes the chain match it.
 * Times are Unix times, and credits are base units in decimal.
 */

import { join } from "node:path";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { readRecord, withFileLock, writeRecord } from "@dekuper/client/node/internal/storage";
import { DekuperError } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { InvitationKind } from "../../../cli/src/plugin-api.ts";

export interface StoredInvitation {
  /** The SHA-256 of the secret. */
  readonly hash: string;
  readonly kind: InvitationKind;
  readonly name?: string | undefined;
  readonly credits: string;
  /** True if the member gets these credits again each month. */
  readonly isMonthly?: boolean | undefined;
  readonly expiresAt: number;
  isRevoked?: boolean;
  usedBy?: Address;
}

/** Gas that the founder has sent. It is counted in orders at that day's fees, so that a cap means the same on every chain. */
export interface Refill {
  readonly at: number;
  readonly orders: number;
}

/** One key that has joined. A name belongs to its last entry; earlier ones are keys that were replaced. */
export interface Entry {
  readonly name: string;
  readonly kind: InvitationKind;
  readonly address: Address;
  readonly owner?: Address | undefined;
  /** The change that has yet to reach the chain. Without one, the chain says whether the key is admitted. */
  pending?: "endorse" | "revoke" | undefined;
  /** True from a completed removal until the next endorsement. A restore needs it, because it rewinds the chain. */
  wasRemoved?: boolean;
  /** Credits from invitations and renewals that have yet to be deposited. */
  owed: string;
  /** The credits that the member gets each month. */
  monthly?: string | undefined;
  /** The latest months for which those were added to `owed`, such as `2026-01`. */
  renewed?: string[] | undefined;
  refills: Refill[];
}

/** A transfer that has been signed, and whose outcome is not yet recorded. */
export interface Payment {
  /** The entry that it counts against. */
  readonly entry: Address;
  readonly credits: string;
  readonly orders: number;
  /** Every signed version of the transaction. */
  readonly hashes: readonly Hex[];
}

export interface Roster {
  invitations: StoredInvitation[];
  entries: Entry[];
  payment?: Payment | undefined;
}

const ROSTER_FORMAT: RecordFormat<Roster> = {
  name: "lab's roster",
  version: 1,
  fields: { invitations: "array", entries: "array", payment: "object?" },
};

export const rosterFile = (folder: string): string => join(folder, "membership", "roster.json");
export const locksFolder = (folder: string): string => join(folder, "locks");
export const unixNow = (): number => Math.floor(Date.now() / 1000);

export function readRoster(folder: string): Roster {
  return readRecord(ROSTER_FORMAT, rosterFile(folder)) ?? { invitations: [], entries: [] };
}

/** Changes the roster under a lock that all processes share. Nothing is written if `edit` throws. */
export function editRoster<Result>(folder: string, edit: (roster: Roster) => Result): Promise<Result> {
  return withFileLock(locksFolder(folder), "roster", undefined, () => {
    const roster = readRoster(folder);
    const result = edit(roster);
    writeRecord(ROSTER_FORMAT, rosterFile(folder), roster);
    return result;
  });
}

/** Removes from a restored lab whoever the lab that it replaces had removed since the backup. Returns their names. */
export function carryOverRemovals(replacedFolder: string, restoredFolder: string): Promise<string[]> {
  const isRemoved = (entry?: Entry): boolean => entry?.pending === "revoke" || entry?.wasRemoved === true;
  const newer = readRoster(replacedFolder);
  return editRoster(restoredFolder, ({ entries }) => {
    const revived = entries.filter(
      (entry) => !isRemoved(entry) && isRemoved(findEntry(newer, entry.address)),
    );
    for (const entry of revived) entry.pending = "revoke";
    return revived.map(({ name }) => name);
  });
}

export const isSameName = (one: string | undefined, other: string): boolean =>
  one?.normalize().toLowerCase() === other.normalize().toLowerCase();

/** Looks up a name or an address. */
export function findEntry({ entries }: Roster, subject: string): Entry | undefined {
  return entries.findLast(({ name, address }) => isSameName(name, subject) || isSameName(address, subject));
}

/** Like `findEntry`, but throws `NOT_FOUND`. */
export function requireEntry(roster: Roster, subject: string): Entry {
  const entry = findEntry(roster, subject);
  if (entry !== undefined) return entry;
  if (roster.invitations.some(({ name }) => isSameName(name, subject)))
    throw new DekuperError("NOT_FOUND", `${subject} was invited, but has not joined.`, {
      hint: "`dekuper market invite --list` shows the invitations.",
    });
  throw new DekuperError("NOT_FOUND", `The lab has no member or node called ${JSON.stringify(subject)}.`, {
    hint: "`dekuper market members` lists them.",
  });
}
