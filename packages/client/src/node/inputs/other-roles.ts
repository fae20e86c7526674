/** Finds what a replica must not get: the files with other roles' variables, and the inputs that only they name. */

import { realpath } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { below, folderOf } from "@dekuper/project/files";
import { isRemote, type TaskFile } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import type { InputEntry } from "../../task/inputs/layout.ts";
import type { WalkResult } from "../../task/inputs/walk.ts";
import { roleOf } from "../../task/roles.ts";
import type { ForeignInput } from "../../task/withheld-inputs.ts";
import { resolveInputPaths } from "./named.ts";

export interface OtherRoles {
  /** The real paths of the task file, and of the env files that only other roles read. */
  readonly withheld: ReadonlySet<string>;
  /** The real paths that other roles name in their inputs and the top level does not, each with one such role. */
  readonly owners: ReadonlyMap<string, string>;
}

const real = (path: string): Promise<string> => realpath(path).catch(() => resolve(path));

/** Returns undefined unless the task is a replica. `folder` is that of the task file. */
export async function otherRolesOf(
  file: TaskFile,
  folder: string,
  taskFile: string | undefined,
): Promise<OtherRoles | undefined> {
  if (file.seatFiles === undefined) return undefined;
  const project = await real(folder);
  const others = new Map(file.seatFiles.map((seat) => [roleOf(seat), seat]));
  others.delete(roleOf(file));
  const envFilesOf = ({ envFile = [] }: TaskFile) =>
    Promise.all(envFile.map((name) => real(resolve(folder, name))));
  const own = await envFilesOf(file);
  const theirs = (await Promise.all([...others.values()].map(envFilesOf))).flat();
  const withheld = new Set(theirs.filter((path) => !own.includes(path)));
  if (taskFile !== undefined) withheld.add(await real(taskFile));

  const rootsOf = async (inputs: TaskFile["inputs"] = []): Promise<string[]> => {
    const local = inputs.filter(({ from }) => !isRemote(from));
    // That role's own replicas report an input that is missing.
    const found = local.map((input) => resolveInputPaths(input, folder, project).catch(() => []));
    return (await Promise.all(found)).flat().map(({ root }) => root);
  };
  const owners = new Map<string, string>();
  for (const [role = "", { inputs }] of others)
    for (const root of await rootsOf(inputs)) owners.set(root, role);
  for (const root of [...(await rootsOf(file.inputs)), ...(await rootsOf(file.topLevelInputs))])
    owners.delete(root);
  return { withheld, owners };
}

/** Returns the entries that belong to another role, and that a replica reaches only through a folder or a symlink. */
export function foreignEntriesOf(
  inputs: readonly WalkResult[],
  { owners }: OtherRoles,
): Map<InputEntry, ForeignInput> {
  const foreign = new Map<InputEntry, ForeignInput>();
  for (const { root, own, place, entries } of owners.size > 0 ? inputs : []) {
    const ownerOf = (path: string): string | undefined =>
      isWithin(root, path) || dirname(path) === path
        ? undefined
        : (owners.get(path) ?? ownerOf(dirname(path)));
    const folders = new Map<string, ForeignInput>();
    for (const entry of entries) {
      const role = ownerOf(entry.source);
      const owner =
        folders.get(folderOf(entry.path)) ??
        (role === undefined ? undefined : { role, path: below(own ?? place, entry.path) });
      if (owner === undefined) continue;
      foreign.set(entry, owner);
      if (entry.kind === "folder") folders.set(entry.path, owner);
    }
  }
  return foreign;
}
