/** Gives a task file's command the arguments that follow the file on the command line. The file on disk is not changed. */

import { basename, resolve } from "node:path";
import { readTaskFile } from "@dekuper/client/node";
import { hasSweepPlaceholder, type SweptNames, withArguments } from "@dekuper/project/command";
import { DekuperError, fileOfRole, type TaskFile } from "@dekuper/protocol";
import { resolveTypedPaths } from "./edited-task.ts";
import { changeEachRole } from "./role-flags.ts";

export interface TypedArguments extends SweptNames {
  readonly args: readonly string[];
  /** The folder in which they were typed. */
  readonly here: string;
}

/**
 * Adds a task's typed arguments to `known`, or else to the file at its `path`. Of several roles, those with `$SWEEP_ARGS` get
 * them. Throws `USAGE` if they have no certain place.
 */
export async function withTypedArguments(
  { path, arguments: typed }: { readonly path: string; readonly arguments?: TypedArguments | undefined },
  known: TaskFile | undefined,
): Promise<TaskFile | undefined> {
  if (typed === undefined) return known;
  const absolute = resolve(typed.here, path);
  const file = known ?? (await readTaskFile(absolute));
  const roles = Object.keys(file.roles ?? {});
  if (roles.length > 0 && !roles.some((name) => hasSweepPlaceholder(fileOfRole(file, name))))
    throw new DekuperError(
      "USAGE",
      `${basename(path)} has roles, and does not say which gets the arguments.`,
      {
        hint: "Write $SWEEP_ARGS into the command of each role that takes them.",
      },
    );
  return changeEachRole(file, async (task, role) => {
    if (role && !hasSweepPlaceholder(task)) return task;
    const paths = await resolveTypedPaths(task, absolute, typed.here, typed.args);
    return {
      ...withArguments(task, paths?.args ?? typed.args, typed),
      ...(paths && { inputs: paths.inputs, flagWarnings: [...(task.flagWarnings ?? []), ...paths.warnings] }),
    };
  });
}
