import { toJson } from "@dekuper/protocol";
import type { Command } from "commander";
import { CommandContext, type GlobalOptions, type Runtime } from "./context.ts";
import { renderErrorForCaller } from "./output/callers-words.ts";
import type { Streams, Terminal } from "./output/terminal.ts";

/** A command's result: one JSON value, and the same for people. */
export interface Answer {
  readonly json: unknown;
  print(out: Terminal): void;
  /** Default: 0. */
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
) => Promise<Answer>;

/** In place of a default: the option can be given several times, and its value is a list. */
export const REPEATED = Symbol("repeated");

/** The definition of one command: its help and its implementation. */
export interface Entry {
  /** Name and arguments, such as `fetch [run]`. */
  readonly usage: string;
  readonly about: string;
  /** Flags, description and default. */
  readonly options?: readonly (readonly [string, string, (string | typeof REPEATED)?])[];
  /** Text to print below the help. */
  readonly more?: string;
  /** True if this command runs when the user names only its group. */
  readonly isDefault?: boolean;
  // Each command knows the type of its own options.
  readonly load: () => Promise<Handler<never>>;
}

/** Connects a command with its work: makes the context, prints the answer, closes what was opened. */
export function handle(command: Command, runtime: Runtime, load: Entry["load"]): void {
  command.action(async (...called: unknown[]) => {
    // An argument may hold many values.
    const args = called.slice(0, -2).flatMap((arg) => [arg ?? ""].flat().map(String));
    const { args: typed = [] } = runtime;
    const dashes = typed.indexOf("--");
    const afterDashes = dashes < 0 ? undefined : typed.length - dashes - 1;
    const options = { ...command.optsWithGlobals(), afterDashes } as GlobalOptions;
    const handler = (await load()) as Handler<GlobalOptions>;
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
