/** Creates and revokes invitations. None of this needs the chain or the server. */

import { hash, randomBytes } from "node:crypto";
import { certificateFingerprint, DekuperError } from "@dekuper/protocol";
import {
  encodeInvitation,
  type InvitationKind,
  NAME_PATTERN,
  SECRET_BYTES,
} from "../../../cli/src/plugin-api.ts";
import type { Lab } from "../founder/lab-folder.ts";
import { editRoster, findEntry, isSameName, type Roster, type StoredInvitation, unixNow } from "./roster.ts";

const DEFAULT_SECONDS = 7 * 86_400;

export interface InvitationTerms {
  readonly kind: InvitationKind;
  /** Without one, a node suggests its own. */
  readonly name?: string | undefined;
  readonly isMonthly?: boolean | undefined;
  readonly credits?: bigint | undefined;
  readonly seconds?: number | undefined;
  /** Allows a name that is in use. Its open invitation ends now, and its key once another one redeems this. */
  readonly replace?: boolean | undefined;
}

export const hashOfSecret = (secret: string): string => hash("sha256", secret);
export const idOf = (invitation: StoredInvitation): string => invitation.hash.slice(0, 8);

export function stateOf(invitation: StoredInvitation, now: number): "open" | "used" | "revoked" | "expired" {
  if (invitation.usedBy !== undefined) return "used";
  if (invitation.isRevoked) return "revoked";
  return now < invitation.expiresAt ? "open" : "expired";
}

export const openInvitationsFor = (roster: Roster, name: string, now: number): StoredInvitation[] =>
  roster.invitations.filter((one) => isSameName(one.name, name) && stateOf(one, now) === "open");

/** Returns the origin and the certificate that a lab's invitations pin. */
export function serverOf({ network }: Pick<Lab, "network">): { url: string; fingerprint: string } {
  if (network.lab === undefined) throw new DekuperError("INTERNAL", `${network.name} is not a lab.`);
  return { url: network.lab.url, fingerprint: certificateFingerprint(network.lab.certificate) };
}

/** The returned invitation is the only copy of its secret. */
export async function createInvitation(
  lab: Pick<Lab, "folder" | "network">,
  terms: InvitationTerms,
): Promise<{ readonly invitation: string; readonly id: string; readonly expiresAt: number }> {
  const { kind, name, credits = 0n, seconds = DEFAULT_SECONDS } = terms;
  const secret = randomBytes(SECRET_BYTES).toString("hex");
  const invitation = encodeInvitation({ kind, secret, ...serverOf(lab) });
  const expiresAt = unixNow() + seconds;
  const stored = { hash: hashOfSecret(secret), kind, name, credits: String(credits), expiresAt };
  await editRoster(lab.folder, (roster) => {
    if (name !== undefined) reserveName(roster, name, terms);
    roster.invitations.push({ ...stored, ...(terms.isMonthly && { isMonthly: true }) });
  });
  return { invitation, id: idOf(stored), expiresAt };
}

function reserveName(roster: Roster, name: string, { kind, replace }: InvitationTerms): void {
  const usage = (message: string, hint: string): DekuperError => new DekuperError("USAGE", message, { hint });
  if (!NAME_PATTERN.test(name))
    throw usage(
      `--name: ${JSON.stringify(name)} is not a valid name.`,
      "Use up to 32 letters, digits and `._@-`, such as ada.lovelace. It cannot begin with a symbol or 0x.",
    );
  const entry = findEntry(roster, name);
  const open = openInvitationsFor(roster, name, unixNow());
  const holder = entry ?? open[0];
  if (holder !== undefined && holder.kind !== kind)
    throw usage(`${holder.name} is the name of a ${holder.kind}.`, "Choose another name.");
  if (open.length > 0 && !replace)
    throw usage(
      `${name} already has an open invitation.`,
      "Add --replace to revoke it and create a new one.",
    );
  if (entry !== undefined && !replace)
    throw usage(
      `The lab already has a ${kind} called ${entry.name}.`,
      "Choose another name, or add --replace if the key is lost or has changed." +
        (kind === "member" ? ` \`dekuper market issue AMOUNT ${entry.name}\` adds credits.` : ""),
    );
  for (const invitation of open) invitation.isRevoked = true;
}

/** Revokes the invitation with this id, or the newest one for this name. */
export function revokeInvitation(folder: string, subject: string): Promise<StoredInvitation> {
  return editRoster(folder, (roster) => {
    const found = roster.invitations.findLast(
      (one) => idOf(one) === subject || isSameName(one.name, subject),
    );
    if (found === undefined)
      throw new DekuperError("NOT_FOUND", "No invitation has this id or name.", {
        hint: "`dekuper market invite --list` shows them.",
      });
    const user = found.usedBy && findEntry(roster, found.usedBy);
    if (user !== undefined)
      throw new DekuperError("WRONG_STATE", `${user.name} has already used this invitation.`, {
        hint: `\`dekuper market remove ${user.name}\` removes the ${user.kind}.`,
      });
    found.isRevoked = true;
    return found;
  });
}

/** For a restored lab, whose invitations may have been used since the backup. Returns how many it has revoked. */
export function revokeOpenInvitations(folder: string): Promise<number> {
  return editRoster(folder, ({ invitations }) => {
    const open = invitations.filter((one) => stateOf(one, unixNow()) === "open");
    for (const invitation of open) invitation.isRevoked = true;
    return open.length;
  });
}
