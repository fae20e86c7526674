/** Gives picked and dropped files one shape, whether the browser supplies file system handles or plain `File` objects. */

import type { PickedFile } from "@dekuper/client";
import {
  folderOfFiles,
  type PickedEntry,
  type PickedSelection,
  selectFiles,
} from "@dekuper/client/internal/tasks";
import type { DiskHandle } from "./draft.ts";

/** A file or folder that the user has picked or dropped. */
export interface PickedItem {
  readonly name: string;
  readonly content: PickedEntry[1];
  /** A handle for rereading the item from disk. Only browsers with the File System Access API provide it. */
  readonly handle?: DiskHandle | undefined;
  /** The same item without its handle, from which Chromium omits names that are unsafe on Windows. Only a drop provides it. */
  readonly unfiltered?: PickedItem | undefined;
}

/** Groups the flat file list of an `<input>` into top-level files and folders. */
export const pickedItemsFromFiles = (files: readonly PickedFile[]): PickedItem[] =>
  [...folderOfFiles(files).entries()].map(([name, content]) => ({ name, content }));

export const pickedItemFromHandle = (handle: DiskHandle): PickedItem => ({
  name: handle.name,
  content: contentOf(handle),
  handle,
});

function contentOf(handle: DiskHandle): PickedItem["content"] {
  if (handle.kind === "file") return () => (handle as FileSystemFileHandle).getFile();
  return {
    async *entries() {
      for await (const entry of (handle as FileSystemDirectoryHandle).values())
        yield [entry.name, contentOf(entry)];
    },
  };
}

/** Returns the entries at the top of a folder, including the excluded ones. */
export async function topLevelEntriesOf({ content }: PickedItem): Promise<PickedEntry[]> {
  const entries: PickedEntry[] = [];
  if (typeof content === "object") for await (const entry of content.entries()) entries.push(entry);
  return entries;
}

/** Selects the files to upload. Paths in a project are relative to its root; other paths start with the picked item's name. */
export async function selectUploadFiles(
  { name, content }: PickedItem,
  isProject: boolean,
): Promise<PickedSelection> {
  // A file that the user adds individually is never excluded.
  if (typeof content === "function")
    return { kept: [{ path: name, blob: await content() }], leftOut: [], folders: [], locks: [] };
  return selectFiles(isProject ? content : { entries: () => [[name, content]] }, isProject);
}

/** Selects the files of a newly added item. If its handle hides any of them, the result has no handle, so they are copied instead. */
export async function selectAddedFiles(
  item: PickedItem,
  isProject: boolean,
): Promise<Pick<PickedItem, "handle"> & { readonly selection: PickedSelection }> {
  const [selection, complete] = await Promise.all([
    selectUploadFiles(item, isProject),
    item.unfiltered && selectUploadFiles(item.unfiltered, isProject),
  ]);
  const visible = new Set(selection.kept.map(({ path }) => path));
  return complete?.kept.some(({ path }) => !visible.has(path))
    ? { selection: complete }
    : { selection, handle: item.handle };
}

type HandleWithPermissions = DiskHandle &
  Partial<Record<"queryPermission" | "requestPermission", () => Promise<PermissionState>>>;

/**
 * Returns whether the page has permission to read a handle, which the browser may revoke on a reload. If `asks` is true,
 * it prompts the user, and must be called from a click.
 */
export async function hasReadPermission(handle: HandleWithPermissions, asks: boolean): Promise<boolean> {
  const state = await (asks ? handle.requestPermission?.() : handle.queryPermission?.());
  return state === undefined || state === "granted";
}
