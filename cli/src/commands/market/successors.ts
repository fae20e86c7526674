/**
 * Transfers the ownership of a node, or the right to receive the market's fee, in two steps. The current holder names a
 * successor, and nothing changes until the successor accepts with its own key.
 */

import { type Address, zeroAddress } from "viem";
import { readAddress } from "../../base/arguments.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";

/** A role that can pass to another address: the owner of a node, or the recipient of the market's fee. */
interface TransferableRole {
  readonly of: Address | "fee";
  readonly words: string;
  readonly holder: string;
  /** The command that the successor runs to accept the role. */
  readonly command: string;
}

const FEE_RECIPIENT_ROLE: TransferableRole = {
  of: "fee",
  words: "the fee",
  holder: "the fee's recipient",
  command: "dekuper market take-over",
};

function nodeOwnerRole(text: string): TransferableRole {
  const of = readAddress(text, "node");
  return { of, words: `the node ${of}`, holder: "the node's owner", command: `dekuper node take-over ${of}` };
}

/** `dekuper node successor NODE ADDRESS`: names the address that may take ownership of a node. */
export const nameNodeSuccessor: Handler = (context, [node = "", text = ""]) =>
  nameSuccessor(context, nodeOwnerRole(node), text);
/** `dekuper market successor ADDRESS`: names the address that may become the recipient of the market's fee. */
export const nameFeeSuccessor: Handler = (context, [text = ""]) =>
  nameSuccessor(context, FEE_RECIPIENT_ROLE, text);
/** `dekuper node take-over NODE`: accepts ownership of a node, as its named successor. */
export const takeOverNode: Handler = (context, [node = ""]) => takeOverRole(context, nodeOwnerRole(node));
/** `dekuper market take-over`: makes the named successor the recipient of the market's fee. */
export const takeOverFee: Handler = (context) => takeOverRole(context, FEE_RECIPIENT_ROLE);

async function nameSuccessor(
  context: CommandContext,
  { of, words, holder, command }: TransferableRole,
  text: string,
): Promise<CommandResult> {
  const successor = text === "none" ? null : readAddress(text, "successor");
  const { market } = await context.ownersMarket(holder);
  if (successor !== null) await context.confirm(`Let ${successor} take over ${words} at any time?`);
  context.progress.step("naming the successor");
  const sent = await market.nameSuccessor(of, successor ?? zeroAddress);
  return {
    json: { ...sent, successor },
    print: (out) => {
      if (successor === null) return out.paragraph(`Nobody can take over ${words}.`);
      out.paragraph(`${successor} can take over ${words}. Until then nothing changes. With that key:`);
      out.line(`  ${command} --key FILE`);
    },
  };
}

async function takeOverRole(
  context: CommandContext,
  { of, words }: TransferableRole,
): Promise<CommandResult> {
  const { market, owner } = await context.ownersMarket("the successor");
  const { address } = owner.account;
  context.progress.step(`taking over ${words}`);
  const sent = await market.takeOver(of);
  return {
    json: { ...sent, owner: address },
    print: (out) => {
      out.paragraph(`${address} has ${words} now, and gets all further payments.`);
      if (of !== "fee") out.paragraph("Set `owner` in the node's configuration to this address.");
    },
  };
}
