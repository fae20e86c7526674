import { DekuperError, isRemote, type TaskFile } from "@dekuper/protocol";
import ignore, { type Ignore } from "ignore";
import { below, joined, normalPath, parentsOf } from "../../base/paths.ts";
import { blobFile } from "../../data/sources.ts";
import type { WrittenInput } from "../sources/source.ts";
import { emptyFoldersOf, withEmptyFolders } from "./empty-folders.ts";
import { holdsKey, isKeyPath, mayHoldKey } from "./key-files.ts";
import { type Input, type Layout, layOut } from "./layout.ts";
import { isLfsPointer, lfsPointersError, mayBeLfsPointer } from "./lfs.ts";
import { type Location, listedFiles, type ProjectFiles } from "./project-files.ts";
import { skyRulesOf } from "./skyignore.ts";
import { ranksOf } from "./split.ts";
import { commandNames, usesOf } from "./uses.ts";

/** A file that a person picked in a browser. `path` leads from the task file's folder. With a slash at its end, it is an empty folder. */
export interface PickedFile {
  readonly path: string;
  readonly blob: Blob;
  /** @internal Git ignores it, so it is uploaded only if an input names it. */
  readonly isIgnored?: true | undefined;
}

const TOOLS = /(^|\/)(\.git|node_modules|\.dekuper|__pycache__)(\/|$)/;
/** What identifies a virtual environment, or the result of an earlier run. */
const MADE_HERE = /^(.+)\/(pyvenv\.cfg$|conda-meta\/|\.dekuper\/)/;
/** Git often ignores these, but the task needs them. */
const LOCK_FILE = /(^|\/)(uv|poetry)\.lock$/;
const OWN_RULES = [".skyignore", ".dstackignore", ".dekuperignore"];
const nameOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/**
 * Divides the files of a picked folder. It leaves out what `.dekuperignore`, `.skyignore` or `.dstackignore` names, files with keys,
 * version control data and virtual environments; from a project also what its `.gitignore` files name. `folders` stand for the folders
 * that git ignores, and belong beside `kept`. Throws `INPUT_MISSING` for pointers of Git LFS.
 */
export async function choosePicked(
  files: readonly PickedFile[],
  isProject: boolean,
): Promise<{
  readonly kept: readonly PickedFile[];
  readonly leftOut: readonly string[];
  readonly folders: readonly PickedFile[];
  /** @internal The lock files among those that git ignores. */
  readonly locks: readonly PickedFile[];
}> {
  const made = new Set(files.flatMap(({ path }) => MADE_HERE.exec(path)?.[1] ?? []));
  const own = files.filter(({ path }) => !TOOLS.test(path) && !parentsOf(path).some((one) => made.has(one)));
  const isIgnored = await exclusionsIn(own, isProject);
  const kept: PickedFile[] = [];
  const leftOut = new Set(made);
  const pointers: string[] = [];
  for (const file of own) {
    const { path, blob } = file;
    const name = nameOf(path);
    const cause = [...parentsOf(path).map((folder) => `${folder}/`), path].find(isIgnored);
    if (cause !== undefined || isKeyPath(path, false)) leftOut.add(cause ?? path);
    else if (mayHoldKey(name, blob.size) && holdsKey(name, await blob.text())) leftOut.add(path);
    else if (mayBeLfsPointer(blob.size) && isLfsPointer(await blob.text())) pointers.push(path);
    else kept.push(file);
  }
  if (pointers.length > 0)
    throw lfsPointersError(pointers, "Run `git lfs pull` there, and add the folder again.");
  const isExcluded = await rulesIn(own, OWN_RULES);
  const ignored = [...leftOut].filter((path) => path.endsWith("/") && !isExcluded(path));
  const locks = own
    .filter(({ path }) => LOCK_FILE.test(path) && leftOut.has(path) && !isExcluded(path))
    .map((file) => ({ ...file, isIgnored: true as const }));
  return { kept, leftOut: [...leftOut], folders: await emptyFoldersAmong(files, ignored), locks };
}

/** Returns a test for the paths that the rules among these files exclude. A folder's path ends with a slash. */
export async function exclusionsIn(
  files: readonly PickedFile[],
  isProject: boolean,
): Promise<(path: string) => boolean> {
  const isIgnored = await rulesIn(files, [...(isProject ? [".gitignore"] : []), ...OWN_RULES]);
  return (path) => TOOLS.test(path) || isIgnored(path);
}

/** Opens picked files for `inferTask`. */
export function pickedProject(files: readonly PickedFile[]): ProjectFiles {
  const listed = listedFiles(
    files.filter(({ path }) => !path.endsWith("/")),
    async ({ blob }, most) => new Uint8Array(await blob.slice(0, most).arrayBuffer()),
  );
  const locate = async (typed: string, folder: string): Promise<Location> => {
    const path = normalPath(joined(folder, typed));
    if (/^[/~]/.test(typed) || /^\.\.(\/|$)/.test(path))
      return { path: undefined, exists: false, isIgnored: false };
    const file = files.find((one) => one.path === path);
    const exists = file !== undefined || (await listed.list(path)).length > 0;
    return { path, exists, isIgnored: file?.isIgnored === true };
  };
  return { ...listed, locate };
}

