/** Runs a tier of tests, and ends with "N passed, N failed, N skipped". */

import { setMaxListeners } from "node:events";
import { parseArgs } from "node:util";
import { type ChangedPlan, planFor } from "./lib/changed-plan.ts";
import { remainingReport } from "./lib/changed-report.ts";
import { changesIn } from "./lib/changes.ts";
import { Checkout, RECORD_FILE } from "./lib/checkout.ts";
import { Dependencies } from "./lib/dependencies.ts";
import { listingOf, stalenessOf } from "./lib/listing.ts";
import { machineResources, parallelismFor } from "./lib/parallelism.ts";
import { Passes, passesFolder } from "./lib/passes.ts";
import { estimateOf, parseBudget, shardOf, stalestWithin } from "./lib/portions.ts";
import { progress } from "./lib/progress.ts";
import { TestRecord } from "./lib/record.ts";
import { root, type SuiteResult } from "./lib/run-suite.ts";
import { preparationsFor, select } from "./lib/selection.ts";
import { startBusyLoop, underStress } from "./lib/stress.ts";
import type { Suite, Tier } from "./lib/suite.ts";
import { HEADER, reportOf, summaryOf, wrap } from "./lib/summary.ts";
import { TemporaryFolder } from "./lib/temporary-folder.ts";
import { unassignedFiles } from "./lib/test-files.ts";
import { runSuites } from "./lib/test-run.ts";
import { preparations } from "./suites/preparations.ts";
import { suites } from "./suites.ts";

const USAGE = `npm test -- [options]

  --changed [BASE]
               run types, lint and the light tests near uncommitted changes;
               with BASE, such as main, also near this branch's commits
  --only A,B   run these groups or suites
  --list       show when each suite passed and what it cost, and run nothing
  --budget 40m run the stalest suites first, and stop within that time
  --shard 1/2  run one of several parts of about equal cost
  --record     write all tiers into test/record.json, not only the slow one
  --ci         add the CI tier, reuse no pass, and fail what cannot run here
  --slow       run the slow tier, as npm run test:slow does
  --full       use full sizes
  --verbose    print all output, and name the slowest and the skipped tests
  --stress N   repeat the suites N times, shuffled and under load
  --seed N     the first seed of --stress`;

/** CI kills a run after 90 minutes, so the run stops itself in time to report. */
const CI_LIMIT_MINUTES = 85;

const flag = { type: "boolean", default: false } as const;
const { values, positionals } = orExit(() =>
  parseArgs({
    args: process.argv.slice(2).flatMap((word) => /^(--changed)=(.+)/.exec(word)?.slice(1) ?? word),
    allowPositionals: true,
    options: {
      changed: flag,
      only: { type: "string", multiple: true },
      list: flag,
      budget: { type: "string" },
      shard: { type: "string" },
      record: flag,
      ci: flag,
      slow: flag,
      full: flag,
      verbose: flag,
      stress: { type: "string" },
      seed: { type: "string", default: "1" },
      help: flag,
    },
  }),
);

const record = orExit(() => new TestRecord(root, { isFull: values.full }));
const budgetSeconds = orExit(() => (values.budget === undefined ? undefined : parseBudget(values.budget)));

if (values.help) console.log(USAGE);
else process.exitCode = await main();

async function main(): Promise<number> {
  orExit(checkArguments);
  const plan = values.changed ? orExit(planChanges) : undefined;
  if (values.changed && plan === undefined) return 0;
  const only = values.only?.flatMap((names) => names.split(","));
  const selected = plan ? [...plan.tests, ...plan.checks] : orExit(() => select(suites, chooseTiers(), only));
  const portion = orExit(() => portionOf(selected));
  const chosen = values.stress ? underStress(portion, Number(values.stress), Number(values.seed)) : portion;
  if (!values.list) return run(chosen, plan);
  console.log(listingOf([...preparationsFor(chosen, preparations), ...chosen], suites, record));
  if (plan) printRemaining(plan);
  return 0;
}

