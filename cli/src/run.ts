/**
 * The contract between the CLI and its commands. A handler returns its result both as a JSON value and as a function that
 * prints it for people. This module chooses between them, so `--json` and `--events` work the same way for every command,
 * and it closes the command's context even if the handler throws.
 */

import { toJson } from "@dekuper/protocol";
import type { Command } from "commander";
import { CommandContext, type GlobalOptions, type Runtime } from "./context.ts";
import { renderErrorForCaller } from "./output/callers-words.ts";
import type { Streams, Terminal } from "./output/terminal.ts";

/** A command's result: the value to print with `--json`, and a function that prints the human-readable form. */
export interface CommandResult {
  readonly json: unknown;
  print(out: Terminal): void;
  /** The process's exit code. Defaults to 0. */
  readonly exitCode?: number;
}

/** Makes a runtime, by default with the streams and the environment of this process. */
export function runtimeOf(signal: AbortSignal, streams: Streams = process, env = process.env): Runtime {
  return { streams, env, signal, exitCode: 0, help: "" };
}

/** The implementation of a command. Missing arguments are empty strings. */
export type Handler<Options = Record<never, never>> = (
  context: CommandContext,
  args: readonly string[],
  options: Options,
) => Promise<CommandResult>;

/** Put this in place of an option's default value to make the option repeatable. Its value is then a list. */
export const REPEATABLE_OPTION = Symbol("repeated");

/** The definition of one command: its help and its implementation. */
export interface CommandDefinition {
  /** Name and arguments, such as `fetch [run]`. */
  readonly usage: string;
  /** The ways to call the command, if the help should not derive them from `usage`. */
  readonly forms?: readonly string[];
  readonly about: string;
  /** A shorter `about` that fits on one line of the list of commands. */
  readonly summary?: string;
  readonly alias?: string;
  /** True for plumbing that only other programs call. The help and the shell completion omit it. */
  readonly isHidden?: boolean;
  /** The values that the first argument may have. */
  readonly choices?: readonly string[];
  /** Command lines that the help opens with. */
  readonly examples?: readonly string[];
  /** The command's options, each as `[flags, description, default]`. A string is the heading of those that follow it. */
  readonly options?: readonly (string | readonly [string, string, (string | typeof REPEATABLE_OPTION)?])[];
  /** Text to print below the help. */
  readonly more?: string;
  /** True if this command runs when the user names only its group. */
  readonly isDefault?: boolean;
  // Imports the handler. Its options are typed `never` here, because each handler declares its own.
  readonly load: (command: Command) => Promise<Handler<never>>;
}

/** Registers a command's action, which loads the handler, runs it in a new context, prints the result and cleans up. */
export function registerHandler(command: Command, runtime: Runtime, load: CommandDefinition["load"]): void {
  command.action(async (...called: unknown[]) => {
    // Commander passes a variadic argument as an array, so flatten the arguments into one list.
    const args = called.slice(0, -2).flatMap((arg) => [arg ?? ""].flat().map(String));
    const { args: typed = [] } = runtime;
    const dashes = typed.indexOf("--");
    const afterDashes = dashes < 0 ? undefined : typed.length - dashes - 1;
    const options = { ...command.optsWithGlobals(), afterDashes } as GlobalOptions;
    const handler = (await load(command)) as Handler<GlobalOptions>;
    const context = new CommandContext(options, runtime);
    const takeovers: Promise<void>[] = [];
    context.onTakeover = (ids) =>
      takeovers.push(import("./running/background.ts").then(({ takeOver }) => takeOver(context, ids)));
    let hasAnswered = false;
    try {
      const answer = await handler(context, args, options);
      context.progress.clear();
      if (context.out.hasEvents) context.out.event("answer", { answer: answer.json });
      else if (context.out.json) context.out.line(toJson(answer.json));
      else answer.print(context.out);
      runtime.exitCode = answer.exitCode ?? 0;
      hasAnswered = true;
    } catch (error) {
      throw renderErrorForCaller(context.out.caller, error);
    } finally {
      await Promise.all(takeovers);
      await context.close(hasAnswered);
    }
  });
}
