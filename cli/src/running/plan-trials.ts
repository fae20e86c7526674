import { existsSync } from "node:fs";
import { join } from "node:path";
import type { NamedRun, PreparedTask, Run, TrialValues } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import type { TaskFile } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { type Figures, readFigures } from "../output/figures.ts";
import type { Session } from "../session.ts";
import { ask, type Choice } from "./choice.ts";
import { readTask } from "./find-offers.ts";
import { goOnWith, goOnWithEnded } from "./go-on.ts";
import { keepingOf } from "./keeping.ts";
import { isWorkOf, type Namesake, namesakesOf, namesakeWords, runExists } from "./namesakes.ts";

export interface Trial {
  readonly name: string;
  readonly values: TrialValues;
  readonly folder: string;
  readonly figures: Figures;
  /** Undefined if the command succeeded. */
  readonly problem?: string;
  /** True if the log was kept out of a public copy of the result. */
  readonly isLogWithheld?: boolean;
}

/** A trial before the sweep hires. Without `earlier` and `run`, it needs a provider. */
export interface PlannedTrial {
  readonly trial: Trial;
  readonly task: PreparedTask;
  /** How it ended last time. */
  readonly earlier?: Pick<Trial, "figures" | "problem"> | undefined;
  /** The run to follow. */
  readonly run?: Run | undefined;
  /** The running run of its name that must be stopped first. */
  readonly replaces?: NamedRun | undefined;
  /** True if the user pays for running runs of its name too. */
  readonly isAdded?: boolean;
}

/**
 * Finds what became of each trial so far. Unchanged trials go on; one choice holds for all that run under the name of a
 * changed trial. Checks all folders, because no trial is paid before all can be stored.
 */
export async function planTrials(
  context: CommandContext,
  trials: readonly { readonly file: TaskFile; readonly values: TrialValues }[],
  { path, to, given }: { readonly path: string; readonly to: string; readonly given: Choice | undefined },
): Promise<PlannedTrial[]> {
  const session = await context.session();
  const quiet = context.quietly();
  const read: (PlannedTrial & { readonly others: readonly Namesake[] })[] = [];
  for (const { file, values } of trials) {
    const task = await readTask(quiet, path, { file });
    const trial: Trial = { name: file.name, values, folder: join(to, file.name), figures: new Map() };
    const earlier = await earlierOf(session, task, trial.folder);
    const found = earlier ? [] : await namesakesOf(session, task, context.signal);
    const run = found.find(({ work }) => work === "same")?.record;
    read.push({ trial, task, earlier, run, others: run ? [] : found });
  }
  const choice = await chooseForAll(
    context,
    read.map(({ others }) => others),
    given,
  );
  const planned: PlannedTrial[] = [];
  for (const { others, ...next } of read) {
    const { trial, task, earlier } = next;
    const [other] = others;
    const running = next.run ?? (choice === "follow" ? other?.record : undefined);
    const run = running
      ? await goOnWith(quiet, running)
      : earlier || other
        ? undefined
        : await goOnWithEnded(quiet, task, path);
    if (earlier === undefined) await folderSink(trial.folder, { salt: (run ?? task).spec.salt });
    planned.push({
      ...next,
      run,
      replaces: choice === "replace" ? other?.run : undefined,
      isAdded: choice === "both",
    });
  }
  return planned;
}

/** Decides about the running runs that have the names of changed trials. Throws `RUN_EXISTS`. */
async function chooseForAll(
  context: CommandContext,
  byTrial: readonly (readonly Namesake[])[],
  given: Choice | undefined,
): Promise<Choice | undefined> {
  const session = await context.session();
  const taken = byTrial.filter((others) => others.length > 0);
  const [first] = taken;
  if (first === undefined) return given;
  if (given === undefined && !context.out.isInteractive) throw runExists(session, first);
  const choice =
    given ?? (await ask(context, taken.map((others) => namesakeWords(session, others)).join("\n")));
  const unclear = taken.find(
    (others) => others.length > 1 || (choice === "follow" && others[0]?.record === undefined),
  );
  if (unclear !== undefined && choice !== "both") throw runExists(session, unclear);
  return choice;
}

/** Returns how an earlier run of the same trial ended, if its result is still in the folder. */
async function earlierOf(session: Session, task: PreparedTask, folder: string) {
  for (const run of existsSync(folder) ? await session.runs.all() : []) {
    const { isSettled, outcome, folder: kept } = keepingOf(session, run.taskId) ?? {};
    if (!isSettled || outcome === undefined || kept !== folder || !(await isWorkOf(session, run, task)))
      continue;
    const problem = "It did not succeed last time. Delete its folder to try the same again.";
    return { figures: await readFigures(join(folder, "output")), ...(outcome !== "Success" && { problem }) };
  }
  return undefined;
}
