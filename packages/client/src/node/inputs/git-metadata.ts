/** Decides which uploaded folders get a `.git` stub, so that a script can look up its commit as it does locally. */

import { join } from "node:path";
import { crc32 } from "node:zlib";
import { readReferencedScripts } from "@dekuper/project/command";
import { baseNameOf, below, folderAndAncestors, folderOf } from "@dekuper/project/files";
import type { FolderMetadata } from "@dekuper/protocol";
import { pathProblem, type SourceFolder, type TaskFile } from "@dekuper/protocol";
import { dekuperRules } from "../../task/inputs/ignore-rules.ts";
import type { WalkResult } from "../../task/inputs/walk.ts";
import { foldersAbove, localFileSystem } from "./disk.ts";
import { type GitHead, readGitHead } from "./git-head.ts";
import { findGitRoot } from "./git-settings.ts";
import { gitStubOf } from "./git-stub.ts";

/** Matches the creation of a repository, in a shell script or in Python. A stub would be in its way. */
const GIT_INIT = /\bgit(?: +-[cC] +\S+)*["', ]+init\b|\bRepo\.init\(/;
const MAX_REPOSITORIES = 32;

/** Returns the stubs of the folder that is uploaded as the working folder, and of the repositories within it. */
export async function gitMetadataOf(
  { setup = [], command = [] }: TaskFile,
  inputs: readonly WalkResult[],
  layout: SourceFolder,
  signal?: AbortSignal,
): Promise<FolderMetadata | undefined> {
  const input = inputs.find(({ place }) => place === "");
  if (input === undefined || layout.files.some(({ path }) => /(^|\/)\.git(\/|$)/.test(path)))
    return undefined;
  const nested = input.leftOut.flatMap(({ path }) => (baseNameOf(path) === ".git" ? folderOf(path) : []));
  const checkouts = [...new Set((await findGitRoot(input.root)) ? ["", ...nested] : nested)];
  if (checkouts.length === 0) return undefined;
  const script = [setup, command].flat().join(" ");
  const scripts = [{ text: script }, ...(await readReferencedScripts(script, layout))];
  if (scripts.some(({ text }) => GIT_INIT.test(text))) return undefined;

  const files: FolderMetadata["files"][number][] = [];
  const folders: FolderMetadata["folders"] = [];
  for (const place of checkouts.slice(0, MAX_REPOSITORIES)) {
    const folder = join(input.root, place);
    if (await isOptedOut(folder, input.root)) continue;
    const head = await readGitHead(folder, signal);
    const entries = head ? visibleEntries(head, place, input) : [];
    // A repository that tracks none of these files, such as one for dotfiles, says nothing about them.
    if (head === undefined || (entries.length === 0 && !nested.includes(place))) continue;
    const stub = Object.entries(gitStubOf({ ...head, entries })).map(([name, content]) =>
      metadataFile(below(place, `.git/${name}`), content),
    );
    if (stub.some(({ path }) => pathProblem(path))) continue;
    files.push(...stub);
    folders.push({ path: below(place, ".git/refs/tags"), mode: 0o755 });
  }
  return files.length > 0 ? { files, folders } : undefined;
}

/** Tells whether a .dekuperignore names the `.git` of a folder. */
async function isOptedOut(folder: string, root: string): Promise<boolean> {
  let rules = dekuperRules(localFileSystem);
  for (const one of [...foldersAbove(folder, root), folder]) rules = await rules.enter(one);
  return rules.ignores(join(folder, ".git"), true) === true;
}

/** Returns the committed entries that are uploaded, or that the user has deleted from a folder that is not excluded. */
function visibleEntries({ entries }: GitHead, place: string, input: WalkResult): GitHead["entries"] {
  const absent = new Set(entries.map(({ path }) => below(place, path)));
  for (const { path } of input.entries) absent.delete(path);
  const excluded = new Set(input.leftOut.map(({ path }) => path));
  return entries.filter(({ path: own, change }) => {
    const path = below(place, own);
    return (
      !absent.has(path) ||
      (change === "deleted" && !folderAndAncestors(path).some((one) => excluded.has(one)))
    );
  });
}

function metadataFile(path: string, content: string | Buffer): FolderMetadata["files"][number] {
  // A kept machine may recognize an unchanged file by its size and date, so derive the date from the content.
  const mtime = Date.UTC(2000, 0) + 100 * crc32(content);
  return { path, mode: 0o644, mtime, data: `0x${Buffer.from(content).toString("hex")}` };
}
