import { formatAmount } from "@dekuper/protocol";
import {
  formatCount,
  type MetricCurves,
  printFields,
  printMetrics,
  printTable,
  shortAddress,
  type Terminal,
} from "../../../../cli/src/plugin-api.ts";
import type { DemoResult } from "./result.ts";

const DOLLAR = { symbol: "dUSD", decimals: 6 };

/** The finished demo for a person: timeline, transactions, money, and what the task wrote. */
export function printDemo(out: Terminal, result: DemoResult, figures: MetricCurves): void {
  const { prepaid, paid, fee, refunded, timelineMs } = result;
  const signers =
    result.providers > 1 ? `each of the ${result.providers} providers` : `node ${shortAddress(result.node)}`;
  out.line();
  out.line(out.bold("Timeline"));
  printFields(
    out,
    Object.entries(timelineMs).map(([step, ms]) => [step, `+${(ms / 1000).toFixed(1)} s`]),
  );
  out.line();
  out.line(out.bold("Transactions"));
  printTable(
    out,
    [{ title: "STEP" }, { title: "SENT BY" }, { title: "GAS", right: true }, { title: "HASH" }],
    result.transactions.map(({ step, actor, hash, gasUsed }) => [
      step,
      actor,
      formatCount(BigInt(gasUsed)),
      `${hash.slice(0, 18)}…`,
    ]),
  );
  out.line();
  out.line(out.bold("Money"));
  printFields(
    out,
    Object.entries({ prepaid, paid, "fee in it": fee, refunded }).map(([name, amount]) => [
      name,
      formatAmount(amount, DOLLAR),
    ]),
  );
  out.line();
  out.line(out.bold("Result"));
  printFields(out, [
    ["outcome", `${result.outcome}, exit code ${result.exitCode}`],
    ["workers", String(result.workers)],
    ["signed", `by ${signers}; every file is checked`],
    ["files", result.outputPath],
  ]);
  printMetrics(out, figures);
}
