/** `dekuper repeat RUN`: launches a run's task again, with the code and the versions that it had. */

import { differencesOf, type Provenance } from "@dekuper/client/internal/runs";
import { shellQuote } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { findRun, findRunOrGroup, shortRunId } from "../../runs/find-run.ts";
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
): Promise<RepeatedTask> {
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
  const { path, file, original, derivedFrom } = repeat;
  const nodes = await resolveNodeFlags(context);
  const source = shellQuote(repeat.source);
  const files = flags.files === undefined ? "" : ` --files ${shellQuote(flags.files)}`;
  const commandWith = (env: RunFlags["env"]): string =>
    formatRunCommand([], { ...flags, ...nodes, env, afterDashes: undefined }, true, context.env).replace(
      "dekuper run",
      () => `dekuper repeat ${source}${files}`,
    );
  context.out.caller = { ...context.out.caller, hasFile: false };
  return {
    task: {
      ...{ path, file, nodes, derivedFrom, typed: repeat.typed },
      again: commandWith(flags.env),
      recorded: commandWith(variableNamesOf(typed)),
      approveWith: `dekuper approve --repeat ${source}`,
    },
    original,
    [Symbol.asyncDispose]: () => repeat[Symbol.asyncDispose](),
  };
}

export const repeat: Handler<RepeatFlags> = async (context, [text = ""], flags) => {
  await using repeated = await repeatedTaskOf(context, text, flags);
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
