/**
 * Turns the arguments of `dekuper run` into a task. They may name a task file, a script, or any command after `--`. For
 * scripts and commands, the task is inferred from the project, unless the script has a task file that the user has edited.
 * Nothing is written to disk here.
 */

import { open, stat } from "node:fs/promises";
import { basename, dirname, join, parse, relative, resolve } from "node:path";
import { inferTask } from "@dekuper/client";
import { isOverride } from "@dekuper/client/internal/tasks";
import { projectFiles } from "@dekuper/client/node";
import { approveSavedAccess } from "@dekuper/client/node/internal/access";
import { isSharedFolder, projectRootOf } from "@dekuper/client/node/internal/tasks";
import type { TaskRequest } from "@dekuper/project";
import { SCRIPT_EXTENSION } from "@dekuper/project/command";
import type { SetupAdditions } from "@dekuper/project/packages";
import { inferSlurmTask } from "@dekuper/project/slurm";
import { DekuperError, parseGpu, parseWorkers, shellQuote } from "@dekuper/protocol";
import { parseFlagValue } from "../base/arguments.ts";
import { inferredAccessOf } from "./access.ts";
import { applyScriptInvocation, containsPath, relativePosixPath } from "./edited-task.ts";
import { readGeneratedTaskFile, renderGeneratedTaskFile } from "./generated-file.ts";
import { requestedPackagesOf } from "./package-flags.ts";
import { type Shell, withSecretsFromShell } from "./secret-references.ts";
import { slurmCommandOf } from "./slurm-script.ts";
import type { ResolvedTask, TaskFlags } from "./task-flags.ts";

/** The flags that decide how a script starts. */
export interface ScriptOptions
  extends SetupAdditions,
    Pick<TaskFlags, "slurm" | "duration" | "memory" | "after"> {
  /** The GPUs of each worker, such as `H100` or `8x H100`. */
  readonly gpu?: string | undefined;
  readonly workers?: string | undefined;
  /** The values of the `--sweep` flags, such as `lr=1e-3,1e-4`. */
  readonly sweep?: readonly string[] | undefined;
  /** How many arguments follow `--`, or undefined if the command line has no `--`. */
  readonly afterDashes?: number | undefined;
  /** The names of the market's images. */
  readonly images?: readonly string[] | undefined;
  /** The user's environment. */
  readonly shell?: Shell | undefined;
}

/** Resolves arguments to a task, relative to the working directory `here`. */
export async function findTask(
  words: readonly string[],
  options: ScriptOptions,
  here = process.cwd(),
): Promise<ResolvedTask> {
  const [named = "", ...args] = words;
  parseFlagValue("--gpu", () => parseGpu(options.gpu ?? 0));
  const batch = slurmCommandOf(words, options.slurm);
  if (batch !== undefined) return taskForSlurmScript(batch, options, here);
  const mayBeCommand = options.afterDashes === words.length;
  const facts = await stat(resolve(here, named)).catch(() => undefined);
  if (SCRIPT_EXTENSION.test(named) && (facts !== undefined || !mayBeCommand || !/\s/.test(named)))
    return taskForScript(words, options, here);
  const isFile =
    facts !== undefined &&
    !facts.isDirectory() &&
    !(facts.isFile() && (await hasExecutableHeader(resolve(here, named))));
  const isTaskFile = isFile || /^\S*\.(ya?ml|json)$/i.test(named);
  if (mayBeCommand && !isTaskFile) return taskForCommand(words, options, here);
  if (args.length === 0) return { path: named };
  if (isTaskFile && (options.afterDashes ?? 0) >= args.length) {
    const hasOverrides = sweepVariableNames(options).some(isOverride);
    return { path: named, arguments: { args, here, variables: sweepVariableNames(options), hasOverrides } };
  }
  const [file, ...rest] = words.map(shellQuote);
  throw !isTaskFile
    ? new DekuperError("USAGE", `${named} is no script and no task file.`, {
        hint: `Put -- before a command: dekuper run -- ${file} ${rest.join(" ")}`,
      })
    : new DekuperError("USAGE", `The arguments for the command of ${named} must follow --.`, {
        hint: `dekuper run ${file} -- ${rest.join(" ")}`,
      });
}

