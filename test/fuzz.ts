/** `npm run fuzz`: runs the fuzz tests of both languages side by side, with new inputs and one worker each. */
import { execFile } from "node:child_process";
import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { GO_BUILD, root } from "./lib/run-suite.ts";
import { wrap } from "./lib/summary.ts";
import { filesOf } from "./lib/test-files.ts";

interface Target {
  readonly name: string;
  readonly command: (seconds: number) => string[];
  /** Gives the number of executions from the counts in the output. Go prints a running total. */
  readonly total: (counts: number[]) => number;
}

/** Go reports the end of `-fuzztime` as a failure if it sees the deadline before its workers' context is cancelled. */
const GO_DEADLINE_RACE = /^--- FAIL: \w+ \(.+\)\n +context deadline exceeded\nFAIL$/m;

const sum = (numbers: number[]): number => numbers.reduce((all, number) => all + number, 0);

const targets: readonly Target[] = [
  ...filesOf("packages/*/test/**/*.fuzz.test.ts").map(
    (file): Target => ({
      name: basename(file, ".fuzz.test.ts"),
      command: () => [process.execPath, file],
      total: sum,
    }),
  ),
  ...filesOf("agent/**/fuzz_test.go").flatMap((file) =>
    Array.from(
      readFileSync(join(root, file), "utf8").matchAll(/(?<=^func )Fuzz\w+/gm),
      ([name]): Target => ({
        name,
        command: (seconds) => [
          ...["go", "-C", dirname(file), "test", "-vet=off", "-run=^$", `-fuzz=^${name}$`, "-parallel=1"],
          // By default, Go spends up to a minute on shrinking each input that covers new code.
          ...[`-fuzztime=${seconds}s`, "-fuzzminimizetime=10x"],
        ],
        total: (counts) => counts.at(-1) ?? 0,
      }),
    ),
  ),
];
const names = targets.map(({ name }) => name);
const USAGE = `npm run fuzz -- [--seconds 600] [--verbose] [TARGET...]\n\n${wrap(`Targets: ${names.join(", ")}`)}`;

try {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      help: { type: "boolean" },
      verbose: { type: "boolean" },
      seconds: { type: "string", default: "600" },
    },
  });
  const unknown = positionals.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`There is no target ${unknown}.`);
  if (!/^[1-9]\d*$/.test(values.seconds))
    throw new Error(`--seconds needs a whole number above 0, got ${values.seconds}.`);
  if (values.help) console.log(USAGE);
  else
    for (const target of targets)
      if (positionals.length === 0 || positionals.includes(target.name))
        start(target, Number(values.seconds), values.verbose === true);
} catch (error) {
  console.error(`${wrap((error as Error).message)}\n\n${USAGE}`);
  process.exitCode = 2;
}

/** Prints the target's row when it ends. Its CPU time includes Go's build. */
function start({ name, command, total }: Target, seconds: number, isVerbose: boolean): void {
  const fuzzing = {
    FUZZ_SECONDS: `${seconds}`,
    FUZZ_SEED: `${randomInt(2 ** 30)}`,
    TIMEFORMAT: "cpu: %0U %0S",
  };
  const options = { cwd: root, env: { ...process.env, ...GO_BUILD, ...fuzzing }, maxBuffer: 2 ** 28 };
  execFile(
    "bash",
    ["--norc", "-c", 'time "$@"', "bash", ...command(seconds)],
    options,
    (exit, stdout, stderr) => {
      const error = GO_DEADLINE_RACE.test(stdout) ? null : exit;
      const executions = total(stdout.match(/(?<=execs: )\d+/g)?.map(Number) ?? []);
      const cpuSeconds = sum(/^cpu: (\d+) (\d+)$/m.exec(stderr)?.slice(1).map(Number) ?? []);
      if (error || isVerbose)
        console.log(stdout.replace(/^fuzz: elapsed.*\n/gm, "") + (error?.message ?? ""));
      if (error) process.exitCode = 1;
      const count = executions.toLocaleString("en").padStart(12);
      console.log(
        `${error ? "FAIL" : "ok  "} ${name.padEnd(16)}${count} executions in ${cpuSeconds} CPU seconds`,
      );
    },
  );
}