async function emptyFoldersAmong(
  files: readonly PickedFile[],
  ignored: readonly string[],
): Promise<PickedFile[]> {
  const listings = new Map<string, Map<string, boolean>>();
  for (const { path } of ignored.length > 0 ? files : []) {
    const paths = [...parentsOf(path), path];
    for (const [at, folder] of paths.slice(0, -1).entries())
      listings.set(
        folder,
        (listings.get(folder) ?? new Map()).set(nameOf(paths[at + 1] ?? ""), at + 2 < paths.length),
      );
  }
  const list = async (folder: string) =>
    [...(listings.get(folder) ?? [])].map(([name, isFolder]) => ({ name, isFolder }));
  const found = await Promise.all(ignored.map((path) => emptyFoldersOf(path.slice(0, -1), list)));
  return found.flat().map((path) => ({ path: `${path}/`, blob: new Blob([]) }));
}

/** The rules of the nearest folder decide. A folder's path ends with a slash. */
async function rulesIn(
  files: readonly PickedFile[],
  names: readonly string[],
): Promise<(path: string) => boolean> {
  const rules = new Map<string, Ignore>();
  for (const name of names)
    for (const { path, blob } of files.filter(({ path }) => nameOf(path) === name)) {
      const folder = path.slice(0, -name.length);
      const text = await blob.text();
      rules.set(
        folder,
        (rules.get(folder) ?? matcher()).add(name === ".skyignore" ? skyRulesOf(text) : text),
      );
    }
  return (path) =>
    ["", ...parentsOf(path.replace(/\/$/, "")).map((folder) => `${folder}/`)]
      .map((folder) => rules.get(folder)?.test(path.slice(folder.length)))
      .findLast((found) => found?.ignored || found?.unignored)?.ignored === true;
}

const matcher = (): Ignore => ignore({ ignorecase: false, allowRelativePaths: true });

/** Puts the picked files that a task file names at their places. `remote`: the places of its other inputs. */
export async function layOutPicked(
  file: TaskFile,
  picked: readonly PickedFile[],
  remote: readonly string[],
): Promise<Layout> {
  const files = picked.filter(({ path }) => !path.endsWith("/"));
  // Browsers do not tell a file's mode.
  const started = commandNames({ command: [file.setup ?? [], file.command ?? []].flat() });
  const sourceOf = ({ path, blob }: PickedFile) => ({
    ...blobFile(path, blob),
    ...((path.endsWith(".sh") || started.has(nameOf(path))) && { mode: 0o755 }),
  });
  const envFiles = file.envFile?.map(normalPath) ?? [];
  const inputOf = (root: string, place: string, written: WrittenInput): Input => ({
    place,
    split: written.split ? written : undefined,
    own: written.to === undefined && root !== "" ? root : undefined,
    entries: files
      .filter(({ path }) => root === "" || path === root || path.startsWith(`${root}/`))
      .filter(
        ({ path, isIgnored }) =>
          path === normalPath(written.from) ||
          !(isIgnored || isKeyPath(path, false) || envFiles.includes(path)),
      )
      .map((one) => ({
        kind: "file",
        path: normalPath(one.path.slice(root.length)),
        source: one.path,
        file: sourceOf(one),
      })),
  });
  const paths = new Set(["", ...files.flatMap(({ path }) => [...parentsOf(path), path])]);
  const local = (file.inputs ?? []).filter(({ from }) => !isRemote(from));
  const inputs = local.flatMap((input) => {
    const { from, to } = input;
    const root = normalPath(from);
    const isFile = files.some(({ path }) => path === root);
    if (paths.has(root)) return inputOf(root, (isFile ? to || undefined : to) ?? nameOf(root), input);
    const pattern = matcher().add(`/${root}`);
    const fits = (path: string): boolean => path !== "" && pattern.ignores(path);
    const matches = [...paths].filter((path) => fits(path) && !parentsOf(path).some(fits));
    if (matches.length === 0) throw notPicked("inputs", from);
    return matches.sort().map((match) => inputOf(match, below(to ?? "", nameOf(match)), input));
  });
  const empty = local
    .filter(({ from }) => normalPath(from) === "")
    .flatMap(({ to = "" }) =>
      picked.flatMap(({ path }) => (path.endsWith("/") ? below(to, path.slice(0, -1)) : [])),
    );
  return withEmptyFolders(
    layOut(inputs, remote, await usesOf(file, inputs), ranksOf(file, inputs)),
    empty,
    remote,
  );
}

export const notPicked = (field: string, from: string): DekuperError =>
  new DekuperError("INPUT_MISSING", `${field}: ${from} is not among the files that you have added.`, {
    details: { field, from },
    hint: "Add it, or remove it from the task.",
  });
