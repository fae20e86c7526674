import { createMarket } from "@dekuper/client";
import { DekuperError, parseAmount, parseSeconds, TOKEN_DECIMALS } from "@dekuper/protocol";
import {
  type CommandResult,
  formatAmount,
  formatTime,
  type Handler,
  parseFlagValue,
  printTable,
} from "../../../../cli/src/plugin-api.ts";
import { findLab, type Lab } from "../../founder/lab-folder.ts";
import { createInvitation, idOf, openInvitationsFor, revokeInvitation, stateOf } from "../invitations.ts";
import { findEntry, readRoster, requireEntry, unixNow } from "../roster.ts";
import { isAdmitted, readMembership } from "../status.ts";

interface InviteOptions {
  readonly name?: string;
  readonly credits?: string;
  readonly monthly?: boolean;
  readonly node?: boolean;
  readonly expires?: string;
  readonly replace?: boolean;
  readonly list?: boolean;
  readonly revoke?: string;
}

export const CREDITS = { symbol: "credits", decimals: TOKEN_DECIMALS };
export const MAX_CREDITS = 10n ** BigInt(12 + TOKEN_DECIMALS);
const MAX_SECONDS = 365 * 86_400;

/** `dekuper market invite`: creates, lists or revokes invitations to the lab that this machine has founded. */
export const invite: Handler<InviteOptions> = async (context, _, options) => {
  const { name, credits, monthly, node, expires, replace, list, revoke } = options;
  const modes = [name ?? credits ?? monthly ?? node ?? expires ?? replace, list, revoke];
  if (modes.filter((mode) => mode !== undefined).length > 1)
    throw new DekuperError("USAGE", "--list and --revoke cannot be combined with other options.");
  const lab = await findLab(context);
  if (list) return listInvitations(lab);
  if (revoke === undefined) return create(lab, options);
  const revoked = await revokeInvitation(lab.folder, revoke);
  return {
    json: { id: idOf(revoked), name: revoked.name ?? null },
    print: (out) =>
      out.paragraph(`Revoked the invitation ${idOf(revoked)} for ${revoked.name ?? "a workstation"}.`),
  };
};

async function create(lab: Lab, options: InviteOptions): Promise<CommandResult> {
  const { name, node, expires } = options;
  if (!node && name === undefined)
    throw new DekuperError("USAGE", "Give --name NAME to invite a member, or --node for a workstation.");
  if (node && options.credits !== undefined)
    throw new DekuperError("USAGE", "A workstation orders nothing, so --node takes no --credits.");
  const kind = node ? "node" : "member";
  const credits = parseFlagValue("--credits", () => parseAmount(options.credits ?? "0", CREDITS));
  if (credits > MAX_CREDITS) throw new DekuperError("USAGE", "--credits: give at most a trillion.");
  const { monthly: isMonthly = false } = options;
  if (isMonthly && credits === 0n) throw new DekuperError("USAGE", "--monthly needs --credits above zero.");
  const seconds =
    expires === undefined ? undefined : parseFlagValue("--expires", () => parseSeconds(expires));
  if (seconds !== undefined && !(seconds > 0 && seconds <= MAX_SECONDS))
    throw new DekuperError("USAGE", "--expires: an invitation lasts between one second and 365 days.");
  const holder = name === undefined ? undefined : findEntry(readRoster(lab.folder), name);
  const replace = options.replace || (holder !== undefined && (await hasLeft(lab, holder.name)));
  const created = await createInvitation(lab, { kind, name, credits, isMonthly, seconds, replace });
  return {
    json: { ...created, kind, name: name ?? null, credits, isMonthly },
    print: (out) => {
      const action = node
        ? "Run this on the workstation"
        : `Send this to ${name}, who gets ${formatAmount(credits, CREDITS)}${isMonthly ? " each month" : ""}`;
      out.paragraph(`${action}:`);
      out.line(`\n  ${node ? "sudo dekuper node" : "dekuper market"} join ${created.invitation}\n`);
      out.paragraph(`It works once, for whoever has it, until ${formatTime(created.expiresAt)}.`);
      if (holder !== undefined && options.replace)
        out.paragraph(
          `If a new key redeems it, the old key of ${name} is removed. Credits and results stay with the old key.`,
        );
    },
  };
}

/** A name that has been removed can be invited again without `--replace`. */
async function hasLeft(lab: Lab, name: string): Promise<boolean> {
  const { roster, endorsed } = await readMembership(lab, createMarket({ network: lab.ownNetwork }));
  const isInvited = openInvitationsFor(roster, name, unixNow()).length > 0;
  return !isInvited && !isAdmitted(requireEntry(roster, name), endorsed);
}

function listInvitations({ folder }: Lab): CommandResult {
  const roster = readRoster(folder);
  const invitations = roster.invitations.map((one) => ({
    id: idOf(one),
    kind: one.kind,
    name: one.name ?? (one.usedBy && findEntry(roster, one.usedBy)?.name) ?? null,
    credits: BigInt(one.credits),
    isMonthly: one.isMonthly === true,
    state: stateOf(one, unixNow()),
    expiresAt: one.expiresAt,
    usedBy: one.usedBy ?? null,
  }));
  return {
    json: invitations,
    print: (out) => {
      if (invitations.length === 0) return out.line("There are no invitations.");
      printTable(
        out,
        [
          { title: "ID" },
          { title: "NAME" },
          { title: "FOR", spare: 1 },
          { title: "STATE" },
          { title: "EXPIRES", spare: 2 },
        ],
        invitations.map(({ id, kind, name, credits, isMonthly, state, expiresAt }) => [
          id,
          name ?? "",
          kind === "node"
            ? "a workstation"
            : `${formatAmount(credits, CREDITS)}${isMonthly ? " a month" : ""}`,
          state,
          state === "open" ? formatTime(expiresAt) : "",
        ]),
      );
    },
  };
}
