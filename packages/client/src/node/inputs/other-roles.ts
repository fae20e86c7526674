/** Keeps the files with other roles' variables out of a replica's upload, and finds their inputs within it. */

import { realpath } from "node:fs/promises";
import { relative, resolve } from "node:path";
import { isRemote, type TaskFile } from "@dekuper/protocol";
import type { TaskWarning } from "../../model/task-problems.ts";
import type { WalkResult } from "../../task/inputs/walk.ts";
import { roleOf } from "../../task/roles.ts";
import { isWithin } from "./disk.ts";
import { resolveInputPaths } from "./named.ts";

interface OtherRoles {
  /** The real paths of the task file, and of the env files that only other roles read. */
  readonly withheld: ReadonlySet<string>;
  warningsAbout(inputs: readonly WalkResult[]): TaskWarning[];
}

const MAX_NAMED_PATHS = 10;

const real = (path: string): Promise<string> => realpath(path).catch(() => resolve(path));

/** Returns undefined unless the task is a replica. `folder` is that of the task file. */
export async function otherRolesOf(
  file: TaskFile,
  folder: string,
  taskFile: string | undefined,
): Promise<OtherRoles | undefined> {
  if (file.seatFiles === undefined) return undefined;
  const [role, project] = [roleOf(file), await real(folder)];
  const others = new Map(file.seatFiles.map((seat) => [roleOf(seat), seat]));
  others.delete(role);
  const envFilesOf = ({ envFile = [] }: TaskFile) =>
    Promise.all(envFile.map((name) => real(resolve(folder, name))));
  const own = await envFilesOf(file);
  const theirs = (await Promise.all([...others.values()].map(envFilesOf))).flat();
  const withheld = new Set(theirs.filter((path) => !own.includes(path)));
  if (taskFile !== undefined) withheld.add(await real(taskFile));

  const named = new Map<string | undefined, string[]>();
  for (const [other, { inputs = [] }] of others) {
    const local = inputs.filter(({ from }) => !isRemote(from));
    // That role's own replicas report an input that is missing.
    const found = local.map((input) => resolveInputPaths(input, folder, project).catch(() => []));
    named.set(other, [...new Set((await Promise.all(found)).flat().map(({ root }) => root))]);
  }
  const listOf = (paths: readonly string[]): string => {
    const more = paths.length > MAX_NAMED_PATHS ? [`${paths.length - MAX_NAMED_PATHS} more`] : [];
    const shown = paths.slice(0, MAX_NAMED_PATHS).map((path) => relative(project, path));
    return new Intl.ListFormat("en").format([...shown, ...more]);
  };
  return {
    withheld,
    warningsAbout(inputs) {
      const roots = new Set(inputs.map(({ root }) => root));
      const warnings: TaskWarning[] = [...roots]
        .filter((root) => withheld.has(root))
        .map((root) => ({
          kind: "role-secrets-withheld",
          message: `${role} does not get ${listOf([root])}, because it may hold another role's variables.`,
        }));
      for (const [other, paths] of named) {
        const sent = sentAmong(
          paths.filter((path) => !roots.has(path)),
          inputs,
        );
        if (sent.length > 0)
          warnings.push({
            kind: "role-input-shared",
            message: `${role} also gets ${listOf(sent)}, which ${other} names in its inputs, as part of a folder. To prevent that, name it in .dekuperignore, or give ${role} narrower inputs.`,
          });
      }
      return warnings;
    },
  };
}

/** Returns the paths that are uploaded because they lie in one of the inputs, or behind one of its symlinks. */
function sentAmong(paths: readonly string[], inputs: readonly WalkResult[]): string[] {
  if (paths.length === 0) return [];
  const wanted = new Set(paths);
  const sent = new Set<string>();
  for (const { root, entries } of inputs)
    for (const { kind, source } of entries)
      if (kind !== "link" && wanted.has(source) && !isWithin(root, source)) sent.add(source);
  return paths.filter((path) => sent.has(path));
}
