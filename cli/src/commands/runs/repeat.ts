/** `dekuper repeat RUN`: launches a run's task again, with the code and the versions that it had. */

import { differencesOf, type Provenance } from "@dekuper/client/internal/runs";
import { withArguments } from "@dekuper/project/command";
import { DekuperError, shellQuote, type TaskFile } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { findRun, findRunOrGroup, shortRunId } from "../../runs/find-run.ts";
import { sweepVariableNames } from "../../task/find-task.ts";
import { resolveNodeFlags } from "../../task/provider-flags.ts";
import { type ResolvedTask, taskFlagsOf } from "../../task/task-flags.ts";
import { formatRunCommand, type TaskCommandLineFlags, variableNamesOf } from "../../task/typed-task.ts";
import { type RunFlags, run } from "./run.ts";

export interface RepeatFlags extends RunFlags {
  readonly files?: string | undefined;
}

interface RepeatedTask extends AsyncDisposable {
  readonly task: ResolvedTask & { readonly again: string };
  readonly original: Provenance;
}

/** Restores a run's task. Its files last until the result is disposed of. */
export async function repeatedTaskOf(
  context: CommandContext,
  text: string,
  flags: TaskCommandLineFlags & Pick<RepeatFlags, "files">,
  args: readonly string[] = [],
): Promise<RepeatedTask> {
  if ((flags.afterDashes ?? 0) < args.length)
    throw new DekuperError("USAGE", "A repeat takes one run, and more arguments for its command after --.", {
      hint: `dekuper repeat ${[text, "--", ...args].map(shellQuote).join(" ")}`,
    });
  const session = await context.session();
  const typed = taskFlagsOf(context);
  const values = (typed.env ?? []).map(
    (flag) => /^([^=]*)=(.*)$/s.exec(flag)?.slice(1) ?? [flag, context.env[flag]],
  );
  context.progress.step("restoring the run's files");
  const repeat = await session.dekuper.prepareRepeat(text, {
    files: flags.files,
    secrets: Object.fromEntries(values),
    rebuild: typed.rebuild,
    find: (name) => findRunOrGroup(session, name),
    signal: context.signal,
  });
  await using cleanup = new AsyncDisposableStack();
  const { path, original, derivedFrom } = cleanup.use(repeat);
  const file = withMoreArguments(repeat.file, args, flags);
  warnOfNewVariables(context, original, variableNamesOf(typed) ?? []);
  const nodes = await resolveNodeFlags(context);
  const source = shellQuote(repeat.source);
  const files = flags.files === undefined ? "" : ` --files ${shellQuote(flags.files)}`;
  const commandWith = (env: RunFlags["env"]): string =>
    formatRunCommand([], { ...flags, ...nodes, env, afterDashes: undefined }, true, context.env).replace(
      "dekuper run",
      () => `dekuper repeat ${source}${files}`,
    ) + (args.length > 0 ? ` -- ${args.map(shellQuote).join(" ")}` : "");
  const kept = cleanup.move();
  context.out.caller = { ...context.out.caller, hasFile: false };
  return {
    task: {
      ...{ path, file, nodes, derivedFrom, typed: repeat.typed },
      again: commandWith(flags.env),
      recorded: commandWith(variableNamesOf(typed)),
      approveWith: `dekuper approve --repeat ${source}`,
    },
    original,
    [Symbol.asyncDispose]: () => kept.disposeAsync(),
  };
}

/** The arguments go after the run's own, where most programs let the later value win. */
function withMoreArguments(file: TaskFile, args: readonly string[], flags: TaskCommandLineFlags): TaskFile {
  if (args.length === 0) return file;
  if (file.roles !== undefined)
    throw new DekuperError("USAGE", "A repeat of a task with roles takes no arguments.", {
      hint: "Vary it with --env.",
    });
  return withArguments(file, args, { variables: sweepVariableNames(flags) });
}

/** A mistyped name would pay for the same experiment again. */
function warnOfNewVariables({ out }: CommandContext, original: Provenance, names: readonly string[]): void {
  const known = Object.keys(original.env);
  const added = names.filter((name) => !known.includes(name));
  if (added.length > 0 && known.length > 0 && !original.moreEnv)
    out.warn(`${original.name} had no variable ${added.join(" or ")}. It had ${known.join(", ")}.`);
}

export const repeat: Handler<RepeatFlags> = async (context, [text = "", ...args], flags) => {
  await using repeated = await repeatedTaskOf(context, text, flags, args);
  const result = await run(context, [], { ...flags, prepared: repeated.task });
  const isPinned = !taskFlagsOf(context).rebuild;
  return isPinned && !flags.dryRun && !flags.detach
    ? withVersionCheck(context, repeated.original, result)
    : result;
};

/** A command can install packages in ways that no constraint reaches, so the versions that the pod reports are the proof. */
async function withVersionCheck(
  context: CommandContext,
  original: Provenance,
  result: CommandResult,
): Promise<CommandResult> {
  const { id } = (result.json ?? {}) as { readonly id?: string };
  if (id === undefined) return result;
  const session = await context.session();
  const repeated = await findRun(session, id);
  const own = await session.dekuper.read(repeated, context.signal).provenance({ isLocalOnly: true });
  const differences = own ? differencesOf(original, own).filter(({ kind }) => kind === "package") : [];
  const compare = `dekuper show ${shortRunId(original as { id: `0x${string}` })} ${shortRunId(repeated)}`;
  if (differences.length > 0)
    context.out.warn(
      `The repeat had other versions of ${differences.length} of the packages, such as ${differences[0]?.name}. \`${compare}\` lists them.`,
    );
  return { ...result, json: { ...(result.json as object), repeats: original.id, differences } };
}
