/** Runs a tier of tests, and ends with "N passed, N failed, N skipped". */

import { setMaxListeners } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { type ChangedPlan, planFor } from "./lib/changed-plan.ts";
import { remainingReport } from "./lib/changed-report.ts";
import { changesIn } from "./lib/changes.ts";
import { Checkout, RECORD_FILE } from "./lib/checkout.ts";
import { Dependencies } from "./lib/dependencies.ts";
import { listingOf, stalenessOf } from "./lib/listing.ts";
import { machineResources, parallelismFor } from "./lib/parallelism.ts";
import { Passes, passesFolder } from "./lib/passes.ts";
import { progress } from "./lib/progress.ts";
import { TestRecord } from "./lib/record.ts";
import { root } from "./lib/run-suite.ts";
import { preparationsFor, select } from "./lib/selection.ts";
import { startBusyLoop, underStress } from "./lib/stress.ts";
import type { Suite, Tier } from "./lib/suite.ts";
import { HEADER, reportOf, summaryOf, wrap } from "./lib/summary.ts";
import { TemporaryFolder } from "./lib/temporary-folder.ts";
import { unassignedFiles } from "./lib/test-files.ts";
import { runSuites } from "./lib/test-run.ts";
import { preparations } from "./suites/preparations.ts";

const USAGE = `npm test -- [options]

  --changed [BASE]
               run types, lint and the light tests near uncommitted changes;
               with BASE, such as main, also near this branch's commits
  --only A,B   run these groups or suites
  --list       show when each suite passed and what it cost, and run nothing
  --stale      run the slow suites that have not passed on what they test today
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
      stale: flag,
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

// Some suites' commands depend on the size.
if (values.full) process.env.DEKUPER_TEST_FULL = "1";
const { suites } = await import("./suites.ts");

const checkout = new Checkout(root, passesFolder);
const record = orExit(() => new TestRecord(checkout, { isFull: values.full }));

if (values.help) console.log(USAGE);
else process.exitCode = await main();

async function main(): Promise<number> {
  orExit(checkArguments);
  const plan = values.changed ? orExit(planChanges) : undefined;
  if (values.changed && plan === undefined) return 0;
  const only = values.only?.flatMap((names) => names.split(","));
  const selected = plan ? [...plan.tests, ...plan.checks] : orExit(() => select(suites, chooseTiers(), only));
  const portion = values.stale ? selected.filter((suite) => record.isStale(suite)) : selected;
  if (portion.length === 0 && values.stale) {
    console.log("No test ran: none of these suites is stale.");
    return 0;
  }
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
  if (!values.slow && !values.stale) return ["quick"];
  // Whoever names a group wants all of it that `npm test` leaves out.
  return values.only === undefined ? ["slow"] : ["ci", "slow"];
}

function checkArguments(): void {
  const [unexpected] = positionals.slice(Number(values.changed));
  if (unexpected !== undefined)
    throw new Error(`Unexpected argument "${unexpected}". --help lists the options.`);
  if (values.changed && (values.only || values.ci || values.slow || values.stale))
    throw new Error(
      "--changed chooses the suites itself, so it cannot be combined with --only, --ci, --slow or --stale.",
    );
  if (![values.stress ?? "1", values.seed].every((text) => /^[1-9]\d{0,8}$/.test(text)))
    throw new Error("--stress and --seed take whole numbers from 1.");
  for (const { name, subject = [] } of suites)
    for (const path of subject)
      if (!existsSync(join(root, path)))
        throw new Error(`The subject of "${name}" names ${path}, which does not exist.`);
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
  const dependencies = Dependencies.of(checkout, changes.deleted);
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

/** Returns the exit code: 1 after a failure, and 130 if the user interrupted a run that had none. */
async function run(chosen: readonly Suite[], plan?: ChangedPlan): Promise<number> {
  const isCi = values.ci || process.env.CI === "true";
  const interrupted = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => interrupted.abort());
  const limit = isCi && !values.slow ? AbortSignal.timeout(CI_LIMIT_MINUTES * 60_000) : undefined;
  const signal = AbortSignal.any([interrupted.signal, ...(limit ? [limit] : [])]);
  setMaxListeners(0, signal);
  if (values.stress) startBusyLoop();
  for (const folder of await TemporaryFolder.sweep())
    console.log(`Ended what a killed test run left running in ${folder}.`);

  const { jobs, clusters } = parallelismFor();
  const printing = progress({ isVerbose: values.verbose, showsFailures: !isCi });
  let hasRecorded = false;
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
    signal,
    ...printing,
    onResult(result) {
      printing.onResult(result);
      const { suite } = result;
      if (suites.includes(suite) && (values.record || suite.tier === "slow") && record.add(result, suites))
        hasRecorded = true;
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
    hasRecorded && `Commit ${RECORD_FILE}, which now has these results.`,
    chosen.some(({ tier }) => tier === "slow") && stalenessOf(suites, record),
    `The run took ${(performance.now() / 60_000).toFixed(1)} minutes.`,
    plan?.tests.length === 0 &&
      "No test ran: the change has no light tests. The total counts only static checks.",
  ].filter((note) => typeof note === "string");
  console.log(`\n${summaryOf(results, notes, values.verbose)}`);
  if (limit?.aborted || hasFailed) return 1;
  return interrupted.signal.aborted ? 130 : 0;
}
