import type { MarketNode } from "@dekuper/client/internal/market";
import {
  DEFAULT_ENDORSEMENT_SECONDS,
  type Endorsement,
  requireEndorsementTerms,
} from "@dekuper/client/internal/trust";
import { DekuperError, isDekuperError, parseSeconds } from "@dekuper/protocol";
import { isAddressEqual } from "viem";
import { parseFlagValue, readAddress } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { providerLookupOf, resolveProvider } from "../../context/provider-lookup.ts";
import { formatSeconds, formatTime } from "../../output/format.ts";
import { entriesAbout } from "./lookup.ts";

interface AddOptions {
  readonly for?: string;
  readonly note?: string;
  readonly owner?: string;
  readonly member?: boolean;
}

/** `dekuper endorsement add ADDRESS`: endorses a node or an account, or renews that. */
export const add: Handler<AddOptions> = async (context, [text = ""], options) => {
  const { for: duration, member: isMember = false } = options;
  const seconds =
    duration === undefined
      ? DEFAULT_ENDORSEMENT_SECONDS
      : parseFlagValue("--for", () => parseSeconds(duration));
  requireEndorsementTerms({ seconds, note: options.note });
  const named = options.owner === undefined ? undefined : readAddress(options.owner, "--owner");
  if (isMember && named) throw new DekuperError("USAGE", "--member and --owner exclude each other.");
  const { market, key } = await context.session();
  const endorser = key.account.address;
  const subject = isMember
    ? readAddress(text, "account")
    : await resolveProvider(await providerLookupOf(context), text, "node");
  const [before] = await entriesAbout(market, subject, [endorser]);
  const node = isMember ? undefined : await market.node(subject).catch(explainUnknownNode);
  if (node === undefined) requireNoNodeEndorsement(before);
  else if (named === undefined) requireSameOwner(node, before);
  const owner = named ?? node?.owner;
  const wasRevoked = before?.status === "revoked";
  const terms = { seconds, note: options.note ?? (wasRevoked ? undefined : before?.note) };

  if (wasRevoked) context.out.warn(`You revoked this endorsement at ${formatTime(before.changedAt)}.`);
  const what = owner ? `the node ${subject}, owned by ${owner},` : `the account ${subject}`;
  await context.confirm(`Publicly vouch for ${what} for ${formatSeconds(seconds)}?`);
  context.progress.step("endorsing");
  const sent = await (owner
    ? market.endorsements.endorseNode(subject, { ...terms, owner })
    : market.endorsements.endorseAccount(subject, terms));
  const isSuggested = market.network.endorsers?.some(({ address }) => isAddressEqual(address, endorser));
  return {
    json: { ...sent, endorser, subject, kind: owner ? "node" : "account", owner: owner ?? null },
    print: (out) => {
      out.paragraph(`Endorsed ${subject} until ${formatTime(sent.expiresAt)}.`);
      if (isSuggested || isMember) return;
      out.paragraph("This key is not among the market's endorsers. Users choose it with:");
      out.line(`  dekuper trust add --endorser ${endorser}`);
    },
  };
};

/** A script that renews endorsements must vouch neither for a node's buyer, nor for a member who has registered a node. */
function requireSameOwner({ address, owner }: MarketNode, before: Endorsement | undefined): void {
  if (before === undefined || (before.owner && isAddressEqual(before.owner, owner))) return;
  const isAccount = before.kind === "account";
  const what = isAccount ? "as an account, and not as a node" : `while ${before.owner} owned it`;
  throw new DekuperError("WRONG_STATE", `You endorsed ${address} ${what}.`, {
    details: { node: address, owner },
    hint: `${isAccount ? "--member renews that. " : ""}To vouch for the node and its present owner, add --owner ${owner}.`,
  });
}

/** An endorser has one entry for each address, so this would end the node's without telling its users why. */
function requireNoNodeEndorsement(before: Endorsement | undefined): void {
  if (before?.kind !== "node" || before.status !== "active") return;
  throw new DekuperError(
    "WRONG_STATE",
    `You endorse ${before.subject} as a node, and --member would end that.`,
    {
      hint: "Leave out --member to renew it, or revoke it first.",
    },
  );
}

function explainUnknownNode(error: unknown): never {
  if (!isDekuperError(error, "NOT_FOUND")) throw error;
  throw new DekuperError("NOT_FOUND", error.message, {
    details: error.details,
    hint: "A node registers once its daemon runs and has gas. To endorse an account, add --member.",
  });
}
