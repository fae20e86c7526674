import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { worth } from "@dekuper/protocol";
import * as fc from "fast-check";
import { type Hex, zeroHash } from "viem";
import { describeStatementLine, statementCsv } from "../../src/account/statement-text.ts";
import type { MarketEvent } from "../../src/chain/events.ts";
import { makeStatement } from "../../src/chain/statement.ts";
import { address } from "../builders.ts";
import { accounts, feeRecipient, histories } from "./market-model.ts";

const token = { symbol: "USDC", decimals: 6 };
const taskId: Hex = `0x${"12".repeat(32)}`;
const [consumer, owner] = accounts;

/** Half an hour at 2 dollars an hour, with a fee of 1 %. */
const events = [
  { name: "TaskCreated", args: { taskId, consumer, order: {} }, time: 1_000 },
  { name: "LeaseStarted", args: { taskId, index: 0n, ratePerHour: 2_000_000n, payee: owner }, time: 1_000 },
  { name: "Deposited", args: { account: consumer, from: address(7), amount: 5_000_000n }, time: 1_000 },
  {
    name: "LeasePaid",
    args: {
      taskId,
      index: 0n,
      node: address(9),
      payee: owner,
      from: 1_800n,
      until: 3_600n,
      amount: 1_000_000n,
      fee: 10_000n,
    },
    time: 3_700,
  },
].map((event) => ({ ...event, block: 7n, transaction: zeroHash }) as unknown as MarketEvent);

describe("an account's statement", () => {
  it("sums up to the money that the contracts hold, and each part to the price of its seconds", async () => {
    await fc.assert(
      fc.property(histories, ({ events: history, moneyOf }) => {
        for (const [who, account] of accounts.entries()) {
          const { closing, lines, totals } = makeStatement(history, { account, feeRecipient });
          equal(closing, moneyOf(who));
          equal(
            Object.values(totals).reduce((sum, total) => sum + total, 0n),
            closing,
          );
          for (const line of lines)
            if ("taskId" in line) equal(line.amount, worth(line.ratePerHour, line.from, line.until));
        }
      }),
      { seed: 22, numRuns: 300 },
    );
  });

  it("has the opening balance of a period, wherever it begins and ends", async () => {
    await fc.assert(
      fc.property(histories, fc.nat(200_000), ({ events: history }, seconds) => {
        const at = 1_700_000_000 + seconds;
        const of = { account: consumer, feeRecipient };
        const whole = makeStatement(history, of);
        const before = makeStatement(history, { ...of, period: { until: at } });
        const after = makeStatement(history, { ...of, period: { from: at } });
        equal(before.closing, after.opening);
        equal(after.closing, whole.closing);
        deepEqual([...before.lines, ...after.lines], whole.lines);
      }),
      { seed: 22, numRuns: 100 },
    );
  });

  it("shows a payment to each of the three accounts that it concerns", () => {
    const wordsOf = (account: typeof consumer) =>
      makeStatement(events, { account, feeRecipient }).lines.map((line) =>
        describeStatementLine(line, token),
      );
    deepEqual(wordsOf(consumer), ["Deposited 5 USDC", "Paid 1 USDC for 30m at 2 USDC an hour"]);
    deepEqual(wordsOf(owner), ["Earned 1 USDC for 30m at 2 USDC an hour, less a fee of 0.01 USDC"]);
    deepEqual(wordsOf(feeRecipient), ["Received a fee of 0.01 USDC for 30m at 2 USDC an hour"]);
  });

  it("becomes a table that a spreadsheet reads, also with a token whose symbol is a formula", () => {
    const statement = makeStatement(events, { account: owner, feeRecipient });
    const [header = "", line = ""] = statementCsv(statement, { ...token, symbol: "=1+1" }).split("\r\n");
    const cells = Object.fromEntries(header.split(",").map((name, index) => [name, line.split(",")[index]]));
    deepEqual(
      [cells.time, cells.change, cells.token, cells.seconds, cells.rate_per_hour, cells.node],
      ["1970-01-01T01:01:40Z", "0.99", "'=1+1", "1800", "2", address(9)],
    );
  });
});
