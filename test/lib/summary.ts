import { styleText } from "node:util";
import type { Counts } from "./outcomes.ts";
import type { SuiteResult } from "./run-suite.ts";

/** How many of the slowest tests are named. */
const SLOWEST = 15;

const secondsOf = ({ seconds }: { readonly seconds: number }): string =>
  `${seconds.toFixed(0).padStart(5)} s`;

/** What a test run prints at its end: slow and skipped tests, each suite, failures, `notes`, and the totals as the last line. */
export function summaryOf(results: readonly SuiteResult[], notes: readonly string[]): string {
  const tests = results.flatMap((result) => result.tests);
  const slowest = tests.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST);
  const skipped = tests.filter(({ state }) => state === "skipped");
  const failures = results.filter(({ report }) => report !== "");
  const sum = (of: keyof Counts): number => results.reduce((total, result) => total + result[of], 0);
  return [
    listOf(
      "The slowest tests",
      slowest.map((test) => `${secondsOf(test)}  ${test.name}`),
    ),
    listOf(
      "Skipped",
      skipped.map(({ name }) => `  ${name}`),
    ),
    results.map(lineOf).join("\n"),
    ...failures.map(({ suite, report }) => `${styleText("red", `FAIL ${suite.name}`)}\n${report}`),
    ...notes,
    `${sum("passed")} passed, ${sum("failed")} failed, ${sum("skipped")} skipped`,
  ]
    .filter((paragraph) => paragraph !== "")
    .join("\n\n");
}

const listOf = (title: string, lines: readonly string[]): string =>
  lines.length === 0 ? "" : [styleText("bold", title), ...lines].join("\n");

function lineOf(result: SuiteResult): string {
  const { suite, passed, failed } = result;
  const mark = failed === 0 ? styleText("green", "ok  ") : styleText("red", "FAIL");
  const counts = `${String(passed).padStart(5)} passed ${String(failed).padStart(3)} failed`;
  return `${mark} ${suite.name.padEnd(42)} ${counts} ${secondsOf(result)}`;
}
