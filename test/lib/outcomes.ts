/** Reads what became of each test from the output of the test runners. */

export interface TestOutcome {
  readonly name: string;
  readonly state: "passed" | "failed" | "skipped";
  readonly seconds: number;
}

export type Counts = Readonly<Record<TestOutcome["state"], number>>;

export function countsOf(tests: readonly TestOutcome[]): Counts {
  const count = (state: TestOutcome["state"]): number => tests.filter((test) => test.state === state).length;
  return { passed: count("passed"), failed: count("failed"), skipped: count("skipped") };
}

/** Reads the file that reporter.ts has written. A runner that was killed may have left half a line. */
export function nodeOutcomes(lines: string): TestOutcome[] {
  return lines
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));
}

/** Reads the output of `go test -v`. A test counts once, with all its subtests. */
export function goOutcomes(output: string): TestOutcome[] {
  return [...output.matchAll(/^--- (PASS|FAIL|SKIP): (\S+) \(([\d.]+)s\)$/gm)].map(
    ([, state, name = "", seconds]) => ({
      name,
      state: state === "PASS" ? "passed" : state === "FAIL" ? "failed" : "skipped",
      seconds: Number(seconds),
    }),
  );
}

/** Reads Hardhat's totals of all runners, such as "88 passing (12 solidity, 76 mocha)". */
export function hardhatCounts(output: string): Counts {
  const total = (word: string): number =>
    Number(new RegExp(`^(\\d+) ${word} \\(.*(?:solidity|mocha)`, "m").exec(output)?.[1] ?? 0);
  return { passed: total("passing"), failed: total("failing"), skipped: total("skipped") };
}

/** Most lines of a failed suite's report. */
const REPORT_LINES = 60;

/** The list of failures that a test runner prints last. Of Go, the lines up to the first failure; of other commands, the last lines. */
export function failuresIn(output: string): string {
  const lines = output.trimEnd().split("\n");
  const list = lines.findLastIndex((line) => /^✖ failing tests:|^ *\d+ failing\b/.test(line));
  const end = lines.findIndex((line) => line.startsWith("--- FAIL: ")) + 1 || lines.length;
  const found = list === -1 ? lines.slice(0, end).slice(-REPORT_LINES) : lines.slice(list);
  const left = found.length - REPORT_LINES;
  return [...found.slice(0, REPORT_LINES), ...(left > 0 ? [`... and ${left} more lines`] : [])].join("\n");
}
