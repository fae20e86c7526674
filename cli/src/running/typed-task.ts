/** Resolves the task of `dekuper plan` or `dekuper run`, and rebuilds the command line that would run it again. */
import { existsSync } from "node:fs";
import { secretsIn } from "@dekuper/client/internal";
import { readTaskFile } from "@dekuper/client/node";
import type { CommandContext } from "../context.ts";
import { shellQuote } from "../invocation.ts";
import { findTask, type ScriptOptions } from "./find-task.ts";
import { saveTaskAs } from "./generated-file.ts";
import { type ManagedFlags, managedFlagsToArgs } from "./managed.ts";
import { type ProviderFlags, providerFlagsToArgs, resolveNodeFlags } from "./provider-flags.ts";
import {
  referToSecrets,
  type Shell,
  secretOfEnvFlag,
  secretsOfSweep,
  withSecretsFromShell,
} from "./secret-references.ts";
import { type ResolvedTask, type TaskFlags, taskFlagsToArgs, withTaskFlags } from "./task-flags.ts";

export interface TaskCommandLineFlags extends ScriptOptions, ProviderFlags, TaskFlags, ManagedFlags {
  readonly save?: string | undefined;
}

/** Resolves the arguments to a task, and writes it to a file with `--save`. `again` is the `dekuper run` command that runs it. */
export async function taskFromCommandLine(
  context: CommandContext,
  args: readonly string[],
  typed: TaskCommandLineFlags,
): Promise<ResolvedTask & { readonly again: string }> {
  const { network } = await context.findNetwork();
  const task = await findTask(args, { ...typed, images: Object.keys(network.images), shell: context.env });
  const nodes = await resolveNodeFlags(context);
  const found = { ...task, nodes };
  const flags = { ...typed, ...nodes };
  if (found.file !== undefined)
    context.out.caller = { ...context.out.caller, hasFile: existsSync(found.path) };
  // Values of `--env` may be secrets, so only the names go into task files and run records.
  const env = flags.env?.map((flag) => flag.replace(/=.*/s, ""));
  if (flags.save !== undefined) {
    const options = { ...flags, env: [] } as CommandContext["options"];
    const file =
      (await withTaskFlags({ env: {}, options }, found.path, found.file)) ?? (await readTaskFile(found.path));
    const stored = withSecretsFromShell(env && file.env === undefined ? { ...file, env } : file, context.env);
    await saveTaskAs(flags.save, stored.file, found.path);
    const names = [...new Set([...(env ?? []), ...stored.names])].join(", ");
    context.out.note(
      `Saved ${flags.save}.${names && ` It takes ${names} from your environment, or from --env.`}`,
    );
  }
  const { file } = found;
  const isCommand = file?.inferred?.hasFile === false;
  const again = formatRunCommand(args, flags, isCommand, context.env);
  if (file?.inferred === undefined) return { ...found, again };
  const inferred = {
    ...file.inferred,
    again: formatRunCommand(args, { ...flags, env }, isCommand, context.env),
  };
  return { ...found, file: { ...file, inferred }, again };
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
    ...providerFlagsToArgs(flags),
    ...managedFlagsToArgs(flags),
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
