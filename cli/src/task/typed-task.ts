/** Resolves the task of `dekuper plan` or `dekuper run`, and rebuilds the command line that would run it again. */

import { existsSync } from "node:fs";
import { secretsIn } from "@dekuper/client/internal/tasks";
import { readTaskFile } from "@dekuper/client/node";
import { approveSavedAccess } from "@dekuper/client/node/internal/access";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { callerOf } from "../output/caller-messages.ts";
import { generatedAccessOf, typedAccessOf } from "./access.ts";
import { findListedTask } from "./command-list.ts";
import { findTask, type ScriptOptions } from "./find-task.ts";
import { saveTaskAs } from "./generated-file.ts";
import { type ManagedFlags, managedFlagsToArgs } from "./managed.ts";
import { type ProviderFlags, providerFlagsToArgs, resolveNodeFlags } from "./provider-flags.ts";
import { normalizeResumeFlags, type ResumeFlags } from "./resume-flag.ts";
import { findResumedRun, resumedArgumentsOf, settingsToKeep } from "./resumed-flags.ts";
import {
  referToSecrets,
  type Shell,
  secretOfEnvFlag,
  secretsOfSweep,
  withSecretsFromShell,
} from "./secret-references.ts";
import type { SweepFlags } from "./sweep-flags.ts";
import {
  type ResolvedTask,
  type TaskFlags,
  taskFlagsOf,
  taskFlagsToArgs,
  withTaskFlags,
} from "./task-flags.ts";
import { withTypedArguments } from "./typed-arguments.ts";

export interface TaskCommandLineFlags
  extends ScriptOptions,
    ProviderFlags,
    TaskFlags,
    ManagedFlags,
    SweepFlags,
    ResumeFlags {
  readonly wait?: boolean | undefined;
  readonly stopOnExit?: boolean | undefined;
  readonly metric?: string | undefined;
  readonly save?: string | undefined;
  /** A task that another command has built, in place of the arguments. */
  readonly prepared?: ResolvedTask & { readonly again: string };
}

/**
 * Resolves the arguments to a task, and writes it to a file with `--save`. `again` is the `dekuper run` command that runs it,
 * and `saved` the one that runs that file.
 */
export async function taskFromCommandLine(
  context: CommandContext,
  words: readonly string[],
  given: TaskCommandLineFlags,
): Promise<ResolvedTask & { readonly again: string; readonly saved?: string | undefined }> {
  if (given.prepared !== undefined)
    return {
      ...(given.prepared.file && { typed: generatedAccessOf(given.prepared.file) }),
      ...given.prepared,
    };
  const named = words.length === 1 && words[0] === "" ? [] : words;
  if (named.length === 0 && given.commands === undefined)
    throw new DekuperError("USAGE", "Missing command, script or task file.", {
      hint: "For example: dekuper run train.py",
    });
  const find = given.commands === undefined ? findTask : await findListedTask(context, given.commands);
  const { args, typed } = await withResumedSettings(context, named, given, find);
  const { network } = await context.findNetwork();
  const task = await find(args, { ...typed, images: Object.keys(network.images), shell: context.env });
  const nodes = await resolveNodeFlags(context);
  const found = { ...task, nodes };
  const flags = { ...typed, ...nodes };
  if (found.file !== undefined)
    context.out.caller = { ...context.out.caller, hasFile: existsSync(found.path) };
  const env = variableNamesOf(flags);
  if (flags.save !== undefined) {
    const options = { ...flags, env: [] } as CommandContext["options"];
    const flagged = await withTaskFlags({ env: {}, options }, found.path, found.file);
    const file = (await withTypedArguments(found, flagged)) ?? (await readTaskFile(found.path));
    const stored = withSecretsFromShell(env && file.env === undefined ? { ...file, env } : file, context.env);
    await saveTaskAs(flags.save, stored.file, found.path);
    const variables = [...(env ?? []), ...(args.length > 1 ? stored.names : [])];
    const granted = { ...typedAccessOf(found, flags), variables };
    await approveSavedAccess(flags.save, await readTaskFile(flags.save), granted, context.env);
    const names = [...new Set([...(env ?? []), ...stored.names])].join(", ");
    context.out.note(
      `Saved ${flags.save}.${names && ` It takes ${names} from your environment, or from --env.`}`,
    );
  }
  const { file } = found;
  const isCommand = file?.inferred?.hasFile === false;
  const again = formatRunCommand(args, flags, isCommand, context.env);
  const recorded = formatRunCommand(
    args,
    { ...flags, env: variableNamesOf(taskFlagsOf(context)) },
    isCommand,
    context.env,
  );
  const approveWith = formatRunCommand(
    args,
    { slurm: flags.slurm, commands: flags.commands },
    isCommand,
    context.env,
  ).replace(" run", " approve");
  const saved =
    flags.save === undefined || flags.commands !== undefined
      ? undefined
      : formatRunCommand([flags.save], withoutSavedFlags(flags), false, context.env);
  return { ...found, again, recorded, approveWith, saved };
}

