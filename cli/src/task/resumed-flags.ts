/** Gives `--resume` the machine of the run which it resumes, and the flags and arguments from that run's command line. */

import { existsSync } from "node:fs";
import { basename, isAbsolute, join, normalize, relative, resolve } from "node:path";
import type { RunOverview } from "@dekuper/client";
import { belongsToProject, isConcealed, type LocalRun } from "@dekuper/client/internal/runs";
import { describeCommand } from "@dekuper/client/internal/tasks";
import { readTaskFile } from "@dekuper/client/node";
import { originOf } from "@dekuper/client/node/internal/storage";
import { commandOf, splitAtArguments } from "@dekuper/project/command";
import { DekuperError, isDekuperError, isRemote, parseGpu, slugify } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { REPEATABLE_OPTION } from "../context/handler.ts";
import { containsPath } from "./edited-task.ts";
import type { Shell } from "./secret-references.ts";
import { type ResolvedTask, type TaskFlags, taskFlagsToArgs } from "./task-flags.ts";
import { taskOptions } from "./task-options.ts";

const SHELL_WORD = /(?:'[^']*'|\\.|[^\s'\\])+/gs;
/** The quoting that `formatRunCommand` writes, including its references to secrets. */
export const QUOTED_PART = /'([^']*)'|\\(.)|"\$\{(\w+):\?\}"/gs;

interface ResumeRequest {
  readonly resume: true | string;
  /** The value of `--name`. */
  readonly name: string | undefined;
  /** The command line without flags. */
  readonly line: string;
  readonly isSweep?: boolean | undefined;
  /** True with `--earlier`, which always means the newest run. */
  readonly isEarlier?: boolean | undefined;
}

interface ResumedRun {
  readonly local?: LocalRun | undefined;
  readonly run?: RunOverview;
}

/** Finds the run whose files `--resume` will take. Without `local`, it is a run of the app or of another machine. */
export async function findResumedRun(
  context: CommandContext,
  task: ResolvedTask,
  request: ResumeRequest,
): Promise<ResumedRun> {
  const { resume, isSweep } = request;
  const dekuper = await context.dekuper();
  const origin = originOf(task.path);
  const nameOf = ({ name, trial }: LocalRun) => (isSweep || trial?.replica ? trial?.sweep : name);
  // The lead stands for a task with roles.
  const ordered = (await dekuper.local.list()).filter(
    (one) => one.launched && !one.trial?.replica?.seat && belongsToProject(one, origin),
  );
  const name = resume === true ? await resumedNameOf(task, ordered, request, nameOf) : resume;
  const [newest, ...older] = ordered.filter((one) => name !== undefined && nameOf(one) === name);
  if (newest === undefined) {
    if (resume === true) return {};
    // The launch reports a run that does not exist.
    const run = await dekuper.find(resume).catch((error: unknown) => {
      if (!isDekuperError(error, "NOT_FOUND")) throw error;
    });
    return run ? { run, local: run.local?.launched && run.local } : {};
  }
  // A newer run that saved nothing, such as a quick try on a small machine, is passed over along with its settings.
  const settingsOf = ({ origin, launched }: LocalRun) =>
    JSON.stringify([origin.again, launched?.spec.env, launched?.spec.resources]);
  const isSettled =
    isSweep || request.isEarlier || older.every((one) => settingsOf(one) === settingsOf(newest));
  const saved = isSettled
    ? undefined
    : await dekuper.findRunWithSavedWork(newest.name, origin, context.signal);
  return { local: saved?.local ?? newest };
}

/** Returns the task's own name, or the one that `--name` gave the last run of the same command line. */
async function resumedNameOf(
  { path, file }: ResolvedTask,
  runs: readonly LocalRun[],
  { name, line, isSweep }: ResumeRequest,
  nameOf: (run: LocalRun) => string | undefined,
): Promise<string | undefined> {
  if (name !== undefined) return slugify(name);
  // A file that lacks the earlier flags may not parse. Any other fault is reported when the task is loaded.
  const usual = (file ?? (await readTaskFile(path, { duration: "1h" }).catch(() => undefined)))?.name;
  if (usual !== undefined && runs.some((run) => nameOf(run) === usual)) return usual;
  const argumentsIn = (text: string) => splitLine(text).rest.join(" ");
  const last = runs.find(
    ({ trial, origin: { file, again } }) =>
      file === resolve(path) &&
      (trial !== undefined && !trial.replica) === (isSweep === true) &&
      again !== undefined &&
      argumentsIn(again) === argumentsIn(line),
  );
  return last && nameOf(last);
}

