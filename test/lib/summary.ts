/** What a test run prints. All but the suites' own output fits into 80 columns. */
import { styleText } from "node:util";
import type { Counts } from "./outcomes.ts";
import type { SuiteResult } from "./run-suite.ts";

export const COLUMNS = 80;
const INDENT = " ".repeat(5);
const SLOWEST_TESTS = 15;
const LARGEST_SUITES = 5;

const MARKS: Readonly<Record<SuiteResult["state"], string>> = {
  passed: styleText("green", "ok  "),
  failed: styleText("red", "FAIL"),
  skipped: styleText("yellow", "skip"),
  interrupted: styleText("yellow", "stop"),
  unchanged: styleText("dim", "same"),
};

const rowOf = (mark: string, name: string, cells: readonly string[]): string =>
  `${mark} ${name.padEnd(38)}${cells.map((cell) => ` ${cell.padStart(6)}`).join("")}`.trimEnd();

export const HEADER = rowOf("    ", "suite", ["passed", "failed", "skips", "wall s", "CPU s"]);

/** Breaks a text between words. */
export function wrap(text: string, indent = ""): string {
  const line = new RegExp(`\\S.{0,${COLUMNS - indent.length - 1}}(?=\\s|$)|\\S+`, "g");
  return (text.match(line) ?? []).map((words) => indent + words).join("\n");
}

/** The suite's row of the table, with the reason if it did not run, and with what it left behind. */
export function lineOf(result: SuiteResult): string {
  const { suite, state, passed, failed, skipped, seconds, cpuSeconds, reason, leftovers } = result;
  const counts = [passed, failed, skipped].map((count) => (count === 0 ? "" : `${count}`));
  const times = seconds === 0 ? [] : [seconds.toFixed(0), cpuSeconds.toFixed(0)];
  const remarks = [...(reason ? [reason] : []), ...leftovers.map((left) => `left behind: ${left}`)];
  const row = rowOf(MARKS[state], suite.name, [...counts, ...times]);
  return [row, ...remarks.map((remark) => wrap(remark, INDENT))].join("\n");
}

export const reportOf = ({ suite, report }: SuiteResult): string =>
  `\n${styleText("red", `Failures of ${suite.name}`)}\n${report}\n`;

/** The end of a test run: costs, skipped and failed tests, `notes`, and the totals as the last line. */
export function summaryOf(
  results: readonly SuiteResult[],
  notes: readonly string[],
  isVerbose = false,
): string {
  const tests = results.flatMap((result) => result.tests);
  const slowest = tests.toSorted((a, b) => b.seconds - a.seconds).slice(0, isVerbose ? SLOWEST_TESTS : 0);
  const skipped = Map.groupBy(
    tests.filter(({ state }) => state === "skipped"),
    ({ reason }) => reason ?? "no reason given",
  );
  const sum = (of: keyof Counts): number => results.reduce((total, result) => total + result[of], 0);
  return [
    listOf(
      "The slowest tests",
      slowest.map(({ seconds, name }) => itemOf(`${seconds.toFixed(0)} s`, name)),
    ),
    listOf(
      "Skipped tests",
      [...skipped].flatMap(([reason, same]) => [
        itemOf(`${same.length}`, reason),
        ...(isVerbose ? same.map(({ name }) => itemOf("-", name)) : []),
      ]),
    ),
    listOf(
      "Failed",
      results.flatMap(failedNames).map((name) => itemOf("-", name)),
    ),
    [...costOf(results), ...notes].map((note) => wrap(note)).join("\n"),
    `${sum("passed")} passed, ${sum("failed")} failed, ${sum("skipped")} skipped`,
  ]
    .filter((paragraph) => paragraph !== "")
    .join("\n\n");
}

const listOf = (title: string, lines: readonly string[]): string =>
  lines.length === 0 ? "" : [styleText("bold", title), ...lines].join("\n");

const itemOf = (label: string, text: string): string =>
  `${label.padStart(6)} ${wrap(text, " ".repeat(7)).trimStart()}`;

function failedNames({ suite, failed, tests }: SuiteResult): string[] {
  const names = tests.filter(({ state }) => state === "failed").map(({ name }) => name);
  return failed > 0 && names.length === 0 ? [suite.name] : names;
}

function costOf(results: readonly SuiteResult[]): string[] {
  const measured = results.filter(({ cpuSeconds }) => cpuSeconds > 0);
  if (measured.length === 0) return [];
  const total = measured.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0);
  const largest = measured
    .sort((a, b) => b.cpuSeconds - a.cpuSeconds)
    .slice(0, LARGEST_SUITES)
    .map(({ suite, cpuSeconds }) => `${suite.name} (${cpuSeconds.toFixed(0)})`);
  return [
    `The suites used ${total.toFixed(0)} CPU seconds, not counting kernel threads and the last moments ` +
      `of detached processes. The largest: ${largest.join(", ")}.`,
  ];
}
