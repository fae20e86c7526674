/** Makes `--json` and `--events` work the same way for every command, and closes a command's context even if its handler throws. */

import { toJson } from "@dekuper/protocol";
import type { Command } from "commander";
import { CommandContext, type GlobalOptions, type Runtime } from "../context/context.ts";
import type { CommandDefinition, Handler } from "../context/handler.ts";
import { renderErrorForCaller } from "../output/caller-messages.ts";

/** Registers a command's action, which loads the handler, runs it in a new context, prints the result and cleans up. */
export function registerHandler(
  command: Command,
  runtime: Runtime,
  { load, findsInAnyProject }: CommandDefinition,
): void {
  command.action(async (...called: unknown[]) => {
    // Commander passes a variadic argument as an array, so flatten the arguments into one list.
    const args = called.slice(0, -2).flatMap((arg) => [arg ?? ""].flat().map(String));
    const { args: typed = [] } = runtime;
    const dashes = typed.indexOf("--");
    const afterDashes = dashes < 0 ? undefined : typed.length - dashes - 1;
    const options = { ...command.optsWithGlobals(), afterDashes, findsInAnyProject } as GlobalOptions;
    const handler = (await load(command)) as Handler<GlobalOptions>;
    const context = new CommandContext(options, runtime);
    const takeovers: Promise<void>[] = [];
    context.onTakeover = (ids) =>
      takeovers.push(import("../runs/background.ts").then(({ takeOver }) => takeOver(context, ids)));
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