/** Reports a mistake in the arguments or declarations without a stack. */
function orExit<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    // Node's advice on an unknown option is about positional arguments that start with a dash.
    console.error(
      wrap((error as Error).message.replace(/To specify a positional.*/s, "--help lists the options.")),
    );
    process.exit(2);
  }
}

function chooseTiers(): Tier[] {
  if (values.ci) return values.slow ? ["quick", "ci", "slow"] : ["quick", "ci"];
  if (!values.slow) return ["quick"];
  // Whoever names a group wants all of it that `npm test` leaves out.
  return values.only === undefined ? ["slow"] : ["ci", "slow"];
}

function checkArguments(): void {
  const [unexpected] = positionals.slice(Number(values.changed));
  if (unexpected !== undefined)
    throw new Error(`Unexpected argument "${unexpected}". --help lists the options.`);
  if (values.changed && (values.only || values.ci || values.slow))
    throw new Error(
      "--changed chooses the suites itself, so it cannot be combined with --only, --ci or --slow.",
    );
  if (![values.stress ?? "1", values.seed].every((text) => /^[1-9]\d{0,8}$/.test(text)))
    throw new Error("--stress and --seed take whole numbers from 1.");
  const unassigned = unassignedFiles(suites, root).join(", ");
  if (unassigned !== "")
    throw new Error(`No suite runs ${unassigned}. Declare one in test/suites.ts or test/suites/.`);
}

/** Says what has changed. Returns undefined if nothing has. */
function planChanges(): ChangedPlan | undefined {
  const [base] = positionals;
  const changes = changesIn(root, base);
  const count = changes.present.length + changes.deleted.length;
  const since = `since ${base ?? "the last commit"}`;
  if (count === 0) {
    console.log(wrap(`No test ran: nothing has changed ${since}.`));
    if (base === undefined) console.log("To include this branch's commits: npm test -- --changed main");
    return undefined;
  }
  const dependencies = Dependencies.of(new Checkout(root, passesFolder), changes.deleted);
  if (dependencies === undefined) throw new Error("git cannot list the files of this checkout.");
  const plan = planFor(changes, suites, dependencies);
  const selected = plan.tests.flatMap(({ files = [] }) => files);
  console.log(wrap(`Files changed ${since}: ${count}. Test files selected: ${selected.length}.`));
  if (values.list || values.verbose) for (const file of selected) console.log(`  ${file}`);
  console.log();
  return plan;
}

function printRemaining({ remaining }: ChangedPlan): void {
  if (remaining.length > 0) console.log(`\n${remainingReport(remaining, suites)}`);
}

function portionOf(selected: readonly Suite[]): readonly Suite[] {
  // All shards must divide by the same costs, although each writes new ones.
  const own =
    values.shard === undefined
      ? selected
      : shardOf(selected, values.shard, new TestRecord(root, { isCommitted: true }));
  if (own.length === 0) throw new Error(`Shard ${values.shard} is empty: there are fewer suites than parts.`);
  if (budgetSeconds === undefined) return own;
  const fitting = stalestWithin(own, { ...machineResources(), seconds: budgetSeconds }, record);
  if (fitting.length === 0)
    throw new Error(`No suite fits into ${values.budget}. Without --budget, --list shows their times.`);
  const tooLong = own.filter(
    (suite) => record.isStale(suite) && (record.entryOf(suite)?.wallSeconds ?? 0) > budgetSeconds,
  );
  if (tooLong.length > 0)
    console.log(
      `${wrap(`Stale, but longer than ${values.budget}: ${tooLong.map(({ name }) => name).join(", ")}.`)}\n`,
    );
  return fitting;
}

