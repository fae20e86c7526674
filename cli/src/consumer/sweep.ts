import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { endWords, isSameWork, type PreparedTask, providersOf } from "@dekuper/client";
import { folderSink, readTaskFile } from "@dekuper/client/node";
import { isDekuperError, type TaskFile } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { formatCost } from "../output/format.ts";
import { printTable } from "../output/table.ts";
import type { Answer } from "../run.ts";
import { followAll } from "../running/follow-all.ts";
import { goOn } from "../running/go-on.ts";
import { hire } from "../running/hire.ts";
import { keepingOf } from "../running/keeping.ts";
import { compare, taskOfTrial, trialsOf, type Values, wordsOf } from "../running/trials.ts";
import type { Session } from "../session.ts";
import { type Figures, readFigures } from "./figures.ts";
import { askProviders, problemOf, readTask, waitForProvider } from "./find-offers.ts";
import { costWith, hiredOf, printOffers } from "./offers.ts";
import { saveResult } from "./result.ts";
import type { NamedTask } from "./script.ts";

interface Trial {
  readonly name: string;
  readonly values: Values;
  readonly folder: string;
  readonly figures: Figures;
  /** Undefined if the command succeeded. */
  readonly problem?: string;
}

/**
 * Runs a task once for each combination of values, as many at a time as find a provider, and compares what they measured.
 * Calls `save` when the first trial has a provider.
 */
export async function sweep(
  context: CommandContext,
  { path, file: parsed }: NamedTask,
  save: () => Promise<void>,
  options: { readonly sweep: readonly string[]; readonly metric?: string | undefined; readonly to?: string },
): Promise<Answer> {
  const trials = trialsOf(options.sweep);
  const file = parsed ?? (await readTaskFile(path));
  const to = resolve(options.to ?? `${file.name}-sweep`);
  const { out, progress, signal } = context;
  progress.step("reading the task and its inputs");
  const planned: Planned[] = [];
  for (const [index, values] of trials.entries())
    planned.push(await planTrial(context.quietly(), path, taskOfTrial(file, index + 1, values), values, to));
  const fresh = planned.filter(({ earlier, run }) => earlier === undefined && run === undefined);
  const rateCap =
    out.isInteractive && fresh[0] ? await confirmAll(context, fresh[0].task, fresh.length) : undefined;
  const done: Promise<Trial>[] = [];
  let ended = 0;
  try {
    for (const [index, next] of planned.entries()) {
      progress.step(
        `${index} of ${trials.length} trials have begun`,
        `next is ${wordsOf(next.trial.values)}`,
      );
      const trial = await begin(context, path, {
        ...next,
        task: { ...next.task, ...(rateCap && { rateCap }) },
      });
      if (index === 0) await save();
      const told = trial.ended.finally(() =>
        progress.step(`${++ended} of ${trials.length} trials have ended`),
      );
      told.catch(() => undefined); // the sweep reports errors itself
      done.push(told);
    }
    return answerOf(await Promise.all(done), options.metric);
  } catch (error) {
    progress.clear();
    if (signal.aborted && done.length > 0)
      out.note("The trials that have started go on. Run the same command to follow them again.");
    throw error;
  }
}

/** Waits for a price and asks the user. Returns the highest hourly price of a trial that they agreed to. */
async function confirmAll(context: CommandContext, task: PreparedTask, trials: number) {
  const { out } = context;
  const found = await waitForProvider(context, await askProviders(context, task));
  printOffers(out, found);
  out.line();
  // Each trial may fill its providers, so that the next one takes dearer ones.
  const offers = found.offers
    .slice(0, trials * found.hires)
    .sort((a, b) => Number(b.ratePerHour - a.ratePerHour));
  const dearest = hiredOf({ ...found, offers });
  if (dearest === undefined) throw problemOf(found);
  const cost = costWith(dearest, found);
  out.line(`All ${trials} trials cost ${formatCost(cost.atMost * BigInt(trials), found.token)} at most.`);
  await context.confirm(`Run ${trials} trials like this one?`);
  return task.rateCap !== undefined && task.rateCap < cost.ratePerHour ? task.rateCap : cost.ratePerHour;
}

