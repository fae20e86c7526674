/** What a browser gives for the files and folders that the user picks or drops. */

import type { PickedFile } from "@dekuper/client";
import { exclusionsIn } from "@dekuper/client/internal";
import { type Handle, topOf } from "./draft.ts";

/** One file or folder. */
export interface Picked {
  readonly name: string;
  readonly isFolder: boolean;
  /** Only browsers with the File System Access API give one. */
  readonly handle?: Handle | undefined;
  /** Returns its files, whose paths begin with `name`. What it excludes may be incomplete and empty; a project excludes more. */
  list(isProject: boolean): Promise<PickedFile[]>;
}

/** Groups the files of an `<input>`, or of a drop without handles. */
export const pickedOfFiles = (files: readonly PickedFile[]): Picked[] =>
  [...Map.groupBy(files, ({ path }) => topOf(path))].map(([name, own]) => ({
    name,
    isFolder: own[0]?.path !== name,
    list: async () => own,
  }));

export const pickedOfHandle = (handle: Handle): Picked => ({
  name: handle.name,
  isFolder: handle.kind === "directory",
  handle,
  list: async (isProject) =>
    isFolder(handle)
      ? walk(handle, handle.name, { rules: [], isProject, isExcluded: await exclusionsIn([], isProject) })
      : [await fileAt(handle.name, handle)],
});

const isFolder = (handle: Handle): handle is FileSystemDirectoryHandle => handle.kind === "directory";

const fileAt = async (path: string, handle: Handle): Promise<PickedFile> => ({
  path,
  blob: await (handle as FileSystemFileHandle).getFile(),
});

interface Exclusions {
  readonly rules: readonly PickedFile[];
  readonly isProject: boolean;
  readonly isExcluded: (path: string) => boolean;
}

/** Entries that show a folder to be a virtual environment, or the result of a run. */
const MADE_HERE = new Set(["pyvenv.cfg", "conda-meta", ".dekuper"]);
/** How much of an excluded folder is listed: enough for the empty folders that stand for it in the task. */
const SKETCH = { levels: 4, entries: 64 };
const NOTHING = new Blob([]);

/** It opens no file of an excluded folder, which may hold a whole data set. */
async function walk(
  folder: FileSystemDirectoryHandle,
  path: string,
  outer: Exclusions,
): Promise<PickedFile[]> {
  const entries: Handle[] = [];
  for await (const entry of folder.values()) entries.push(entry);
  if (path.includes("/") && entries.some(({ name }) => MADE_HERE.has(name)))
    return [{ path: `${path}/pyvenv.cfg`, blob: NOTHING }];
  const files = await Promise.all(
    entries.flatMap((entry) => (isFolder(entry) ? [] : fileAt(`${path}/${entry.name}`, entry))),
  );
  const own = files.filter((file) => /\/\.\w+ignore$/.test(file.path));
  const rules = [...outer.rules, ...own];
  const inner =
    own.length === 0 ? outer : { ...outer, rules, isExcluded: await exclusionsIn(rules, outer.isProject) };
  const below = entries.filter(isFolder).map((entry) => {
    const place = `${path}/${entry.name}`;
    return inner.isExcluded(`${place}/`) ? sketch(entry, place, SKETCH.levels) : walk(entry, place, inner);
  });
  return [...files, ...(await Promise.all(below)).flat()];
}

async function sketch(
  folder: FileSystemDirectoryHandle,
  path: string,
  levels: number,
): Promise<PickedFile[]> {
  const found: PickedFile[] = [{ path: `${path}/.empty`, blob: NOTHING }];
  if (levels === 1 || /\/(\.git|node_modules)$/.test(path)) return found;
  let count = 0;
  for await (const entry of folder.values()) {
    const place = `${path}/${entry.name}`;
    // A folder with very many others gets none of them, so these need no deeper look.
    if (isFolder(entry))
      found.push(...(await sketch(entry, place, count < SKETCH.entries / 2 ? levels - 1 : 1)));
    else found.push({ path: place, blob: NOTHING });
    if (++count === SKETCH.entries) break;
  }
  return found;
}

type WithPermission = Handle &
  Partial<Record<"queryPermission" | "requestPermission", () => Promise<PermissionState>>>;

/** Tells whether the page may read a handle. A browser may forget that at a reload. `asks` needs a click. */
export async function mayRead(handle: WithPermission, asks: boolean): Promise<boolean> {
  const state = await (asks ? handle.requestPermission?.() : handle.queryPermission?.());
  return state === undefined || state === "granted";
}
