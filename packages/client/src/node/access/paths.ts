/** Finds the real paths outside a project from which its inputs come. It looks at what the walker has collected for the upload. */

import { dirname, join, relative } from "node:path";
import { isKeyPath } from "@dekuper/project/secrets";
import { isWithin } from "@dekuper/protocol/host";
import type { WalkResult } from "../../task/inputs/walk.ts";
import type { WalkedInput } from "../inputs.ts";
import { isSharedFolder } from "../project-root.ts";
import { realFolder } from "../repository.ts";
import { type AccessRequest, type TypedAccess, typedIf } from "./request.ts";

/** If links or a pattern lead to more entries of one folder, the list names that folder. */
const MAX_PATHS_PER_FOLDER = 8;

/**
 * Returns a test for the real paths that belong to a project. A folder such as the home folder is no project, so a task
 * file there owns only the visible entries beside it that are no folders.
 */
export function ownPathTest(project: string): (path: string, isFolder: boolean) => boolean {
  if (!isSharedFolder(project)) return (path) => isWithin(path, project);
  return (path, isFolder) =>
    !isFolder &&
    dirname(path) === project &&
    !relative(project, path).startsWith(".") &&
    !isKeyPath(path, false);
}

/** Lists the inputs' paths that are outside `project`, and the targets of the links that lead out of it. */
export function outsidePaths(
  inputs: readonly WalkedInput[],
  project: string,
  { inputs: typed = [], generated = [], inferred }: TypedAccess,
): AccessRequest[] {
  const isOwn = ownPathTest(project);
  const requests: AccessRequest[] = [];
  const indirect = { typed: new Set<string>(), other: new Set<string>() };
  for (const input of inputs) {
    const { root, named, entries, kind, isCredential } = input;
    if (entries.length === 0 || generated.includes(named)) continue;
    const isOutside = !isOwn(root, entries[0]?.kind === "folder");
    const isTyped = isOutside && typed.includes(named) && !leavesByLink(named, root, project);
    const isInferred = inferred?.inputs.includes(named) && isUnlinked(named, root, inferred.folder);
    const found = isTyped ? indirect.typed : indirect.other;
    if (isOutside && kind === "pattern") found.add(root);
    else if (isOutside)
      requests.push({
        kind: "path",
        source: root,
        ...(isCredential && { isCredential }),
        grant: typedIf(isTyped || isInferred),
      });
    for (const { source, kind } of linkTargetsOf(input))
      if (!isOwn(source, kind === "folder")) found.add(source);
  }
  const listed = (paths: Set<string>, isTyped: boolean): AccessRequest[] =>
    withFoldersForCrowds([...paths]).map((source) => ({ kind: "path", source, grant: typedIf(isTyped) }));
  return [...requests, ...listed(indirect.typed, true), ...listed(indirect.other, false)];
}

/** Whoever types a path of the project has not seen where a link on it leads. */
function leavesByLink(named: string, real: string, project: string): boolean {
  if (isWithin(real, project)) return false;
  for (let folder = dirname(named); folder !== dirname(folder); folder = dirname(folder))
    if (isWithin(realFolder(folder), project)) return true;
  return false;
}

const isUnlinked = (named: string, real: string, folder: string): boolean =>
  real === join(realFolder(folder), relative(folder, named));

/** Yields the entries whose content does not come from the folder that they appear in. */
function* linkTargetsOf({ root, entries }: WalkResult): Generator<WalkResult["entries"][number]> {
  const linked: { readonly prefix: string; readonly source: string }[] = [];
  for (const entry of entries) {
    if (entry.kind === "link") continue; // only its text is uploaded
    while (!entry.path.startsWith(linked.at(-1)?.prefix ?? "")) linked.pop();
    if (isWithin(entry.source, linked.at(-1)?.source ?? root)) continue;
    if (entry.kind === "folder") linked.push({ prefix: `${entry.path}/`, source: entry.source });
    yield entry;
  }
}

/** Shortens the list for a data set that consists of links. It never hides paths behind the home folder. */
function withFoldersForCrowds(paths: readonly string[]): string[] {
  const shorter = [...Map.groupBy(paths, (path) => dirname(path))].flatMap(([folder, members]) =>
    members.length > MAX_PATHS_PER_FOLDER && !isSharedFolder(folder) ? folder : members,
  );
  return shorter.length < paths.length ? withFoldersForCrowds([...new Set(shorter)]) : shorter;
}
