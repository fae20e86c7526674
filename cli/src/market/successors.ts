/**
 * Transfers the ownership of a node, or the right to receive the market's fee, in two steps. The current holder names a
 * successor, and nothing changes until the successor accepts with its own key.
 */

import { type Address, zeroAddress } from "viem";
import { readAddress } from "../arguments.ts";
import type { CommandContext } from "../context.ts";
import type { Answer, Handler } from "../run.ts";

/** A role that can pass to another address: the owner of a node, or the recipient of the market's fee. */
interface Office {
  readonly of: Address | "fee";
  readonly words: string;
  readonly holder: string;
  /** The command that the successor runs to accept the role. */
  readonly command: string;
}

const FEE: Office = {
  of: "fee",
  words: "the fee",
  holder: "the fee's recipient",
  command: "dekuper market take-over",
};

function nodeOf(text: string): Office {
  const of = readAddress(text, "node");
  return { of, words: `the node ${of}`, holder: "the node's owner", command: `dekuper node take-over ${of}` };
}

/** `dekuper node successor NODE ADDRESS`: names the address that may take ownership of a node. */
export const nameNodeSuccessor: Handler = (context, [node = "", text = ""]) =>
  name(context, nodeOf(node), text);
/** `dekuper market successor ADDRESS`: names the address that may become the recipient of the market's fee. */
export const nameFeeSuccessor: Handler = (context, [text = ""]) => name(context, FEE, text);
/** `dekuper node take-over NODE`: accepts ownership of a node, as its named successor. */
export const takeOverNode: Handler = (context, [node = ""]) => takeOver(context, nodeOf(node));
/** `dekuper market take-over`: makes the named successor the recipient of the market's fee. */
export const takeOverFee: Handler = (context) => takeOver(context, FEE);

async function name(
  context: CommandContext,
  { of, words, holder, command }: Office,
  text: string,
): Promise<Answer> {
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

async function takeOver(context: CommandContext, { of, words }: Office): Promise<Answer> {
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
