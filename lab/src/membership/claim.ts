/** Decides whether a key may redeem an invitation, and records that it has. */

import type { Address } from "viem";
import { type JoinRefusal, type JoinRequest, NAME_PATTERN } from "../../../cli/src/plugin-api.ts";
import { hashOfSecret, openInvitationsFor, stateOf } from "./invitations.ts";
import { markRenewed } from "./renewals.ts";
import { type Entry, findEntry, type Roster, type StoredInvitation } from "./roster.ts";
import { type Endorsed, isAdmitted } from "./status.ts";

export class Refused extends Error {
  readonly refusal: JoinRefusal;
  /** For `key-in-use`: who has the key. */
  readonly holder: string | undefined;

  constructor(refusal: JoinRefusal, holder?: string) {
    super(refusal);
    this.refusal = refusal;
    this.holder = holder;
  }
}

/** Returns the request's invitation if it is open, or if the same key has used it. */
export function requireInvitation(roster: Roster, request: JoinRequest, now: number): StoredInvitation {
  const hash = hashOfSecret(request.secret);
  const invitation = roster.invitations.find((one) => one.hash === hash);
  if (invitation === undefined) throw new Refused("unknown");
  if (invitation.kind !== request.kind) throw new Refused("wrong-kind");
  const state = stateOf(invitation, now);
  if (state === "open" || (state === "used" && invitation.usedBy === request.address)) return invitation;
  throw new Refused(state);
}

/** Binds the invitation to the key, and notes what the founder owes it. Repeating that changes nothing. */
export function claim(
  roster: Roster,
  request: JoinRequest & { readonly address: Address },
  endorsed: Endorsed,
  now: number,
): Entry {
  const { kind, address, owner } = request;
  const invitation = requireInvitation(roster, request, now);
  const known = findEntry(roster, address);
  if (known !== undefined && invitation.usedBy === address) {
    if (known.owner !== owner) throw new Refused("other-owner");
    return known;
  }
  const ownName = known && findEntry(roster, known.name) === known ? known.name : undefined;
  const name = invitation.name ?? ownName ?? unusedName(roster, request.name ?? kind, now);
  const holder = findEntry(roster, name);
  if (known !== undefined && holder !== known) {
    const isInvitedMember = kind === "member" && roster.invitations.some(({ usedBy }) => usedBy === address);
    if (isInvitedMember && isAdmitted(known, endorsed)) throw new Refused("key-in-use", known.name);
  }
  if (known !== undefined && known.kind !== kind) throw new Refused("key-in-use", known.name);
  // The monthly credits belong to the name, so a new key neither loses them nor gets this month's again.
  const { monthly, renewed } = holder ?? {};
  if (holder !== undefined && holder !== known) holder.pending = "revoke";
  const owed = String(BigInt(known?.owed ?? 0) + BigInt(invitation.credits));
  const entry: Entry = { refills: [], ...known, name, kind, address, owner, owed, pending: "endorse" };
  Object.assign(entry, monthly && { monthly }, renewed && { renewed });
  if (invitation.isMonthly) {
    entry.monthly = invitation.credits;
    markRenewed(entry, now);
  }
  roster.entries = [...roster.entries.filter((one) => one !== known), entry];
  invitation.usedBy = address;
  return entry;
}

/** Derives a name from a host name. It never takes one that is in use or promised, which would replace that key. */
function unusedName(roster: Roster, wanted: string, now: number): string {
  const short = (wanted.split(".")[0] ?? "").slice(0, 28);
  const base = NAME_PATTERN.test(short) ? short : "node";
  for (let count = 1; ; count++) {
    const name = count === 1 ? base : `${base}-${count}`;
    if (findEntry(roster, name) === undefined && openInvitationsFor(roster, name, now).length === 0)
      return name;
  }
}
