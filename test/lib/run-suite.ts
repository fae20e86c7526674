import { spawn } from "node:child_process";
import { readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { signalProcess } from "@dekuper/kubernetes/processes";
import { TemporaryFolder } from "./temporary-folder.ts";

export const root = join(dirname(fileURLToPath(import.meta.url)), "..", "..");

/** One command of the test run. */
export interface Suite {
  readonly group: string;
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** How to count tests: the command is a single check, or a test runner prints its totals. */
  readonly counts: "command" | "node-test" | "mocha";
  /**
   * Files and folders that the suite depends on, as `git ls-files` takes them. A suite that passed is not run again while they
   * stay the same. Left out: the suite prepares something for others and always runs.
   */
  readonly inputs?: readonly string[];
  /** Groups whose suites wait until this one has ended. */
  readonly neededBy?: readonly string[];
  /** Whether it starts clusters: see `CLUSTER_SUITES`. */
  readonly hasClusters?: boolean;
}

export interface SuiteResult {
  readonly suite: Suite;
  readonly passed: number;
  readonly failed: number;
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

/** Time without output after which a suite counts as stuck, in milliseconds. A suite with output has no time limit. */
export const SILENCE_MS = 15 * 60_000;
/** How long a suite has to clean up after SIGTERM, milliseconds. */
const CLEAN_UP_MS = 60_000;
/** Most lines of a failed suite's report. */
const REPORT_LINES = 60;

/**
 * Runs a suite in a temporary folder of its own and counts its tests. A runner that fails without a failing test counts as
 * one failure. `signal` ends the suite early; `silenceMs` is `SILENCE_MS` outside of tests.
 */
export async function runSuite(
  suite: Suite,
  write: Write,
  signal: AbortSignal,
  silenceMs = SILENCE_MS,
): Promise<SuiteResult> {
  const started = performance.now();
  const folder = await TemporaryFolder.create();
  const tap = `${folder.path}.tap`;
  try {
    const { code, output } = await runCommand(suite, { folder, tap, write, signal, silenceMs });
    const seconds = (performance.now() - started) / 1000;
    const { passed, failed } = await resultOf(suite, code, output, tap);
    const report = failed === 0 ? "" : reportIn(output);
    return { suite, passed, failed, seconds, report, leftovers: await folder.remove() };
  } finally {
    await rm(tap, { force: true });
  }
}

interface Surroundings {
  readonly folder: TemporaryFolder;
  readonly tap: string;
  readonly write: Write;
  readonly signal: AbortSignal;
  readonly silenceMs: number;
}

async function runCommand(
  suite: Suite,
  { folder, tap, write, signal, silenceMs }: Surroundings,
): Promise<{ code: number | null; output: string }> {
  const [file, ...args] = suite.command;
  const reporters = suite.counts === "node-test" ? reportTo(tap) : [];
  const child = spawn(file === "node" ? process.execPath : file, [...reporters, ...args], {
    cwd: root,
    env: {
      ...process.env,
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
  const silence = setTimeout(() => {
    write(`-- ${suite.name}: silent for ${Math.round(silenceMs / 1000)} s, ended\n`);
    end();
  }, silenceMs);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      output += text;
      write(text);
      silence.refresh();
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

/** Has Node's test runner write for people on stdout, and for us into `tap`. */
function reportTo(tap: string): string[] {
  const reporter = (name: string, to: string) => [
    `--test-reporter=${name}`,
    `--test-reporter-destination=${to}`,
  ];
  return [...reporter("spec", "stdout"), ...reporter("tap", tap)];
}

async function resultOf(
  { counts }: Suite,
  code: number | null,
  output: string,
  tap: string,
): Promise<{ passed: number; failed: number }> {
  if (counts === "command") return code === 0 ? { passed: 1, failed: 0 } : { passed: 0, failed: 1 };
  const counted = count(counts === "mocha" ? output : await readFile(tap, "utf8").catch(() => ""));
  const isBroken = (code !== 0 && counted.failed === 0) || counted.passed + counted.failed === 0;
  return { passed: counted.passed, failed: counted.failed + (isBroken ? 1 : 0) };
}

/** The list of failures that a test runner prints last; of any other command the last lines. */
function reportIn(output: string): string {
  const lines = output.trimEnd().split("\n");
  const list = lines.findLastIndex((line) => /^✖ failing tests:|^ *\d+ failing\b/.test(line));
  const found = list === -1 ? lines.slice(-REPORT_LINES) : lines.slice(list);
  const left = found.length - REPORT_LINES;
  return [...found.slice(0, REPORT_LINES), ...(left > 0 ? [`... and ${left} more lines`] : [])].join("\n");
}

/** Sums TAP's "# pass N", or takes Hardhat's own total "N passing (x solidity, y mocha)", "N failing (...)". */
function count(text: string): { passed: number; failed: number } {
  const sum = (pattern: RegExp) =>
    [...text.matchAll(pattern)].reduce((total, match) => total + Number(match[1]), 0);
  return {
    passed: sum(/^# pass (\d+)$/gm) + sum(/^(\d+) passing \(.*solidity/gm),
    failed:
      sum(/^# fail (\d+)$/gm) + sum(/^# cancelled (\d+)$/gm) + sum(/^(\d+) failing \(.*(?:solidity|mocha)/gm),
  };
}