/**
 * Returns the settings of the resumed run that are not typed again. A task file of another name describes its own machine,
 * and so takes none.
 */
export async function settingsToKeep(
  context: CommandContext,
  task: ResolvedTask,
  { local, run }: ResumedRun,
  typed: TaskFlags,
): Promise<TaskFlags> {
  const isSameTask = basename(local?.origin.file ?? "") === basename(task.path);
  const { file, inference } = task;
  if (file === undefined || inference === undefined)
    return local && isSameTask ? flagsToKeep(local, typed, context.env) : {};
  const { name, ...flags } = local ? flagsToKeep(local, typed, context.env) : {};
  const kept = { ...flags, ...(name !== undefined && isSameTask && { name }) };
  const dekuper = await context.dekuper();
  const machine =
    local?.submitted?.spec ??
    local?.launched?.spec ??
    (run && (await dekuper.read(run, context.signal).note()));
  if (machine === undefined) return kept;
  // A script's task file remembers the GPUs of its last run, so a recorded command line need not name them.
  const { gpus, gpuModel, vCpus, memoryMiB, storageMiB } = machine.resources;
  const now = parseGpu(file.resources.gpu ?? 0);
  const isSameGpu = now.count === gpus && now.model === gpuModel;
  const whole: TaskFlags = {
    ...(!isSameGpu && { gpu: gpuModel === "" ? `${gpus}` : `${gpus}x ${gpuModel}` }),
    ...(local?.origin.again === undefined && {
      cpu: `${vCpus}`,
      memory: `${memoryMiB}Mi`,
      storage: `${storageMiB}Mi`,
      ...(machine.workers > 1 && { workers: `${machine.workers}` }),
    }),
  };
  const untyped = Object.entries(whole).filter(([key]) => typed[key as keyof TaskFlags] === undefined);
  return { ...Object.fromEntries(untyped), ...kept };
}

/** Returns the arguments to repeat if the script or task file `named` is resumed without any. */
export async function resumedArgumentsOf(
  context: CommandContext,
  task: ResolvedTask,
  named: string,
  resumed: ResumedRun,
): Promise<string[]> {
  const line = resumed.local?.origin.again;
  if (task.inference && task.file?.inferred?.hasFile)
    return argumentsToKeep(named, await commandOfResumed(context, resumed), line, context.env);
  // A script's edited task file has its own arguments.
  if (task.path !== named) return [];
  if (line !== undefined) return taskArgumentsToKeep(named, line, context.env);
  const own = commandOf((await readTaskFile(named, { duration: "1h" }).catch(() => undefined)) ?? {})?.text;
  const command = await commandOfResumed(context, resumed);
  if (own === undefined || !command.startsWith(`${own} `)) return [];
  throw lostArgumentsError(named, command.slice(own.length));
}

/** Returns the arguments that followed the task file `path` in a command line. Throws `USAGE` if that was typed elsewhere. */
export function taskArgumentsToKeep(path: string, line: string, shell: Shell): string[] {
  const { options, rest } = splitLine(line);
  const named = unquote(options[2] ?? "", shell, "argument");
  if (rest.length === 0 || basename(named) !== basename(path)) return [];
  if (resolve(named) === resolve(path)) return rest.map((word) => unquote(word, shell, "argument"));
  throw lostArgumentsError(path, ` ${rest.join(" ")}`);
}

const lostArgumentsError = (path: string, args: string): DekuperError =>
  new DekuperError("USAGE", `The resumed run gave ${basename(path)} the arguments${args}.`, {
    hint: "Type them again after --. For none, end the line with --.",
  });

