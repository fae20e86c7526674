import { spawn } from "node:child_process";
import { readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { signalProcess } from "@dekuper/kubernetes/processes";
import {
  type Counts,
  countsOf,
  failuresIn,
  goOutcomes,
  hardhatCounts,
  nodeOutcomes,
  type TestOutcome,
} from "./outcomes.ts";
import { TemporaryFolder } from "./temporary-folder.ts";

export const root = join(dirname(fileURLToPath(import.meta.url)), "..", "..");

/** One command of the test run. */
export interface Suite {
  readonly group: string;
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** How to count tests: the command is a single check, or a test runner prints its totals. */
  readonly counts: "command" | "node-test" | "go-test" | "mocha";
  /**
   * Files and folders that the suite depends on, as `git ls-files` takes them. A suite that passed is not run again while they
   * stay the same. Left out: the suite prepares something for others and always runs.
   */
  readonly inputs?: readonly string[];
  /** Variables that differ from those of the test run. */
  readonly env?: NodeJS.ProcessEnv;
  /** Groups whose suites wait until this one has ended. */
  readonly neededBy?: readonly string[];
  /** True if its files lie in memory: it waits for the disk at every commit, which takes seconds beside a cluster's start. */
  readonly isInMemory?: boolean;
  /** True if only `npm run test:slow` runs it, whatever its files are named. */
  readonly isSlow?: boolean;
  /** Whether it starts clusters: see `CLUSTER_SUITES`. */
  readonly hasClusters?: boolean;
}

export interface SuiteResult extends Counts {
  readonly suite: Suite;
  /** Empty if the suite's runner gives only totals. */
  readonly tests: readonly TestOutcome[];
  readonly seconds: number;
  /** What the suite said of its failures; empty if it has none. */
  readonly report: string;
  /** What the suite left behind, in words. */
  readonly leftovers: readonly string[];
}

/** Where a suite's output goes, as it comes. */
export type Write = (text: string) => void;

/** Most suites with clusters at a time. They often wait for a cluster, so two of them and another suite keep two cores busy. */
export const CLUSTER_SUITES = 2;
/** Compiled code, as the command uses it too: half of a test file's time is Node's start. */
const COMPILED = join(defaultCacheDir(), "compiled");

/** The flags of the cluster's builds, so that Go takes the standard library from its cache. Other flags cost a minute. */
export const GO_BUILD = { GOFLAGS: "-trimpath", CGO_ENABLED: "0" } as const;

/** Time without output after which a suite counts as stuck, in milliseconds. A suite with output has no time limit. */
export const SILENCE_MS = 25 * 60_000;
/** How long a suite has to clean up after SIGTERM, milliseconds. */
const CLEAN_UP_MS = 60_000;

/**
 * Runs a suite in a temporary folder of its own and counts its tests. A runner that fails without a failing test counts as
 * one failure. `signal` ends the suite early.
 */
export async function runSuite(suite: Suite, write: Write, signal: AbortSignal): Promise<SuiteResult> {
  const started = performance.now();
  const folder = await TemporaryFolder.create(suite.isInMemory);
  const outcomes = `${folder.path}.jsonl`;
  try {
    const { code, output } = await runCommand(suite, { folder, outcomes, write, signal });
    const seconds = (performance.now() - started) / 1000;
    const tests =
      suite.counts === "go-test"
        ? goOutcomes(output)
        : nodeOutcomes(await readFile(outcomes, "utf8").catch(() => ""));
    const counts = totalsOf(suite, code, output, tests);
    const report = counts.failed === 0 ? "" : failuresIn(output);
    return { suite, ...counts, tests, seconds, report, leftovers: await folder.remove() };
  } finally {
    await rm(outcomes, { force: true });
  }
}

interface Surroundings {
  readonly folder: TemporaryFolder;
  /** The file into which reporter.ts writes. */
  readonly outcomes: string;
  readonly write: Write;
  readonly signal: AbortSignal;
}

async function runCommand(
  suite: Suite,
  { folder, outcomes, write, signal }: Surroundings,
): Promise<{ code: number | null; output: string }> {
  const [file, ...args] = suite.command;
  const reporters = suite.counts === "node-test" ? reportTo(outcomes) : [];
  const child = spawn(file === "node" ? process.execPath : file, [...reporters, ...args], {
    cwd: root,
    env: {
      ...process.env,
      ...suite.env,
      AWS_EC2_METADATA_DISABLED: "true",
      FORCE_COLOR: "0",
      NO_COLOR: "1",
      NODE_COMPILE_CACHE: COMPILED,
      TMPDIR: folder.path,
    },
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
  });
  const sendToGroup = (name: NodeJS.Signals) => {
    if (child.pid !== undefined) signalProcess(-child.pid, name);
  };
  let killTimer: NodeJS.Timeout | undefined;
  const end = () => {
    sendToGroup("SIGTERM");
    killTimer ??= setTimeout(() => sendToGroup("SIGKILL"), CLEAN_UP_MS);
  };
  const endSilent = () => {
    write(`-- ${suite.name}: silent for ${SILENCE_MS / 60_000} minutes, ended\n`);
    end();
  };
  let silence = setTimeout(endSilent, SILENCE_MS);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      output += text;
      clearTimeout(silence);
      silence = setTimeout(endSilent, SILENCE_MS);
      write(text);
    });
  }
  signal.addEventListener("abort", end);
  if (signal.aborted) end();
  const code = await new Promise<number | null>((resolve, reject) =>
    child.once("error", reject).once("close", resolve),
  );
  clearTimeout(silence);
  clearTimeout(killTimer);
  signal.removeEventListener("abort", end);
  return { code, output };
}

/** Has Node's test runner write for people on stdout, and for us into `file`. */
function reportTo(file: string): string[] {
  const reporter = (name: string, to: string) => [
    `--test-reporter=${name}`,
    `--test-reporter-destination=${to}`,
  ];
  return [...reporter("spec", "stdout"), ...reporter(import.meta.resolve("./reporter.ts"), file)];
}

function totalsOf(
  { counts }: Suite,
  code: number | null,
  output: string,
  tests: readonly TestOutcome[],
): Counts {
  if (counts === "command") return { passed: Number(code === 0), failed: Number(code !== 0), skipped: 0 };
  const counted = counts === "mocha" ? hardhatCounts(output) : countsOf(tests);
  const isBroken = counted.failed === 0 && (code !== 0 || counted.passed + counted.skipped === 0);
  return { ...counted, failed: counted.failed + Number(isBroken) };
}
