/** Reads what became of each test from the output of the test runners. */

export interface TestOutcome {
  readonly name: string;
  readonly state: "passed" | "failed" | "skipped";
  readonly seconds: number;
  /** Why it was skipped. */
  readonly reason?: string;
}

/** Whether a test was skipped because this machine lacks something, rather than by design. */
export const lacksSomething = ({ reason = "" }: TestOutcome): boolean => reason.startsWith("needs ");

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

/** Reads the output of `go test -v`. A test counts once with all its subtests, except that skipped ones are listed. */
export function goOutcomes(output: string): TestOutcome[] {
  const tests: TestOutcome[] = [];
  const lastMessages = new Map<string, string>();
  let current = "";
  for (const line of output.split("\n")) {
    current = /^=== \w+ +(\S+)/.exec(line)?.[1] ?? current;
    const message = /^ +\S+\.go:\d+: (.+)/.exec(line)?.[1];
    if (message !== undefined) lastMessages.set(current, message);
    const [, indent, word, name = "", time] =
      /^( *)--- (PASS|FAIL|SKIP): (\S+) \(([\d.]+)s\)$/.exec(line) ?? [];
    const [seconds, reason] = [Number(time), lastMessages.get(name)];
    if (word === "SKIP")
      tests.push({ name, state: "skipped", seconds, ...(reason && { name: `${name} (${reason})`, reason }) });
    else if (indent === "") tests.push({ name, state: word === "PASS" ? "passed" : "failed", seconds });
  }
  return tests;
}

/** Reads Hardhat's totals of all runners, such as "88 passing (12 solidity, 76 mocha)". */
export function hardhatCounts(output: string): Counts {
  const total = (word: string): number =>
    Number(new RegExp(`^(\\d+) ${word} \\(.*(?:solidity|mocha)`, "m").exec(output)?.[1] ?? 0);
  return { passed: total("passing"), failed: total("failing"), skipped: total("skipped") };
}

/** Lines with which Node, Mocha and Go report progress and success. */
const SUCCESS = /^\s*(✔|▶|﹣|ℹ|=== (RUN|PAUSE|CONT)|--- (PASS|SKIP):|PASS$|ok {2}\t|\? {3}\t)/;

/** A failed suite's output without the lines about what passed. */
export function failuresIn(output: string): string {
  const lines = output.trimEnd().split("\n");
  const list = lines.lastIndexOf("✖ failing tests:");
  // Node's own list has every cause, unless a file crashed: then the cause is in what that file printed.
  const isListComplete = list !== -1 && !lines.includes("  'test failed'", list);
  return (isListComplete ? lines.slice(list) : lines.filter((line) => !SUCCESS.test(line))).join("\n");
}
