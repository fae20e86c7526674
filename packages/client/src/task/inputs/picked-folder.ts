/** Reads a folder picked in a browser, using the same walker and ignore rules that the CLI uses on disk. */

import { baseNameOf, below, folderOf } from "@dekuper/project/files";
import { getOrCreate } from "../../base/cached.ts";
import { blobFile } from "../../data/sources.ts";
import { placeholdersFor } from "./empty-folders.ts";
import type { FolderListing, ProjectFileSystem } from "./file-system.ts";
import {
  combineRules,
  dekuperRules,
  dstackRules,
  type FolderRules,
  gitRulesFromFiles,
  IgnoreFileStack,
  onlyExcluding,
  skyPilotRules,
  type UploadRules,
} from "./ignore-rules.ts";
import { lfsPointersError } from "./lfs.ts";
import { walk } from "./walk.ts";

/** A file that was picked in a browser. */
export interface PickedFile {
  /** Relative to the task file's folder. A trailing slash marks an empty folder. */
  readonly path: string;
  readonly blob: Blob;
  /** @internal Set if git ignores the file. It is then uploaded only if it is listed as an input. */
  readonly isIgnored?: true | undefined;
}

/** A folder whose entries are opened on demand, so that an excluded data set is never read. */
export interface PickedFolder {
  entries(): AsyncIterable<PickedEntry> | Iterable<PickedEntry>;
}
export type PickedEntry = readonly [name: string, content: PickedFolder | (() => Promise<Blob>)];

export interface PickedSelection {
  /** The files to upload. */
  readonly kept: readonly PickedFile[];
  /** The excluded paths. A folder excluded by an ignore rule has a trailing slash. */
  readonly leftOut: readonly string[];
  /** Empty placeholders for the folders that git ignores. Upload them together with `kept`. */
  readonly folders: readonly PickedFile[];
  /** @internal Lock files that git ignores, but that the task may need. */
  readonly locks: readonly PickedFile[];
}

const ROOT = ".";
/** Nobody expects these to be uploaded, so they are not listed as excluded. */
const TOOL_PATH = /(^|\/)(\.git|node_modules|\.dekuper|__pycache__)(\/|$)/;
const LOCK_FILE = /(^|\/)(uv|poetry)\.lock$/;

/**
 * Selects the files of a picked folder to upload. It excludes files matched by `.dekuperignore`, `.skyignore` or
 * `.dstackignore`, credential files, version control data and virtual environments. If `isProject` is true, it also
 * excludes git-ignored files.
 *
 * @throws `INPUT_MISSING` if the folder contains Git LFS pointers
 * @example
 * const { kept, folders, leftOut } = await choosePicked(picked, true);
 * await dekuper.run(yaml, { files: [...kept, ...folders], leftOut });
 */
export const choosePicked = (files: readonly PickedFile[], isProject: boolean): Promise<PickedSelection> =>
  selectFiles(folderOfFiles(files.map(withRelativePath)), isProject);

/** A drop's `fullPath` begins with a slash, and some libraries put `./` first. */
const withRelativePath = ({ path, blob }: PickedFile): PickedFile => ({
  path: path.replace(/^(\.?\/)+/, ""),
  blob,
});

/** Does the same as `choosePicked` for a folder that has not been listed yet. */
export async function selectFiles(root: PickedFolder, isProject: boolean): Promise<PickedSelection> {
  const fs = pickedFileSystem(root);
  const rulesAt = async (folder: string): Promise<FolderRules> => ({
    own: await [dekuperRules(fs), ...otherToolsRules(fs).map(onlyExcluding)]
      .reduce(combineRules, IGNORE_PYCACHE)
      .enter(folder),
    git: isProject
      ? gitRulesFromFiles(fs, folder, await (await repositoryRules(fs)).enter(folder))
      : undefined,
  });
  const { entries, leftOut, pointers } = await walk(
    { root: ROOT, place: "", kind: isProject ? "project" : "path" },
    { fs, project: ROOT, command: new Set(), rulesAt },
  );
  if (pointers.length > 0)
    throw lfsPointersError(pointers, "Run `git lfs pull` there, and add the folder again.");

  const pick = async ({ path }: { readonly path: string }): Promise<PickedFile> => ({
    path,
    blob: await fs.blob(`${ROOT}/${path}`),
  });
  const emptyFolder = (path: string): PickedFile => ({ path: `${path}/`, blob: new Blob([]) });
  const files = await Promise.all(entries.filter(({ kind }) => kind === "file").map(pick));
  const emptyFolders = entries.filter(
    (entry) => entry.kind === "folder" && entry.isListed && entry.path !== "",
  );
  const excluded = leftOut.filter(({ path }) => !TOOL_PATH.test(path));
  const locks = excluded.filter(
    ({ path, isIgnored, isFolder }) => isIgnored && !isFolder && LOCK_FILE.test(path),
  );
  return {
    kept: files,
    leftOut: excluded.map(({ path, isFolder }) => (isFolder ? `${path}/` : path)),
    folders: [...emptyFolders.map(({ path }) => path), ...(await placeholdersFor(fs, excluded))].map(
      emptyFolder,
    ),
    locks: (await Promise.all(locks.map(pick))).map((file) => ({ ...file, isIgnored: true })),
  };
}

