/** Resolves the task of `dekuper plan` or `dekuper run`, and rebuilds the command line that would run it again. */
import { existsSync } from "node:fs";
import { readTaskFile } from "@dekuper/client/node";
import type { CommandContext } from "../context.ts";
import { quoted } from "../invocation.ts";
import { findTask, type ScriptOptions } from "./find-task.ts";
import { saveAs } from "./generated-file.ts";
import { describeManaged, type ManagedFlags } from "./managed.ts";
import { describeProvider, type ProviderFlags } from "./provider-flags.ts";
import { type NamedTask, type TaskFlags, taskFlagWords, taskOptionsOf } from "./task-flags.ts";

export interface TypedFlags extends ScriptOptions, ProviderFlags, TaskFlags, ManagedFlags {
  readonly save?: string | undefined;
}

/** Resolves the arguments to a task, and writes it to a file with `--save`. `again` is the `dekuper run` command that runs it. */
export async function typedTask(
  context: CommandContext,
  args: readonly string[],
  flags: TypedFlags,
): Promise<NamedTask & { readonly again: string }> {
  const { network } = await context.findNetwork();
  const found = await findTask(args, { ...flags, images: Object.keys(network.images) });
  if (found.file !== undefined)
    context.out.caller = { ...context.out.caller, hasFile: existsSync(found.path) };
  // Values of `--env` may be secrets, so only the names go into task files and run records.
  const env = flags.env?.map((flag) => flag.replace(/=.*/s, ""));
  if (flags.save !== undefined) {
    const { file = await readTaskFile(found.path) } = await taskOptionsOf(
      { env: {}, options: { ...flags, env: [] } as CommandContext["options"] },
      found,
    );
    await saveAs(flags.save, env && file.env === undefined ? { ...file, env } : file, found.path);
    context.out.note(
      `Saved ${flags.save}.${env ? ` It takes ${env.join(", ")} from your environment, or from --env.` : ""}`,
    );
  }
  const { file } = found;
  const isCommand = file?.inferred?.hasFile === false;
  const again = runCommand(args, flags, isCommand);
  if (file?.inferred === undefined) return { ...found, again };
  const inferred = { ...file.inferred, again: runCommand(args, { ...flags, env }, isCommand) };
  return { ...found, file: { ...file, inferred }, again };
}

/** Builds a `dekuper run` command line. `isCommand` means that `args` are a plain command, not a script or task file. */
export function runCommand(args: readonly string[], flags: TypedFlags, isCommand: boolean): string {
  const words = args.map(quoted);
  const named = words.splice(0, isCommand ? 0 : 1);
  const options = [
    ...taskFlagWords(flags),
    ...(flags.sweep ?? []).flatMap((values) => ["--sweep", quoted(values)]),
    ...describeProvider(flags),
    ...describeManaged(flags),
  ];
  const rest = words.length > 0 || flags.afterDashes === 0 ? ["--", ...words] : [];
  return ["dekuper run", ...named, ...options, ...rest].join(" ");
}
