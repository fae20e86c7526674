import { type CsvCell, formatAmount, formatSeconds, toCsv } from "@dekuper/protocol";
import { type Address, formatUnits } from "viem";
import type { TokenInfo } from "../chain/account.ts";
import type { PaymentLine } from "../chain/statement.ts";
import type { AccountStatement, AccountStatementLine } from "./own-transfers.ts";

export type Token = Pick<TokenInfo, "symbol" | "decimals">;

interface LineFormatOptions {
  /** Formats the amounts. By default they are not rounded. */
  readonly format?: typeof formatAmount;
  /** Provider names by node address. If omitted, payments do not mention the provider. */
  readonly names?: ReadonlyMap<Address, string>;
}

/** Describes one line, such as `Paid 0.5 USDC to Halle 4 for 15m at 2 USDC an hour`. */
export function describeStatementLine(
  line: AccountStatementLine,
  token: Token,
  wording: LineFormatOptions = {},
): string {
  const { format = formatAmount, names } = wording;
  const money = (amount: bigint) => format(amount, token);
  if ("party" in line) {
    const sum = money(line.change < 0n ? -line.change : line.change);
    if (line.kind === "given") return `Gave ${sum} to ${line.allowance}`;
    if (line.kind === "returned") return `${sum} came back from ${line.allowance}`;
    if (line.kind === "moved")
      return `Moved ${sum} ${line.change < 0n ? "to" : "from"} your key ${line.party}`;
    if ("isWithGiver" in line)
      return line.kind === "deposited"
        ? `Got ${sum} from the allowance's giver`
        : `${sum} went back to the allowance's giver`;
    if (line.forwardedTo !== undefined) return `Sent ${sum} to ${line.forwardedTo}`;
    return `${line.kind === "deposited" ? "Deposited" : "Withdrew"} ${sum}`;
  }
  const time = `${formatSeconds(line.seconds)} at ${money(line.ratePerHour)} an hour`;
  const to = names === undefined ? "" : ` to ${names.get(line.node) ?? line.node}`;
  if (line.kind === "spent") return `Paid ${money(line.amount)}${to} for ${time}`;
  if (line.kind === "fee") return `Received a fee of ${money(line.fee)} for ${time}`;
  const fee = line.fee > 0n ? `, less a fee of ${money(line.fee)}` : "";
  return `Earned ${money(line.amount)} for ${time}${fee}`;
}

export const formatIsoTime = (seconds: number): string =>
  new Date(seconds * 1000).toISOString().replace(".000Z", "Z");
export const formatDecimalAmount = (amount: bigint, { decimals }: Token): string =>
  formatUnits(amount, decimals);

/** Defines a column that is empty for every line except payments. */
const paymentColumn =
  (cell: (line: PaymentLine, token: Token) => CsvCell) =>
  (line: AccountStatementLine, token: Token): CsvCell =>
    "taskId" in line ? cell(line, token) : undefined;

const columns: Readonly<Record<string, (line: AccountStatementLine, token: Token) => CsvCell>> = {
  time: ({ time }) => formatIsoTime(time),
  kind: ({ kind }) => kind,
  change: ({ change }, token) => formatDecimalAmount(change, token),
  balance: ({ balance }, token) => formatDecimalAmount(balance, token),
  token: (_, { symbol }) => symbol,
  task: paymentColumn(({ taskId }) => taskId),
  lease: paymentColumn(({ index }) => index),
  consumer: paymentColumn(({ consumer }) => consumer),
  node: paymentColumn(({ node }) => node),
  owner: paymentColumn(({ payee }) => payee),
  from: paymentColumn(({ from }) => formatIsoTime(from)),
  until: paymentColumn(({ until }) => formatIsoTime(until)),
  seconds: paymentColumn(({ seconds }) => seconds),
  rate_per_hour: paymentColumn(({ ratePerHour }, token) => formatDecimalAmount(ratePerHour, token)),
  amount: paymentColumn(({ amount }, token) => formatDecimalAmount(amount, token)),
  fee: paymentColumn(({ fee }, token) => formatDecimalAmount(fee, token)),
  party: (line) => ("party" in line ? line.party : undefined),
  block: ({ block }) => block,
  transaction: ({ transaction }) => transaction,
};

/**
 * Returns the lines as CSV (RFC 4180). Amounts are decimal numbers of tokens. Missing values are empty.
 * @param names Run names by task id, and provider names by node address. Adds the columns `run`, `provider` and `allowance`.
 */
export function statementCsv(
  { lines }: AccountStatement,
  token: Token,
  names?: ReadonlyMap<string, string>,
): string {
  const all = {
    ...columns,
    ...(names && {
      run: paymentColumn(({ taskId }) => names.get(taskId)),
      provider: paymentColumn(({ node }) => names.get(node)),
      allowance: (line: AccountStatementLine) => ("allowance" in line ? line.allowance : undefined),
    }),
  };
  const rows = lines.map((line) => Object.values(all).map((cell) => cell(line, token)));
  return toCsv([Object.keys(all), ...rows]);
}
