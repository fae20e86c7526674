import { spawn } from "node:child_process";
import { addAbortListener, once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { signalProcess } from "@dekuper/protocol/host";
import { CpuMeter, timed } from "./cpu-meter.ts";
import {
  type Counts,
  countsOf,
  failuresIn,
  goOutcomes,
  hardhatCounts,
  nodeOutcomes,
  type TestOutcome,
} from "./outcomes.ts";
import type { Cost, Suite } from "./suite.ts";
import { TemporaryFolder } from "./temporary-folder.ts";

export const root = join(dirname(fileURLToPath(import.meta.url)), "..", "..");

export interface SuiteResult extends Counts {
  readonly suite: Suite;
  /** `unchanged` has the counts of an earlier pass. `interrupted` has those of the tests that ended before the signal. */
  readonly state: "passed" | "failed" | "skipped" | "interrupted" | "unchanged";
  /** Why it could not run. */
  readonly reason?: string;
  /** Empty if the suite's runner gives only totals. */
  readonly tests: readonly TestOutcome[];
  readonly seconds: number;
  readonly cpuSeconds: number;
  /** The rounded figures for the record. For `unchanged`, they are those of the earlier pass. */
  readonly cost?: Cost | undefined;
  /** What the suite said of its failures; empty if it has none. */
  readonly report: string;
  /** What the suite left behind, in words. */
  readonly leftovers: readonly string[];
}

/** Where a suite's output goes, as it comes. */
export type Write = (text: string) => void;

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
 * one failure. `signal` ends the suite early, and what fails from then on does not count.
 */
export async function runSuite(suite: Suite, write: Write, signal: AbortSignal): Promise<SuiteResult> {
  const started = performance.now();
  const folder = await TemporaryFolder.create(suite.isInMemory);
  const outcomes = `${folder.path}.jsonl`;
  let output = "";
  const collect = (text: string): void => {
    output += text;
    write(text);
  };
  const read = (): Progress => ({
    output,
    tests:
      suite.counts === "go-test"
        ? goOutcomes(output)
        : nodeOutcomes(existsSync(outcomes) ? readFileSync(outcomes, "utf8") : ""),
  });
  let atInterrupt: Progress | undefined;
  using _ = addAbortListener(signal, () => {
    atInterrupt = read();
  });
  try {
    const { code, cpuSeconds, memoryMiB } = await runCommand(suite, {
      folder,
      outcomes,
      write: collect,
      signal,
    });
    const seconds = (performance.now() - started) / 1000;
    const { tests, output: printed } = atInterrupt ?? read();
    const counts = atInterrupt ? countsOf(tests) : totalsOf(suite, code, printed, tests);
    const state = atInterrupt ? "interrupted" : counts.failed === 0 ? "passed" : "failed";
    const report = counts.failed === 0 ? "" : failuresIn(printed);
    const left = await folder.remove();
    return {
      suite,
      state,
      ...counts,
      tests,
      seconds,
      cpuSeconds,
      cost: { wallSeconds: Math.ceil(seconds), cpuSeconds: Math.ceil(cpuSeconds), memoryMiB },
      report,
      leftovers: atInterrupt ? [] : left,
    };
  } finally {
    await rm(outcomes, { force: true });
  }
}

/** What a suite has reported so far. */
interface Progress {
  readonly output: string;
  readonly tests: readonly TestOutcome[];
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
): Promise<{ code: number | null; cpuSeconds: number; memoryMiB: number }> {
  const [file, ...args] = suite.command;
  const reporters = suite.counts === "node-test" ? reportTo(outcomes) : [];
  const child = spawn(...timed([file === "node" ? process.execPath : file, ...reporters, ...args]), {
    cwd: root,
    env: {
      ...process.env,
      ...GO_BUILD,
      ...suite.env,
      AWS_EC2_METADATA_DISABLED: "true",
      FORCE_COLOR: "0",
      NO_COLOR: "1",
      NODE_COMPILE_CACHE: COMPILED,
      TMPDIR: folder.path,
    },
    stdio: ["ignore", "pipe", "pipe", "pipe"],
    detached: true,
  });
  const { pid } = child;
  if (pid === undefined) throw (await once(child, "error"))[0];
  const meter = new CpuMeter(pid, folder.path);
  let times = "";
  child.stdio[3]?.on("data", (text: Buffer) => {
    times += text;
  });
  const sendToGroup = (name: NodeJS.Signals): void => signalProcess(-pid, name);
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
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding("utf8").on("data", (text: string) => {
      clearTimeout(silence);
      silence = setTimeout(endSilent, SILENCE_MS);
      write(text);
    });
  }
  using _ = addAbortListener(signal, end);
  const [code] = await once(child, "close");
  clearTimeout(silence);
  clearTimeout(killTimer);
  return { code, cpuSeconds: meter.stop(times), memoryMiB: meter.peakMiB };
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
