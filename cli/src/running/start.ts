import { setTimeout as sleep } from "node:timers/promises";
import type { NamedRun, PreparedTask, Run } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { DekuperError, type TaskFile } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { CommandContext } from "../context.ts";
import { Briefing, briefingJson } from "./briefing.ts";
import { type Choice, type ChoiceOptions, choose, givenChoice } from "./choice.ts";
import { FOLLOWED_RUN } from "./detach.ts";
import { readTask } from "./find-offers.ts";
import { goOnWith, goOnWithEnded } from "./go-on.ts";
import { type Hiring, hire, present } from "./hire.ts";
import { followerOf, keepingOf } from "./keeping.ts";
import { keptUntilOf, runOnKept } from "./kept-machine.ts";
import { offersAfter, stopReplaced } from "./make-room.ts";
import { claimName } from "./name-claim.ts";
import { namesakesOf } from "./namesakes.ts";
import { lastRunOf } from "./project.ts";
import { resumedTask } from "./resume.ts";
import { unusedWorkWords } from "./resume-offer.ts";
import { saltOf } from "./salt.ts";

/** A task from the command line. */
export interface NamedTask {
  /** Of its task file. */
  readonly path: string;
  /** New text for the task file, or undefined if it need not change. */
  readonly text?: string;
  /** The parsed `text`. */
  readonly file?: TaskFile;
}

/** The flags of `dekuper run` that decide whether and what it hires. */
export interface StartOptions extends ChoiceOptions {
  readonly to?: string | undefined;
  readonly wait?: boolean | undefined;
  readonly resume?: boolean | undefined;
}

export type Start =
  | {
      readonly kind: "own";
      readonly run: Run;
      readonly task: PreparedTask;
      /** What the user was told before the hire, as JSON. */
      readonly told: object;
      /** False if the user follows a run that began before the task was changed. */
      readonly isAsWritten: boolean;
    }
  /** Another machine or process looks after the run, so this one can only show its log. */
  | { readonly kind: "watched"; readonly run: NamedRun; readonly isFollowedHere: boolean };

/** Interval between looks at another process, in milliseconds. */
const LOOK_MS = 200;

/**
 * Calls `next` with the run that `dekuper run` follows: a running one of the task's name, an ended one whose result is missing, or
 * a new one. Other commands on this machine wait with that name until `next` has recorded who follows the run.
 */
export async function startOrFollow<Result>(
  context: CommandContext,
  wanted: NamedTask,
  options: StartOptions,
  next: (start: Start) => Promise<Result>,
): Promise<Result> {
  const given = givenChoice(options);
  const session = await context.session();
  const task = await readTask(context, wanted.path, {
    file: wanted.file,
    salt: await saltOf(session, wanted.path),
  });
  const own = context.env[FOLLOWED_RUN];
  if (own) return next(await followed(await backgroundRun(context, own as Hex), task, options));
  const release = await claimName(context, task.spec.name, given === "both");
  try {
    return await next(await decide(context, wanted, task, { ...options, given }));
  } finally {
    release();
  }
}

async function backgroundRun(context: CommandContext, taskId: Hex): Promise<Run> {
  const run = await (await context.session()).runs.load(taskId);
  if (run !== undefined) return goOnWith(context, run);
  throw new DekuperError("NOT_FOUND", `This machine has no record of run ${taskId}.`, {
    hint: `\`dekuper logs ${taskId.slice(0, 10)} -f\` follows it.`,
  });
}

async function decide(
  context: CommandContext,
  wanted: NamedTask,
  task: PreparedTask,
  { given, ...options }: StartOptions & { readonly given: Choice | undefined },
): Promise<Start> {
  const session = await context.session();
  if (given === "both") return hired(context, wanted, task, { ...options, isAdded: true });
  const again = options.resume ? undefined : await runOnKept(context, task, wanted.path, options.to);
  if (again !== undefined) {
    for (const { message } of task.warnings ?? []) context.out.tell(message, "yellow");
    return { kind: "own", run: again, task, told: briefingJson(task), isAsWritten: true };
  }
  const [first, ...rest] = await namesakesOf(session, task, context.signal);
  if (first === undefined) {
    const ended = given || options.resume ? undefined : await goOnWithEnded(context, task, wanted.path);
    return ended ? followed(ended, task, options) : hired(context, wanted, task, options);
  }
  // Its result is here, and it only waits for a task that it can take.
  if (rest.length === 0 && keptUntilOf(session, first.run.taskId) !== undefined)
    return hired(context, wanted, task, { ...options, replaces: first.run });
  const { choice, other } = await choose(context, [first, ...rest], given);
  if (choice === "both") return hired(context, wanted, task, { ...options, isAdded: true });
  if (choice === "replace") return hired(context, wanted, task, { ...options, replaces: other.run });
  const isFollowedHere = followerOf(keepingOf(session, other.run.taskId)) !== undefined;
  if (other.record === undefined || isFollowedHere)
    return { kind: "watched", run: other.run, isFollowedHere };
  return followed(await goOnWith(context, other.record), task, options, other.work === "same");
}

async function followed(
  run: Run,
  task: PreparedTask,
  { to }: StartOptions,
  isAsWritten = true,
): Promise<Start> {
  if (to !== undefined) await folderSink(to, { salt: run.spec.salt });
  return {
    kind: "own",
    run,
    task,
    told: briefingJson(isAsWritten ? task : { spec: run.spec, secrets: run.secrets }),
    isAsWritten,
  };
}

async function hired(
  context: CommandContext,
  { path, file }: NamedTask,
  read: PreparedTask,
  options: StartOptions & { readonly isAdded?: boolean; readonly replaces?: NamedRun },
): Promise<Start> {
  const session = await context.session();
  const { to, replaces, isAdded, wait: isPatient = false } = options;
  const checkFolder = async (salt: Hex) => to !== undefined && (await folderSink(to, { salt }));
  const prepare = async () =>
    options.resume
      ? resumedTask(context, { path, file, earlier: await lastRunOf(session, path, read.spec.name) })
      : { task: read, resume: undefined };
  const briefing = new Briefing(context);
  const unused = options.resume ? undefined : await unusedWorkWords(session, path, read.spec.name);
  if (unused !== undefined) {
    context.progress.clear();
    context.out.warn(unused);
  }
  let replaced: Hiring["replaced"];
  if (replaces !== undefined) {
    // What a resumed task begins with is final only once the old run has ended.
    const { task } = await prepare();
    await checkFolder(task.spec.salt);
    const found = await offersAfter(context, task, { stopped: [replaces], isPatient });
    const { terms, ratePerHour } = present(context, found, { briefing });
    if (context.out.isInteractive) await context.confirm(`Stop it and hire ${terms}?`);
    await stopReplaced(context, [replaces]);
    if (options.resume) await awaitFollower(context, replaces);
    replaced = { run: replaces, ratePerHour };
  }
  const { task, resume } = await prepare();
  await checkFolder(task.spec.salt); // before anything is paid
  const { run, found } = await hire(context, {
    task,
    file: path,
    resume,
    briefing,
    isPatient,
    isAdded,
    replaced,
  });
  return { kind: "own", run, task, told: briefingJson(task, found, resume), isAsWritten: true };
}

/** Waits until the process that follows a run has its result, and has left its folders. */
export async function awaitFollower(context: CommandContext, { taskId }: NamedRun): Promise<void> {
  const session = await context.session();
  while (followerOf(keepingOf(session, taskId)) !== undefined) {
    context.progress.step(`waiting for the result of ${taskId.slice(0, 10)}`);
    await sleep(LOOK_MS, undefined, { signal: context.signal });
  }
}
