import { DekuperError } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { type TaskFlags, taskFlagsToArgs } from "../../task/task-flags.ts";
import { execInWorker } from "./session-streams.ts";
import { waitForWorker } from "./worker.ts";

interface Options extends TaskFlags {
  readonly worker?: string;
  readonly wait?: boolean;
  readonly afterDashes?: number;
}

/**
 * `dekuper shell RUN [-- COMMAND...]` opens a shell in a running worker. With a task flag such as `--gpu H100` in place of
 * the run, it rents a new machine.
 */
export const shell: Handler<Options> = async (context, args, options) => {
  const [text = "", ...command] = args;
  const [flag] = taskFlagsToArgs(options);
  if (flag === undefined)
    return execInWorker(context, await waitForWorker(context, text, options.worker ?? "0"), command);
  const words = args.filter((word, at) => at > 0 || word !== "");
  if (words.length !== (options.afterDashes ?? 0) || options.worker !== undefined)
    throw new DekuperError("USAGE", `${flag} rents a new machine, so it goes without a run or a worker.`, {
      hint: "Put -- before a command for that machine.",
    });
  return (await import("./new-shell.ts")).newShell(context, words, options);
};