async function hasExecutableHeader(path: string): Promise<boolean> {
  await using file = await open(path);
  const { buffer } = await file.read({ buffer: Buffer.alloc(4) });
  return /^(#!|.ELF)/.test(buffer.toString("latin1"));
}

/**
 * Returns the project that contains the folder `here`. Outside any project, `here` is the root, and `isLoose` is set if it
 * is a general-purpose folder that holds unrelated files.
 */
export function projectAt(
  here: string,
): { root: string } & Pick<TaskRequest, "files" | "folder" | "isLoose"> {
  const project = projectRootOf(here);
  const root = project ?? here;
  const isLoose = project === undefined && isSharedFolder(here);
  return { root, files: projectFiles(root), folder: relativePosixPath(root, here), isLoose };
}

export const sweepVariableNames = ({ sweep = [] }: Pick<ScriptOptions, "sweep">): string[] =>
  sweep.map((one) => one.replace(/=.*/s, ""));

/** Infers a task for an arbitrary command. No task file is written at the returned `path`. */
export async function taskForCommand(
  command: readonly string[],
  options: ScriptOptions & Pick<TaskRequest, "name" | "isList">,
  here: string,
): Promise<ResolvedTask> {
  const { root, ...place } = projectAt(here);
  const { gpu, workers, name, isList } = options;
  const { file, commands } = await inferTask({
    ...place,
    command,
    gpu,
    workers,
    name,
    isList,
    variables: sweepVariableNames(options),
    requested: requestedPackagesOf(options),
  });
  const path = join(root, "dekuper.task.yaml");
  return { path, file, commands, inference: { root }, typed: inferredAccessOf(file, path, root) };
}

/** Infers a task for a batch script. As with sbatch, it starts in the user's folder, if that is in the script's project. */
async function taskForSlurmScript(
  [named = "", ...args]: readonly string[],
  options: ScriptOptions,
  here: string,
): Promise<ResolvedTask> {
  const script = resolve(here, named);
  const start =
    containsPath(projectRootOf(dirname(script)) ?? here, here) && containsPath(projectAt(here).root, script)
      ? here
      : dirname(script);
  const { root, ...place } = projectAt(start);
  const { gpu, workers, duration, memory, after, images } = options;
  parseFlagValue("--workers", () => parseWorkers(workers ?? 1));
  const { file, array } = await inferSlurmTask({
    ...place,
    command: [relativePosixPath(start, script), ...args],
    gpu,
    workers,
    duration,
    memory,
    after,
    images,
    requested: start === here ? requestedPackagesOf(options) : undefined,
    variables: sweepVariableNames(options),
  });
  const path = join(root, "dekuper.task.yaml");
  return { path, file, inference: { root }, array, typed: inferredAccessOf(file, path, root) };
}

/** Returns the task for a script. The task file of `train.py` is `train.task.yaml` in the same folder. */
async function taskForScript(
  [named = "", ...args]: readonly string[],
  options: ScriptOptions,
  here: string,
): Promise<ResolvedTask> {
  const script = resolve(here, named);
  const project = projectRootOf(dirname(script));
  const isNearby =
    containsPath(here, script) && !isSharedFolder(here) && relative(here, script) === join(named);
  const root = project ?? (isNearby ? here : dirname(script));
  // If the user is outside the script's project, the script starts in its own folder.
  const start = containsPath(root, here) ? here : dirname(script);
  const path = join(dirname(named), `${parse(named).name}.task.yaml`);
  const files = projectFiles(root);
  if ((await files.read(relativePosixPath(root, script), 0)) === undefined)
    throw new DekuperError("INPUT_MISSING", `There is no script ${named}.`, {
      details: { path: named },
      hint: "Correct the path; it is relative to the folder in which you are.",
    });
  const saved = await readGeneratedTaskFile(resolve(here, path));
  const hasArguments = args.length > 0 || options.afterDashes === 0;
  const variables = sweepVariableNames(options);
  if (saved?.isEdited) {
    const typed = { path: resolve(here, path), script, here, variables };
    const file = await applyScriptInvocation(saved.file, { ...typed, args: hasArguments ? args : undefined });
    return file === saved.file ? { path } : { path, file };
  }
  const request = {
    files,
    command: [relativePosixPath(start, script), ...args],
    folder: relativePosixPath(root, start),
    taskFolder: relativePosixPath(root, dirname(script)),
    isLoose: project === undefined,
    gpu: options.gpu ?? saved?.file.resources.gpu?.toString(),
    workers: options.workers,
    images: options.images,
    variables,
  };
  const { file: made } = await inferTask(request);
  // Packages that flags add are for one run, so the saved task lacks them.
  const requested = start === here ? requestedPackagesOf(options) : undefined;
  const file = requested ? (await inferTask({ ...request, requested })).file : made;
  const stored = withSecretsFromShell(made, options.shell ?? {});
  const text = renderGeneratedTaskFile(stored.file, `dekuper run ${shellQuote(basename(named))}`);
  const inferred = {
    warnings: file.inferred?.warnings ?? [],
    hasFile: true,
    name: made.name,
    ...(requested && { hasRequestedPackages: true }),
  };
  const typed = inferredAccessOf(made, resolve(here, path), root);
  const granted = { ...typed, variables: stored.names };
  return {
    path,
    typed,
    approveSaved: () =>
      approveSavedAccess(resolve(here, path), stored.file, granted, options.shell ?? process.env),
    file: { ...file, inferred },
    inference: { root },
    ...(text !== saved?.text && { text, isNew: saved === undefined }),
  };
}