type Planned = Awaited<ReturnType<typeof planTrial>>;

/** Finds what became of a trial so far. Checks its folder, because no trial is paid before all can be stored. */
async function planTrial(quiet: CommandContext, path: string, file: TaskFile, values: Values, to: string) {
  const task = await readTask(quiet, path, { file });
  const trial: Trial = { name: file.name, values, folder: join(to, file.name), figures: new Map() };
  const earlier = await earlierOf(await quiet.session(), task, trial.folder);
  const run = earlier ? undefined : await goOn(quiet, task, path);
  if (earlier === undefined) await folderSink(trial.folder, { salt: (run ?? task).spec.salt });
  return { trial, task, earlier, run };
}

/** Hires a provider for a trial as soon as one is free. */
async function begin(
  context: CommandContext,
  path: string,
  { trial, task, earlier, run: found }: Planned,
): Promise<{ readonly ended: Promise<Trial> }> {
  if (earlier !== undefined) return { ended: Promise.resolve({ ...trial, ...earlier }) };
  const quiet = context.quietly();
  const run = found ?? (await hire(quiet, task, true));
  context.progress.clear();
  context.out.note(`${trial.name}: ${wordsOf(trial.values)} at ${providersOf(run)}`);
  const follow = async (): Promise<Trial> => {
    try {
      const { last, over } = await followAll(quiet, run, { file: path, task, folder: trial.folder });
      if (over.status?.result === undefined) return { ...trial, problem: over.words };
      const { statement, outputPath } = await saveResult(
        quiet,
        await context.session(),
        last,
        trial.folder,
        task.copyTo,
      );
      const figures = await readFigures(outputPath);
      if (statement.outcome === "Success") return { ...trial, figures };
      return { ...trial, figures, problem: endWords({ result: { statement } }) };
    } catch (error) {
      if (context.signal.aborted || !isDekuperError(error)) throw error;
      return { ...trial, problem: error.message };
    }
  };
  return { ended: follow() };
}

/** Returns how an earlier run of the same trial ended, if its result is still in the folder. */
async function earlierOf(session: Session, task: PreparedTask, folder: string) {
  for (const run of existsSync(folder) ? await session.runs.all() : []) {
    const { isSettled, outcome, folder: kept } = keepingOf(session, run.taskId) ?? {};
    if (!isSettled || outcome === undefined || kept !== folder || !(await isSameWork(run, task))) continue;
    const problem = "It did not succeed last time. Delete its folder to try the same again.";
    return { figures: await readFigures(join(folder, "output")), ...(outcome !== "Success" && { problem }) };
  }
  return undefined;
}

function answerOf(trials: readonly Trial[], wanted: string | undefined): Answer {
  const { metric, isHigherBetter, ranked } = compare(trials, wanted);
  const [best] = ranked;
  const names = Object.keys(trials[0]?.values ?? {});
  const json = ranked.map(({ figures: _, ...trial }) => trial);
  return {
    json: { metric: metric || null, best: best?.value === undefined ? null : json[0], trials: json },
    exitCode: trials.some(({ problem }) => problem !== undefined) ? 1 : 0,
    print: (out) => {
      out.line();
      const titles = ["TRIAL", ...names, metric || "METRIC"].map((title) => ({ title }));
      printTable(
        out,
        [...titles, { title: "RESULT", wraps: true }],
        ranked.map(({ name, values, value, problem }) => [
          name,
          ...names.map((variable) => values[variable] ?? ""),
          value === undefined ? "-" : String(Number(value.toPrecision(6))),
          problem ?? "succeeded",
        ]),
      );
      const failed = trials.find(({ problem }) => problem !== undefined);
      if (best?.value === undefined && failed !== undefined) return out.next(`dekuper logs ${failed.name}`);
      out.line();
      if (best?.value === undefined)
        return out.line("There is nothing to compare: the task wrote no metrics to /output/metrics.jsonl.");
      const which = isHigherBetter ? "highest" : "lowest";
      out.line(`${out.bold(wordsOf(best.values))} has the ${which} ${metric}. Its result: ${best.folder}`);
      out.next(`dekuper show ${best.name}`);
    },
  };
}
