import { type Address, zeroAddress } from "viem";
import { readAddress } from "../arguments.ts";
import type { CommandContext } from "../context.ts";
import type { Answer, Handler } from "../run.ts";

/** A node, or the market's fee. */
interface Office {
  readonly of: Address | "fee";
  readonly words: string;
  readonly holder: string;
  /** The command with which a successor takes it. */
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

/** `dekuper node successor NODE ADDRESS` */
export const nameNodeSuccessor: Handler = (context, [node = "", text = ""]) =>
  name(context, nodeOf(node), text);
/** `dekuper market successor ADDRESS` */
export const nameFeeSuccessor: Handler = (context, [text = ""]) => name(context, FEE, text);
/** `dekuper node take-over NODE` */
export const takeOverNode: Handler = (context, [node = ""]) => takeOver(context, nodeOf(node));
/** `dekuper market take-over` */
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
