import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { type Allowance, writeKeyFile } from "@dekuper/client/internal/account";
import { ADVISED_ORDERS, DekuperError, shellQuote } from "@dekuper/protocol";
import { readAmount } from "../../base/arguments.ts";
import { refuseToOverwrite, writePrivateFile } from "../../base/private-files.ts";
import type { Handler } from "../../context/handler.ts";
import { formatAmount, formatCoin, formatMoney } from "../../output/format.ts";
import { printAlreadyPaid } from "../account/already-paid.ts";
import { allowanceJson } from "./list.ts";

/** `dekuper allowance give NAME [AMOUNT]`: creates an allowance or adds to its balance. */
export const give: Handler<{ export?: string }> = async (context, [name = "", text = ""], options) => {
  const { dekuper, market, token } = await context.session();
  const amount = text === "" ? 0n : readAmount(text, token);
  const namesakes = (await dekuper.allowances.list()).filter((one) => one.name === name);
  const before = namesakes.findLast(({ isClosed }) => !isClosed);
  if (before === undefined && text === "")
    throw new DekuperError("NOT_FOUND", `You have no open allowance called ${name}.`, {
      hint: "Give an amount to make one.",
    });
  const file = options.export === undefined ? null : resolve(options.export);
  const isWritten = file !== null && before !== undefined && fileContainsKey(file, before);
  if (file !== null && !isWritten) refuseToOverwrite(file, "Nothing was given. Choose another file.");
  context.progress.step(`giving ${amount === 0n ? "gas" : formatAmount(amount, token)} to ${name}`);
  const again = `dekuper allowance give ${name} --export ${name}.key`;
  const enough = await market.coinFor(ADVISED_ORDERS / 2);
  // Nothing is read after the gift, because a command that is killed then could not know that it has paid.
  const allowance = await dekuper.allowances.give(name, amount);
  try {
    if (file !== null && !isWritten) writePrivateFile(file, writeKeyFile(allowance.key));
  } catch (cause) {
    throw new DekuperError("PATH_INVALID", `${name} has its money, but ${file} cannot be written.`, {
      details: { path: file },
      hint: `\`${again}\` writes its key, and adds no money.`,
      cause,
    });
  }
  const { coin, wasAlreadyPaid } = allowance;
  return {
    json: { ...allowanceJson(allowance), amount, isNew: before === undefined, file, wasAlreadyPaid },
    print: (out) => {
      const gave = amount > 0n ? `Gave ${formatAmount(amount, token)} to ${name}. It` : name;
      out.paragraph(`${gave} has ${formatMoney(allowance.left, token)} left.`);
      out.paragraph(
        `It has ${formatCoin(coin, market.network)} for gas. What it does not use comes back when you close it.`,
      );
      printAlreadyPaid(out, "gift", allowance);
      if (before === undefined && namesakes.length > 0)
        out.paragraph("It has a new key. The closed one gets nothing.");
      if (coin < enough)
        out.paragraph(
          `Its share of your gas pays for only a few runs. Once your account has more, \`dekuper allowance give ${name}\` refills it.`,
        );
      if (options.export === undefined) return out.next(before ? "dekuper allowance list" : again);
      out.paragraph(`Anyone with ${options.export} can spend or withdraw that money. Its holder runs:`);
      out.line(`  DEKUPER_KEY=${shellQuote(options.export)} dekuper run train.py`);
    },
  };
};

function fileContainsKey(file: string, { key }: Allowance): boolean {
  try {
    return readFileSync(file, "utf8") === writeKeyFile(key);
  } catch {
    return false; // the file does not exist, or the path is a folder
  }
}
