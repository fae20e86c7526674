import { resolve } from "node:path";
import { endWords, type NamedRun, providersOf, taskOfTrial, trialsOf, trialWords } from "@dekuper/client";
import { readTaskFile } from "@dekuper/client/node";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { readFigures } from "../output/figures.ts";
import type { Answer } from "../run.ts";
import { Briefing, briefingJson } from "../running/briefing.ts";
import { givenChoice } from "../running/choice.ts";
import { followAll } from "../running/follow-all.ts";
import { hire, present } from "../running/hire.ts";
import { keepHere } from "../running/keeping.ts";
import { offersAfter, stopReplaced } from "../running/make-room.ts";
import { claimName } from "../running/name-claim.ts";
import type { Offers } from "../running/offers.ts";
import { type PlannedTrial, planTrials, type Trial } from "../running/plan-trials.ts";
import { learnEnd } from "../running/run-notes.ts";
import type { NamedTask, StartOptions } from "../running/start.ts";
import { withTaskFlags } from "../running/task-flags.ts";
import { resultExitCode, saveResult } from "./result.ts";
import { answerOf } from "./sweep-answer.ts";
import { dearestTrial, sweepWords } from "./sweep-words.ts";

/**
 * Runs a task once for each combination of values, as many at a time as find a provider, and compares what they measured.
 * Calls `save` when the first trial has a provider.
 */
export async function sweep(
  context: CommandContext,
  { path, file: parsed }: NamedTask,
  save: () => Promise<void>,
  options: StartOptions & { readonly sweep: readonly string[]; readonly metric?: string | undefined },
): Promise<Answer> {
  if (options.resume)
    throw new DekuperError("USAGE", "--resume goes with a single run, not with --sweep.", {
      hint: "The same command without --resume follows the trials that run, and starts the missing ones.",
    });
  const given = givenChoice(options);
  const combinations = trialsOf(options.sweep);
  const file = (await withTaskFlags(context, path, parsed)) ?? (await readTaskFile(path));
  const trials = combinations.map((values, index) => ({
    values,
    file: taskOfTrial(file, index + 1, values),
  }));
  const to = resolve(options.to ?? `${file.name}-sweep`);
  const releases: (() => void)[] = [];
  try {
    for (const trial of trials) releases.push(await claimName(context, trial.file.name, given === "both"));
    context.progress.step("reading the task and its inputs");
    const planned = await planTrials(context, trials, { path, to, given });
    return await runTrials(context, planned, { path, metric: options.metric }, async (index) => {
      releases[index]?.();
      if (index === 0) await save();
    });
  } finally {
    for (const release of releases) release();
  }
}

/** Hires for the trials one after the other, and follows them all. Calls `onBegun` when a trial has a provider. */
async function runTrials(
  context: CommandContext,
  planned: readonly PlannedTrial[],
  { path, metric }: { readonly path: string; readonly metric: string | undefined },
  onBegun: (index: number) => Promise<void>,
): Promise<Answer> {
  const { out, progress, signal } = context;
  const fresh = planned.filter(({ earlier, run }) => earlier === undefined && run === undefined);
  const stopped = fresh.flatMap(({ replaces }) => replaces ?? []);
  const agreed = fresh[0] && (await agreeToAll(context, fresh[0], fresh.length, stopped));
  const rateCap = agreed?.rateCap;
  await stopReplaced(context, stopped);
  const done: Promise<Trial>[] = [];
  let ended = 0;
  try {
    for (const [index, next] of planned.entries()) {
      progress.step(
        `${index} of ${planned.length} trials have begun`,
        `next is ${trialWords(next.trial.values)}`,
      );
      const trial = await begin(context, path, {
        ...next,
        task: { ...next.task, ...(rateCap && { rateCap }) },
      });
      await onBegun(index);
      const told = trial.ended.finally(() =>
        progress.step(`${++ended} of ${planned.length} trials have ended`),
      );
      told.catch(() => undefined); // the sweep reports errors itself
      done.push(told);
    }
    const task = (fresh[0] ?? planned[0])?.task;
    return answerOf(await Promise.all(done), metric, task ? briefingJson(task, agreed?.found) : {});
  } catch (error) {
    progress.clear();
    if (signal.aborted && done.length > 0)
      out.note("The trials that have started go on. Run the same command to follow them again.");
    throw error;
  }
}

/** Waits for a price, shows what the trials will run, and asks on a terminal. `rateCap`: the hourly price of a trial that the user agreed to. */
async function agreeToAll(
  context: CommandContext,
  { task, trial }: PlannedTrial,
  trials: number,
  stopped: readonly NamedRun[],
): Promise<{ readonly found: Offers; readonly rateCap?: bigint }> {
  const { out } = context;
  const found = { ...(await offersAfter(context, task, { stopped, isPatient: true })), trials };
  const { ratePerHour } = present(context, found, { briefing: new Briefing(context) });
  for (const words of sweepWords(found, trial.values)) out.tell(words);
  if (!out.isInteractive) return { found };
  const cost = dearestTrial(found) ?? { ratePerHour };
  await context.confirm(`Run ${trials} trials like this one?`);
  const isCapped = task.rateCap !== undefined && task.rateCap < cost.ratePerHour;
  return { found, rateCap: isCapped ? task.rateCap : cost.ratePerHour };
}

/** Hires a provider for a trial as soon as one is free. */
async function begin(
  context: CommandContext,
  path: string,
  { trial, task, earlier, run: found, isAdded }: PlannedTrial,
): Promise<{ readonly ended: Promise<Trial> }> {
  if (earlier !== undefined) return { ended: Promise.resolve({ ...trial, ...earlier }) };
  const session = await context.session();
  const quiet = context.quietly();
  const run =
    found ?? (await hire(quiet, { task, file: path, isPatient: true, isAdded, asking: context })).run;
  keepHere(session, run.taskId, trial);
  context.progress.clear();
  context.out.note(`${trial.name}: ${trialWords(trial.values)} at ${providersOf(run)}`);
  const follow = async (): Promise<Trial> => {
    try {
      const { last, over } = await followAll(quiet, run, { file: path, task, folder: trial.folder });
      const ended = learnEnd(session, run.taskId, over.status?.ended);
      if (over.status?.result === undefined) return { ...trial, problem: over.words };
      const result = await saveResult(quiet, session, last, trial.folder, task.copyTo, task.publicLog);
      const { statement, isLogWithheld } = result;
      const measured = {
        ...trial,
        figures: await readFigures(result.outputPath),
        ...(isLogWithheld && { isLogWithheld }),
      };
      if (statement.outcome !== "Success")
        return { ...measured, problem: endWords({ result: { statement }, ended }) };
      if (resultExitCode(result) === 0) return measured;
      return { ...measured, problem: "Files of its output were left out. Raise `output.maxSize`." };
    } catch (error) {
      if (context.signal.aborted || !isDekuperError(error)) throw error;
      return { ...trial, problem: error.message };
    }
  };
  return { ended: follow() };
}