/** Returns the command of a resumed run, as it is shown. */
async function commandOfResumed(context: CommandContext, { local, run }: ResumedRun): Promise<string> {
  if (local?.launched !== undefined) return describeCommand(local.launched);
  return (run && (await (await context.dekuper()).read(run, context.signal).note())?.command) ?? "";
}

/**
 * Returns the arguments that a resumed run gave to `script`. Throws `USAGE` if its `command` had some, but its command
 * line cannot supply them: it was launched elsewhere, or named the script from another folder.
 */
export function argumentsToKeep(
  script: string,
  command: string,
  line: string | undefined,
  shell: Shell,
): string[] {
  const { options, rest } = splitLine(line ?? "");
  const unquoted = (word: string): string => unquote(word, shell, "argument");
  if (rest.length > 0 && normalize(unquoted(options[2] ?? "")) === normalize(script))
    return rest.map(unquoted);
  const args = splitAtArguments(command, script)?.args;
  if (!args) return [];
  throw lostArgumentsError(script, args);
}

function requireSecret(name: string, shell: Shell, place: string): string {
  const value = shell[name];
  if (value !== undefined) return value;
  throw new DekuperError(
    "ENV_MISSING",
    `The resumed run had a secret in its ${place}, and secrets are not stored.`,
    {
      hint: `Set ${name} in your environment, or type that ${place} again.`,
    },
  );
}

const unquote = (word: string, shell: Shell, place: string): string =>
  word.replace(
    QUOTED_PART,
    (_, quoted, escaped, name) => quoted ?? escaped ?? requireSecret(name, shell, place),
  );

export function splitLine(line: string): { readonly options: string[]; readonly rest: string[] } {
  const words: string[] = line.match(SHELL_WORD) ?? [];
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return { options: words.slice(0, end), rest: words.slice(end + 1) };
}

/**
 * Returns a run's task flags that are not among the `typed` ones. Each `--env` counts by its variable's name. Records have
 * no secrets, so those come from `shell`. Throws `ENV_MISSING`.
 */
export function flagsToKeep(
  { origin, submitted }: Pick<LocalRun, "origin" | "submitted">,
  typed: TaskFlags,
  shell: Shell,
  here: string = process.cwd(),
): TaskFlags {
  const { options: words } = splitLine(origin.again ?? "");
  const { startedIn = here } = origin;
  const rebased = (value: string): string => {
    if (startedIn === here || isRemote(value) || isAbsolute(value) || value.startsWith("~")) return value;
    const [path, { root = startedIn }] = [resolve(startedIn, value), origin];
    // Another clone has its own copy of a file in the repository.
    const own =
      containsPath(root, path) && join(originOf(join(here, "task.yaml")).root ?? here, relative(root, path));
    return `./${relative(here, own && existsSync(own) ? own : path)}`;
  };
  const kept: Record<string, unknown> = {};
  for (const option of taskOptions) {
    if (typeof option === "string") continue;
    const [flag = "", placeholder] = option[0].split(" ");
    const key = flag
      .slice(2)
      .replace(/-(.)/g, (_, letter: string) => letter.toUpperCase()) as keyof TaskFlags;
    const found = words.flatMap((word, at) => (word === flag ? (words[at + 1] ?? "") : []));
    if (found.length === 0 || (typed[key] !== undefined && key !== "env")) continue;
    const values = (placeholder ? found : []).flatMap((word) => {
      const value = unquote(word, shell, flag);
      const isPath =
        flag === "--input" ||
        (flag === "--with" && /[./]/.test(value) && existsSync(resolve(startedIn, value)));
      if (key !== "env") return isPath ? rebased(value) : value;
      if (typed.env?.some((one) => one.split("=")[0] === value)) return [];
      const stored = submitted?.spec.env[value];
      if (stored !== undefined && !isConcealed([stored])) return `${value}=${stored}`;
      requireSecret(value, shell, flag);
      return value;
    });
    const value = placeholder === undefined || (option[2] === REPEATABLE_OPTION ? values : values.at(-1));
    // The SDK carries over the choice of providers, and consent is given anew for each run.
    if (taskFlagsToArgs({ [key]: value }).length > 0) kept[key] = value;
  }
  return kept;
}
