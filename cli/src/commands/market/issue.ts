import { DekuperError, shellQuote } from "@dekuper/protocol";
import { readAddress } from "../../base/arguments.ts";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { labHandlerLoader } from "../plugins.ts";
import { giveCredits, type IssueOptions } from "./give-credits.ts";

const NUMBER = /^[\d.,]+$/;

/** `dekuper market issue AMOUNT NAME|ADDRESS`: issues credits straight into an account's balance. Requires the founder's key. */
export const issue: Handler<IssueOptions> = async (context, args, options) => {
  const [amount = "", subject = ""] = args;
  if (NUMBER.test(subject) && /^([a-z]|0x)/i.test(amount))
    throw new DekuperError("USAGE", "The amount comes first.", {
      hint: `Run \`dekuper market issue ${subject} ${shellQuote(amount)}\`.`,
    });
  if (options.monthly && /[^0.,]/.test(options.coin))
    throw new DekuperError("USAGE", "--monthly takes no --coin, because a lab refills gas by itself.");
  if (options.monthly || (await usesLabKey(context, subject)))
    return (await labHandlerLoader("market issue")())(context, args, options as never);
  const to = readAddress(subject, "address");
  const { market, owner } = await context.ownersMarket("the market's founder");
  return giveCredits(context, { market, founder: owner.account.address, to, amount, coin: options.coin });
};

/** Only a lab has names, and keeps its founder's key. */
async function usesLabKey(context: CommandContext, subject: string): Promise<boolean> {
  const found = await context.findNetwork().catch(() => undefined);
  const [isLab, isName] = [found?.network.lab !== undefined, !/^0x/i.test(subject)];
  return context.options.key || context.env.DEKUPER_KEY ? isLab && isName : isLab || isName;
}