/** Returns what records each result, and what says at the end whether that worked. */
function recorder(): { add(result: SuiteResult): void; note(): string | false } {
  const wasAtCommit = record.isAtCommit();
  let note: string | false = false;
  return {
    add(result) {
      const { suite } = result;
      if (!suites.includes(suite) || !(values.record || suite.tier === "slow")) return;
      if (wasAtCommit && record.isAtCommit()) {
        if (record.add(result, suites)) note ||= `Commit ${RECORD_FILE}, which now has these results.`;
      } else
        note = `${RECORD_FILE} takes only the results of a commit. Commit your changes, and repeat this command: passes are reused.`;
    },
    note: () => note,
  };
}

/** Returns the exit code: 1 after a failure, and 130 if the user interrupted a run that had none. */
async function run(chosen: readonly Suite[], plan?: ChangedPlan): Promise<number> {
  const isCi = values.ci || process.env.CI === "true";
  const interrupted = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => interrupted.abort());
  const limit = isCi && !values.slow ? AbortSignal.timeout(CI_LIMIT_MINUTES * 60_000) : undefined;
  const secondsLeft = (): number => (budgetSeconds ?? Infinity) - performance.now() / 1000;
  const budget =
    budgetSeconds === undefined
      ? undefined
      : AbortSignal.timeout(Math.max(0, Math.floor(secondsLeft() * 1000)));
  const signal = AbortSignal.any([interrupted.signal, limit, budget].filter((each) => each !== undefined));
  setMaxListeners(0, signal);
  if (values.full) process.env.DEKUPER_TEST_FULL = "1";
  if (values.stress) startBusyLoop();
  for (const folder of await TemporaryFolder.sweep())
    console.log(`Ended what a killed test run left running in ${folder}.`);

  const { jobs, clusters } = parallelismFor();
  const [recording, printing] = [recorder(), progress({ isVerbose: values.verbose, showsFailures: !isCi })];
  console.log(HEADER);
  const results = await runSuites(chosen, {
    preparations,
    passes: new Passes(passesFolder, root),
    reusesPasses: !isCi,
    isStrict: values.ci,
    jobs: values.stress ? 2 * jobs : jobs,
    clusters,
    memoryBytes: machineResources().memoryBytes,
    costOf: (suite) => record.entryOf(suite),
    isTooLate: (suite) => !suite.prepares && estimateOf(suite, record).wallSeconds > secondsLeft(),
    signal,
    ...printing,
    onResult(result) {
      printing.onResult(result);
      recording.add(result);
    },
  });
  // A CI log is read from its end.
  if (isCi) for (const result of results) if (result.report !== "") console.log(reportOf(result));
  const hasFailed = results.some(({ failed }) => failed > 0);
  // The list of heavier suites would push a failure off the screen.
  if (plan && !hasFailed) printRemaining(plan);

  const finished = results.filter(({ suite, state }) => !suite.prepares && state !== "interrupted");
  const unfinished = `${chosen.length - finished.length} of ${chosen.length} suites unfinished`;
  const notes = [
    results.some(({ state }) => state === "unchanged") &&
      'Suites marked "same" passed earlier with the same files, and count in the total.',
    limit?.aborted &&
      `The run failed: it reached its limit of ${CI_LIMIT_MINUTES} minutes with ${unfinished}.`,
    interrupted.signal.aborted &&
      `Interrupted with ${unfinished}.${isCi ? "" : " The same command resumes."}`,
    budget &&
      finished.length < chosen.length &&
      !interrupted.signal.aborted &&
      `The budget left ${unfinished}.`,
    recording.note(),
    chosen.some(({ tier }) => tier === "slow") && stalenessOf(suites, record),
    `The run took ${(performance.now() / 60_000).toFixed(1)} minutes.`,
    plan?.tests.length === 0 &&
      "No test ran: the change has no light tests. The total counts only static checks.",
  ].filter((note) => typeof note === "string");
  console.log(`\n${summaryOf(results, notes, values.verbose)}`);
  if (limit?.aborted || hasFailed) return 1;
  return interrupted.signal.aborted ? 130 : 0;
}
