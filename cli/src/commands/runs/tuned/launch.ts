/** Stages the folder of a recipe that uses a tuned model, and runs it like any other task. */
import { appendFileSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { DekuperError, isRemote, shellQuote } from "@dekuper/protocol";
import type { RecipeTask } from "@dekuper/tune/recipes";
import type { CommandContext } from "../../../context/context.ts";
import type { CommandResult } from "../../../context/handler.ts";
import { resolveNodeFlags } from "../../../task/provider-flags.ts";
import { formatRunCommand, variableNamesOf } from "../../../task/typed-task.ts";
import { type RunFlags, run } from "../run.ts";
import { clearStagingFolders, createStagingFolder } from "../tune/staging.ts";

export interface Launch {
  /** Such a file is never written. Its folder is the run's project, and `--resume` finds the run by it. */
  readonly taskPath: string;
  /** The command's name and arguments. */
  readonly words: readonly string[];
  /** The command's own flags, by name. */
  readonly own: Readonly<Record<string, string | boolean | undefined>>;
  /** `append` adds to a file of the task's folder. */
  prepare(append: (path: string, content: string | Uint8Array) => void): Promise<RecipeTask>;
}

function appendTo(folder: string, path: string, content: string | Uint8Array): void {
  try {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    appendFileSync(join(folder, path), content);
  } catch (cause) {
    const message = `The task cannot be written to ${folder}: ${(cause as NodeJS.ErrnoException).code}.`;
    throw new DekuperError("DISK_FULL", message, { cause, hint: "Free some space." });
  }
}

export async function launch(
  context: CommandContext,
  flags: RunFlags,
  { taskPath, words, own, prepare }: Launch,
): Promise<CommandResult> {
  const folder = await createStagingFolder(context, taskPath);
  try {
    const { task, files } = await prepare((path, content) => appendTo(folder, path, content));
    for (const [path, text] of Object.entries(files)) appendTo(folder, path, text);
    const nodes = await resolveNodeFlags(context);
    const options = Object.entries(own).flatMap(([name, value]) =>
      typeof value === "string" ? [`--${name}`, value] : value ? `--${name}` : [],
    );
    const commandWith = (env: RunFlags["env"]): string =>
      formatRunCommand([], { ...flags, ...nodes, env, afterDashes: undefined }, true, context.env).replace(
        "dekuper run",
        () => ["dekuper", ...words, ...options].map(shellQuote).join(" "),
      );
    const inputs = task.inputs?.map((input) =>
      isRemote(input.from) ? input : { from: join(folder, input.from), to: input.from },
    );
    const prepared = {
      path: taskPath,
      file: { ...task, ...(inputs && { inputs }) },
      nodes,
      again: commandWith(flags.env),
      recorded: commandWith(variableNamesOf(flags)),
    };
    context.out.caller = { ...context.out.caller, hasFile: false };
    return await run(context, [], { ...flags, prepared });
  } finally {
    await clearStagingFolders(context, folder);
  }
}
