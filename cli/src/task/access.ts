/** Tells the SDK which of a task's access the user has typed, and how to ask about the rest. */

import { dirname, resolve } from "node:path";
import { type AccessItem, escapeControls, formatAccess } from "@dekuper/client/internal/trust";
import type { TaskOptions } from "@dekuper/client/node";
import type { TypedAccess } from "@dekuper/client/node/internal/access";
import { namedPathOf } from "@dekuper/client/node/internal/tasks";
import { OUTSIDE_FOLDER, parseLocalRequirement } from "@dekuper/project/packages";
import { isRemote, type TaskFile } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { askYesOrNo } from "../output/prompt.ts";
import type { ResolvedTask, TaskFlags } from "./task-flags.ts";

/** Returns the inputs that follow from the typed command. Packages from outside the folder follow from the project's files. */
export function inferredAccessOf({ inputs = [] }: TaskFile, path: string, folder: string): TypedAccess {
  const own = inputs.filter(({ to }) => !to?.startsWith(`${OUTSIDE_FOLDER}/`));
  return { inferred: { folder, inputs: own.map(({ from }) => namedPathOf(from, dirname(resolve(path)))) } };
}

/** Returns the access of a task that Dekuper has written from the user's flags alone. */
export function generatedAccessOf({ inputs = [], after, output }: TaskFile): TypedAccess {
  const sources = inputs.map(({ from }) => from);
  return {
    inputs: sources.filter(isRemote),
    generated: sources.filter((from) => !isRemote(from)),
    after,
    output: output?.to,
  };
}

export function typedAccessOf({ typed }: Pick<ResolvedTask, "typed">, flags: TaskFlags): TypedAccess {
  const packages = (flags.with ?? []).flatMap((line) => parseLocalRequirement(line)?.path ?? []);
  const inputs = [...(flags.input ?? []), ...packages].map((from) =>
    isRemote(from) ? from : namedPathOf(from, "."),
  );
  return {
    ...typed,
    inputs: [...(typed?.inputs ?? []), ...inputs],
    variables: [...(typed?.variables ?? []), ...(flags.env ?? []).filter((flag) => !flag.includes("="))],
    after: flags.after ?? typed?.after,
  };
}

/** A plan passes false for `isLaunch`, and never asks. `--yes` approves nothing. */
export function accessOptionsFor(
  context: CommandContext,
  task: ResolvedTask,
  flags: TaskFlags,
  isLaunch: boolean,
): NonNullable<TaskOptions["access"]> {
  return {
    typed: typedAccessOf(task, flags),
    // A shell or a notebook has no file to name, and reaches what any command of its project does.
    approveWith: task.approveWith ?? (task.inference && "dekuper approve -- bash"),
    confirmAccess:
      isLaunch && context.out.isInteractive
        ? (items, project) => askAboutAccess(context, items, project)
        : undefined,
  };
}

export function askAboutAccess(
  { out, progress, signal }: CommandContext,
  items: readonly AccessItem[],
  project: string,
): Promise<boolean> {
  progress.clear();
  out.tell(`The project ${escapeControls(project)} asks for access outside its folder. The task`);
  out.tell(formatAccess(items));
  return askYesOrNo(out, "Approve this for the project from now on?", signal);
}
