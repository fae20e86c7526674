import { isDeepStrictEqual } from "node:util";
import { lacksSomething } from "./outcomes.ts";
import type { Fingerprint, Passes } from "./passes.ts";
import { runSuite, type SuiteResult } from "./run-suite.ts";
import { type ScheduleOptions, schedule } from "./schedule.ts";
import { preparationsFor, whyBlocked } from "./selection.ts";
import { preparationsOf, type Suite } from "./suite.ts";

export interface TestRunOptions extends ScheduleOptions {
  readonly preparations: readonly Suite[];
  readonly passes: Passes;
  /** Whether an earlier pass with the same files stands in for a suite. */
  readonly reusesPasses: boolean;
  /** Whether a suite or test fails, rather than being skipped, if the machine lacks what it needs. */
  readonly isStrict: boolean;
  readonly signal: AbortSignal;
  onStart(suite: Suite): void;
  onOutput(suite: Suite, text: string): void;
  onResult(result: SuiteResult): void;
}

/** Runs the suites that can and must run, after the preparations that those need. A suite that `signal` kept from starting has no result. */
export async function runSuites(suites: readonly Suite[], options: TestRunOptions): Promise<SuiteResult[]> {
  const results: SuiteResult[] = [];
  const record = (result: SuiteResult): void => {
    results.push(result);
    options.onResult(result);
  };
  const runnable: Suite[] = [];
  for (const suite of suites) {
    const reason = await whyBlocked(suite, options.preparations);
    const state = options.isStrict ? "failed" : "skipped";
    if (reason) record({ ...notRun(suite, state), [state]: 1, reason });
    else runnable.push(suite);
  }
  // Taken before the preparations, so that a file which changes after it was compiled is noticed too.
  const fingerprints = options.passes.fingerprintsOf(runnable);
  const due: Suite[] = [];
  for (const suite of runnable) {
    const digest = fingerprints.get(suite)?.digest;
    const earlier = options.reusesPasses && digest && (await options.passes.find(digest));
    if (earlier) record({ ...notRun(suite, "unchanged"), ...earlier });
    else due.push(suite);
  }
  const run = async (suite: Suite): Promise<void> => {
    const failed = results.filter(({ state }) => state === "failed").map((result) => result.suite);
    const [broken] = preparationsOf(suite, failed);
    record(
      broken
        ? { ...notRun(suite, "skipped"), skipped: 1, reason: `"${broken.name}" failed` }
        : await runAndRemember(suite, fingerprints.get(suite), options),
    );
  };
  await schedule([...preparationsFor(due, options.preparations), ...due], options, run, options.signal);
  return results;
}

async function runAndRemember(
  suite: Suite,
  before: Fingerprint | undefined,
  options: TestRunOptions,
): Promise<SuiteResult> {
  const { passes, isStrict, signal } = options;
  options.onStart(suite);
  const ran = await runSuite(suite, (text) => options.onOutput(suite, text), signal);
  const result = isStrict ? failUnmetNeeds(ran) : ran;
  // Files may have changed while the suite ran.
  if (
    before &&
    result.state === "passed" &&
    isDeepStrictEqual(before, passes.fingerprintsOf([suite]).get(suite))
  )
    await passes.remember(before.digest, result);
  return result;
}

function failUnmetNeeds(result: SuiteResult): SuiteResult {
  const unmet = result.tests.filter(lacksSomething);
  if (unmet.length === 0) return result;
  return {
    ...result,
    state: "failed",
    failed: result.failed + unmet.length,
    skipped: result.skipped - unmet.length,
    tests: result.tests.map((test) => (unmet.includes(test) ? { ...test, state: "failed" } : test)),
    report: [result.report, ...unmet.map(({ name }) => `Could not run: ${name}`)].join("\n").trim(),
  };
}

function notRun(suite: Suite, state: SuiteResult["state"]): SuiteResult {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  return { suite, state, ...counts, tests: [], seconds: 0, cpuSeconds: 0, report: "", leftovers: [] };
}
