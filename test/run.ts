/**
 * Runs every suite and ends with "N passed, N failed, N skipped". `--only lint,contracts` runs some groups or suites, `--list` names the
 * suites, and `--slow` takes those of `npm run test:slow`. `--only` also runs a group that has only slow tests. A suite that passed on this machine is not run again while its files
 * stay the same, unless CI=true. `--stress 20` repeats the suites under stress, from `--seed` on.
 */
import { parseArgs, styleText } from "node:util";
import { Passes, passesFolder } from "./lib/passes.ts";
import { CLUSTER_SUITES, root, runSuite, type Suite, type SuiteResult, type Write } from "./lib/run-suite.ts";
import { startBusyLoop, underStress } from "./lib/stress.ts";
import { summaryOf } from "./lib/summary.ts";
import { TemporaryFolder } from "./lib/temporary-folder.ts";
import { preparations, quickSuites, slowSuites } from "./suites.ts";

const isCi = process.env.CI === "true";
/** CI ends a run after 90 minutes without a report, so the run ends itself before. */
const CI_LIMIT_MS = 85 * 60_000;

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    list: { type: "boolean", default: false },
    slow: { type: "boolean", default: false },
    stress: { type: "string" },
    seed: { type: "string", default: "1" },
  },
});
/** Suites that run at a time. */
const JOBS = values.stress ? 6 : 3;
const isSlowOnly = (group: string): boolean => !quickSuites.some((suite) => suite.group === group);
const named = slowSuites.filter(({ group }) => isSlowOnly(group) && values.only?.split(",").includes(group));
const suites = values.slow ? slowSuites : [...quickSuites, ...named];
const groups = [...new Set(suites.map(({ group }) => group))];
const wanted = values.only?.split(",") ?? groups;
const isWanted = ({ group, name }: Suite): boolean => wanted.includes(group) || wanted.includes(name);
const unknown = wanted.filter((word) => !suites.some(({ group, name }) => word === group || word === name));
if (unknown.length > 0) {
  console.error(`There is no group ${unknown.join(", ")}. The groups are ${groups.join(", ")}.`);
  process.exit(2);
}
if (![values.stress ?? "1", values.seed].every((text) => /^[1-9]\d{0,8}$/.test(text))) {
  console.error("--stress and --seed take whole numbers from 1.");
  process.exit(2);
}
const needing = suites.filter(isWanted).map(({ group }) => group);
const once = [
  ...preparations.filter(({ neededBy }) => neededBy?.some((group) => needing.includes(group))),
  ...suites.filter(isWanted),
];
const chosen = values.stress ? underStress(once, Number(values.stress), Number(values.seed)) : once;
if (values.list) {
  for (const { group, name } of chosen) console.log(`${group.padEnd(12)} ${name}`);
  process.exit(0);
}

const passes = new Passes(passesFolder, root);
const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => interrupted.abort());
const timer = isCi ? setTimeout(() => interrupted.abort(), CI_LIMIT_MS) : undefined;

/** Prints whole lines that begin with the suite's name. */
function linesOf(name: string): { write: Write; end(): void } {
  let rest = "";
  const print = (line: string) => console.log(`${styleText("dim", `${name} |`)} ${line}`);
  return {
    write(text) {
      const lines = (rest + text).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) print(line);
    },
    end() {
      if (rest !== "") print(rest);
    },
  };
}

/** Runs a suite; returns undefined if it passed before with the same files. */
async function run(suite: Suite): Promise<SuiteResult | undefined> {
  const digest = await passes.digestOf(suite);
  const before = digest === undefined || isCi ? undefined : await passes.find(digest);
  if (before !== undefined) {
    console.log(`-- ${suite.name}: unchanged since it passed, not run (${before} tests)`);
    return undefined;
  }
  console.log(styleText("bold", `\n== ${suite.group}: ${suite.name}`));
  const lines = linesOf(suite.name);
  const result = await runSuite(suite, lines.write, interrupted.signal);
  lines.end();
  const { passed, failed, seconds, leftovers } = result;
  for (const left of leftovers) console.log(`-- ${suite.name} left behind: ${left}`);
  console.log(`-- ${suite.name}: ${passed} passed, ${failed} failed in ${seconds.toFixed(0)} s`);
  // Files may have changed while the suite ran.
  if (digest !== undefined && failed === 0 && digest === (await passes.digestOf(suite)))
    await passes.remember(digest, passed);
  return result;
}

/** Runs the first suite in the list that may run, until all have. Returns the results in the list's order. */
async function runAll(): Promise<(SuiteResult | undefined)[]> {
  const waiting = [...chosen];
  const running = new Map<Suite, Promise<void>>();
  const results = new Map<Suite, SuiteResult | undefined>();
  const mayRun = ({ group, hasClusters = false }: Suite) => {
    const others = [...running.keys()];
    // Clusters wait for every preparation: beside a compiler, their idle parts would take much of the processor for long.
    const isPrepared = ![...waiting, ...others].some(
      ({ neededBy }) => neededBy !== undefined && (hasClusters || neededBy.includes(group)),
    );
    return isPrepared && !(hasClusters && others.filter((one) => one.hasClusters).length >= CLUSTER_SUITES);
  };
  while (waiting.length > 0 && !interrupted.signal.aborted) {
    const next = running.size < JOBS ? waiting.find(mayRun) : undefined;
    if (next === undefined) {
      await Promise.race(running.values());
      continue;
    }
    waiting.splice(waiting.indexOf(next), 1);
    const ran = run(next).then((result) => {
      results.set(next, result);
      running.delete(next);
    });
    running.set(next, ran);
  }
  await Promise.all(running.values());
  return chosen.flatMap((suite) => (results.has(suite) ? [results.get(suite)] : []));
}

for (const folder of await TemporaryFolder.sweep())
  console.log(`-- ended what a killed test run left running in ${folder}`);

if (values.stress) startBusyLoop();
const ended = await runAll();
clearTimeout(timer);
const results = ended.filter((result) => result !== undefined);

const unchanged = ended.length - results.length;
const notes = [
  ...(unchanged > 0 ? [`Suites that are unchanged since they passed, and were not run: ${unchanged}.`] : []),
  ...(interrupted.signal.aborted ? ["The run was ended early: some suites have not run."] : []),
  `The run took ${(performance.now() / 60_000).toFixed(1)} minutes.`,
];
console.log(`\n${summaryOf(results, notes)}`);
process.exitCode = results.every(({ failed }) => failed === 0) && !interrupted.signal.aborted ? 0 : 1;
