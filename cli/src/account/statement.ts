import { lineWords, type Statement, statementCsv, type TokenInfo } from "@dekuper/client";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { type Days, readAddress, readDays } from "../arguments.ts";
import { formatAmount, formatTime, shortId } from "../output/format.ts";
import { printFields, printTable } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import type { Handler } from "../run.ts";
import { providerNames } from "./provider-names.ts";

interface Options extends Days {
  readonly csv?: boolean;
}

/** `dekuper account statement [ADDRESS]` */
export const statement: Handler<Options> = async (context, [text = ""], { csv = false, ...days }) => {
  const period = readDays(days);
  const own = text === "" ? await context.session() : undefined;
  const market = own?.market ?? (await context.readMarket());
  const address = own?.key.account.address ?? readAddress(text, "address");
  const [found, token] = await Promise.all([
    market.statement(address, period, context.scan).catch(withHint),
    market.token(),
  ]);
  const names = await providerNames(market, csv || context.out.json ? [] : found.lines);
  return {
    json: { ...found, token },
    print: (out) => {
      if (csv) out.streams.stdout.write(statementCsv(found, token));
      else print(out, found, token, names);
    },
  };
};

function print(
  out: Terminal,
  { account, opening, closing, lines, totals }: Statement,
  token: TokenInfo,
  names: ReadonlyMap<Address, string>,
): void {
  const amount = (value: bigint) => formatAmount(value, token);
  printFields(out, [
    ["account", out.bold(account)],
    ["before", amount(opening)],
  ]);
  out.line();
  if (lines.length === 0) {
    out.line("There were no payments.");
    return;
  }
  printTable(
    out,
    [{ title: "TIME" }, { title: "CHANGE", right: true }, { title: "WHAT", wraps: true }],
    lines.map((line) => [
      formatTime(line.time),
      `${line.change > 0n ? "+" : ""}${amount(line.change)}`,
      `${lineWords(line, token, { names })}${"taskId" in line ? ` (run ${shortId(line.taskId)})` : ""}`,
    ]),
  );
  out.line();
  const kinds = Object.entries(totals).filter(([, total]) => total !== 0n);
  printFields(out, [
    ...kinds.map(([kind, total]) => [kind, amount(total < 0n ? -total : total)] as const),
    ["balance", out.bold(amount(closing))],
  ]);
  out.next("dekuper account statement --csv");
}

function withHint(cause: unknown): never {
  if (!isDekuperError(cause, "RPC_UNAVAILABLE")) throw cause;
  const hint =
    "What was read is kept. If the RPC has pruned old logs, give a later --from, or another RPC in DEKUPER_RPC_URL.";
  throw new DekuperError(cause.code, cause.message, { details: cause.details, hint, cause });
}
