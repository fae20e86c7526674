/** What a browser gives for the files and folders that the user picks or drops. */

import type { PickedFile } from "@dekuper/client";
import { folderOfFiles, type PickedEntry, type PickedSelection, selectFiles } from "@dekuper/client/internal";
import type { Handle } from "./draft.ts";

/** One file or folder. */
export interface Picked {
  readonly name: string;
  readonly content: PickedEntry[1];
  /** Only browsers with the File System Access API give one. */
  readonly handle?: Handle | undefined;
}

/** Groups the files of an `<input>`, or of a drop without handles. */
export const pickedOfFiles = (files: readonly PickedFile[]): Picked[] =>
  [...folderOfFiles(files).entries()].map(([name, content]) => ({ name, content }));

export const pickedOfHandle = (handle: Handle): Picked => ({
  name: handle.name,
  content: contentOf(handle),
  handle,
});

function contentOf(handle: Handle): Picked["content"] {
  if (handle.kind === "file") return () => (handle as FileSystemFileHandle).getFile();
  return {
    async *entries() {
      for await (const entry of (handle as FileSystemDirectoryHandle).values())
        yield [entry.name, contentOf(entry)];
    },
  };
}

/** Returns the entries at the top of a folder, including the excluded ones. */
export async function topLevelOf({ content }: Picked): Promise<PickedEntry[]> {
  const entries: PickedEntry[] = [];
  if (typeof content === "object") for await (const entry of content.entries()) entries.push(entry);
  return entries;
}

/** Selects what to upload. A project's paths are relative to its folder, and all others begin with the picked name. */
export async function selectionOf({ name, content }: Picked, isProject: boolean): Promise<PickedSelection> {
  // A file that the user adds by itself is never excluded.
  if (typeof content === "function")
    return { kept: [{ path: name, blob: await content() }], leftOut: [], folders: [], locks: [] };
  return selectFiles(isProject ? content : { entries: () => [[name, content]] }, isProject);
}

type WithPermission = Handle &
  Partial<Record<"queryPermission" | "requestPermission", () => Promise<PermissionState>>>;

/** Tells whether the page may read a handle. A browser may forget that at a reload. `asks` needs a click. */
export async function mayRead(handle: WithPermission, asks: boolean): Promise<boolean> {
  const state = await (asks ? handle.requestPermission?.() : handle.queryPermission?.());
  return state === undefined || state === "granted";
}