/** A folder is picked before its task file is known, so the rules of SkyPilot and dstack always apply. */
const otherToolsRules = (fs: ProjectFileSystem): IgnoreFileStack[] => [dstackRules(fs), skyPilotRules(fs)];

const repositoryRules = (fs: ProjectFileSystem): Promise<IgnoreFileStack> =>
  new IgnoreFileStack(fs, ".gitignore", false).withFile(`${ROOT}/.git/info/exclude`, ROOT);

/** Many people ignore Python's cache in their global git configuration, which a browser cannot read. */
const IGNORE_PYCACHE: UploadRules = {
  ignores: (path) => baseNameOf(path) === "__pycache__" || undefined,
  enter: async () => IGNORE_PYCACHE,
};

/** Turns a flat list of files, such as that of an `<input>`, into a tree. */
export function folderOfFiles(files: readonly PickedFile[]): { entries(): Iterable<PickedEntry> } {
  return {
    *entries() {
      for (const [name, group] of Map.groupBy(files, ({ path }) => path.split("/", 1).join())) {
        if (name === "") continue;
        const file = group.findLast(({ path }) => path === name);
        const inner = group.map(({ path, blob }) => ({ path: path.slice(name.length + 1), blob }));
        yield [name, file ? async () => file.blob : folderOfFiles(inner)];
      }
    },
  };
}

function pickedFileSystem(root: PickedFolder): ProjectFileSystem & { blob(path: string): Promise<Blob> } {
  const known = new Map<string, PickedEntry[1]>([[ROOT, root]]);
  const listings = new Map<string, Promise<FolderListing>>();
  const blobs = new Map<string, Promise<Blob>>();

  const find = async (path: string): Promise<PickedEntry[1] | undefined> => {
    if (!known.has(path)) await listAll(folderOf(path));
    return known.get(path);
  };
  const peek = async (path: string, limit: number): Promise<FolderListing> => {
    const folder = await find(path);
    const listing = [];
    for await (const [name, content] of typeof folder === "object" ? folder.entries() : []) {
      known.set(`${path}/${name}`, content);
      if (listing.push({ name, isFolder: typeof content === "object" }) === limit) break;
    }
    return listing;
  };
  const listAll = (path: string): Promise<FolderListing> =>
    getOrCreate(listings, path, () => peek(path, Number.POSITIVE_INFINITY));
  const isFile = async (path: string): Promise<boolean> => typeof (await find(path)) === "function";
  const blob = (path: string): Promise<Blob> =>
    getOrCreate(blobs, path, async () => {
      const open = await find(path);
      return typeof open === "function" ? open() : new Blob([]);
    });

  return {
    path: {
      sep: "/",
      join: below,
      dirname: folderOf,
      basename: baseNameOf,
      relative: (folder, path) => path.slice(folder.length + 1),
    },
    blob,
    peek,
    list: async (path) => (await listAll(path)).map(({ name }) => name),
    stat: async (path) => {
      const [{ size }, is] = await Promise.all([blob(path), isFile(path)]);
      return {
        size,
        mode: is ? 0o644 : 0o755,
        isFile: () => is,
        isDirectory: () => !is,
        isSymbolicLink: () => false,
      };
    },
    read: async (path, size) =>
      (await isFile(path))
        ? new Uint8Array(await (await blob(path)).slice(0, size).arrayBuffer())
        : undefined,
    open: async (path, as) => blobFile(as, await blob(path)),
  };
}