/** Returns the flags that `--save` does not write into the task file. */
function withoutSavedFlags(flags: TaskCommandLineFlags): TaskCommandLineFlags {
  const isSaved = ([name, value]: [string, unknown]): boolean =>
    name !== "env" && taskFlagsToArgs({ [name]: value }).length > 0;
  return {
    ...Object.fromEntries(Object.entries(flags).filter((flag) => !isSaved(flag))),
    afterDashes: undefined,
  };
}

/** Values of `--env` may be secrets, so only the names go into task files and run records. */
export const variableNamesOf = ({ env }: TaskFlags): string[] | undefined =>
  env?.map((flag) => flag.replace(/=.*/s, ""));

/** With `--resume`, adds the resumed run's settings to the arguments, the flags and the context's options, and says so. */
async function withResumedSettings(
  context: CommandContext,
  args: readonly string[],
  given: TaskCommandLineFlags,
  find: typeof findTask,
): Promise<{ readonly args: readonly string[]; readonly typed: TaskCommandLineFlags }> {
  const { resume } = normalizeResumeFlags(given);
  if (!resume) return { args, typed: given };
  const task = await find(args, { ...given, shell: context.env });
  const isCommand = task.file?.inferred?.hasFile === false;
  const line = formatRunCommand(args, {}, isCommand, context.env);
  const isSweep = (given.sweep ?? task.array ?? task.commands) !== undefined;
  const own = taskFlagsOf(context);
  const request = { resume, name: own.name, line, isSweep, isEarlier: given.earlier };
  const resumed = await findResumedRun(context, task, request);
  const kept = await settingsToKeep(context, task, resumed, own);
  const isBare = args.length === 1 && given.afterDashes !== 0;
  const more = isBare ? await resumedArgumentsOf(context, task, args[0] ?? "", resumed) : [];
  if (Object.keys(kept).length + more.length === 0) return { args, typed: given };
  const shown = formatRunCommand(more, { ...kept, env: variableNamesOf(kept) }, true, context.env);
  context.out.remark(`Keeping the resumed run's settings:${shown.replace("dekuper run", "")}`);
  const added = { ...kept, ...(kept.env && { env: [...kept.env, ...(own.env ?? [])] }) };
  Object.assign(context.options, added);
  context.out.caller = callerOf(context.env, context.options);
  const afterDashes = more.length || given.afterDashes;
  return { args: [...args, ...more], typed: { ...given, ...added, afterDashes } };
}

/** Builds a `dekuper run` command line without secrets. `isCommand` means that `args` are a plain command, not a script or task file. */
export function formatRunCommand(
  args: readonly string[],
  flags: TaskCommandLineFlags,
  isCommand: boolean,
  shell: Shell = {},
): string {
  const words = args.map(shellQuote);
  const named = words.splice(0, isCommand ? 0 : 1);
  const env = (flags.env ?? []).map((flag) => {
    const [name = ""] = flag.split("=");
    const secret = secretOfEnvFlag(flag);
    return secret !== undefined && shell[name] === secret ? name : flag;
  });
  const options = [
    ...taskFlagsToArgs({ ...flags, env }),
    ...(flags.sweep ?? []).flatMap((values) => ["--sweep", shellQuote(values)]),
    ...(flags.commands === undefined ? [] : ["--commands", shellQuote(flags.commands)]),
    ...(flags.maxParallel === undefined ? [] : ["--max-parallel", shellQuote(flags.maxParallel)]),
    ...providerFlagsToArgs(flags),
    ...managedFlagsToArgs(flags),
    ...(flags.metric === undefined ? [] : ["--metric", shellQuote(flags.metric)]),
    ...(flags.wait ? ["--wait"] : []),
    ...(flags.stopOnExit ? ["--stop-on-exit"] : []),
  ];
  const rest = words.length > 0 || flags.afterDashes === 0 ? ["--", ...words] : [];
  const line = ["dekuper run", ...named, ...options, ...rest].join(" ");
  const secrets = [
    ...(flags.env ?? []).flatMap(
      (flag) => secretOfEnvFlag(flag in shell ? `${flag}=${shell[flag]}` : flag) ?? [],
    ),
    ...(flags.sweep ?? []).flatMap(secretsOfSweep),
    ...[line, ...args].flatMap(secretsIn),
  ];
  return referToSecrets(line, secrets, shell).text;
}
