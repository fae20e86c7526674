import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { isAddress } from "viem";
import type { Handler } from "../../../../cli/src/plugin-api.ts";
import { findLab } from "../../founder/lab-folder.ts";
import { openInvitationsFor } from "../invitations.ts";
import { reconcile } from "../reconcile.ts";
import { editRoster, findEntry, isSameName, readRoster, requireEntry, unixNow } from "../roster.ts";
import { readMembership } from "../status.ts";
import { Treasury } from "../treasury.ts";

const CONSEQUENCES = {
  member:
    "They and their allowances get no new runs, extensions or gas. Their credits stay, their current runs continue, and they can still fetch results.",
  node: "It gets no new runs, extensions or gas. Its owner keeps what it has earned, and members can fetch their results until it runs `dekuper node leave`.",
};

/** `dekuper market remove NAME`: ends a member's or node's endorsement, refills and open invitations. */
export const remove: Handler = async (context, [subject = ""]) => {
  const lab = await findLab(context);
  const treasury = new Treasury(lab);
  const isByAddress = isAddress(subject, { strict: false });
  if (isByAddress && findEntry(readRoster(lab.folder), subject) === undefined)
    await readMembership(lab, treasury.market);
  const asked = requireEntry(readRoster(lab.folder), subject);
  await context.confirm(`Remove the ${asked.kind} ${asked.name} from ${lab.name}?`);
  const { name, kind, address } = await editRoster(lab.folder, (roster) => {
    const entry = requireEntry(roster, subject);
    entry.pending = "revoke";
    for (const invitation of openInvitationsFor(roster, entry.name, unixNow())) invitation.isRevoked = true;
    return entry;
  });
  context.progress.step(`removing ${name}`);
  for (const entry of readRoster(lab.folder).entries)
    if (entry.pending === "revoke" && isSameName(entry.name, name))
      await reconcile(treasury, entry.address, context.signal).catch(rethrowAsDeferred);
  return {
    json: { name, kind, address },
    print: (out) => out.paragraph(`Removed ${name}. ${CONSEQUENCES[kind]}`),
  };
};

function rethrowAsDeferred(cause: unknown): never {
  if (!isDekuperError(cause)) throw cause;
  const hint = `${cause.hint} The removal is recorded, and the lab's server completes it as soon as it can.`;
  throw new DekuperError(cause.code, cause.message, { details: cause.details, hint, cause });
}
