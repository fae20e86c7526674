/** The contract between the CLI and its commands. A handler returns its result both as a JSON value and as a function that prints it for people. */

import type { Command } from "commander";
import type { Streams, Terminal } from "../output/terminal.ts";
import type { CommandContext, Runtime } from "./context.ts";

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

export type HandlerLoader = () => Promise<Handler<never>>;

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
  /** True if a derived name may mean another project's run, because the command only shows or connects to it. */
  readonly findsInAnyProject?: boolean;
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
