import { existsSync, type Stats } from "node:fs";
import { dirname, join } from "node:path";
import type { Digest } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { EntryOrigin } from "../data/output-copy.ts";
import { METADATA_FOLDER } from "../data/sink.ts";
import type { RecordFormat } from "../model/record-format.ts";
import { readRecord, writeRecord } from "./record-file.ts";

/** The entries that Dekuper wrote into a result folder, by path. It never removes any other entries. */
export interface FolderState {
  /** The salt of the run's data, which identifies the run that the folder belongs to. */
  readonly salt: Hex;
  readonly entries: Readonly<Record<string, Entry>>;
  /** Paths that a lost provider wrote. They are retained even if a later snapshot lacks them. */
  readonly preserved?: readonly string[];
  /** Files that were not restored after a restart, each with the subfolder to move it to before it is overwritten. */
  readonly earlier?: Record<string, string>;
  /** The ids of the restarts for which files have already been preserved: see `NewPodStart`. */
  readonly starts?: readonly string[];
}

interface EntryBase {
  /** Undefined for logs, and in folders written by release 0.1.0. */
  readonly origin?: EntryOrigin | undefined;
}

export type Entry =
  | FileEntry
  | (EntryBase & { readonly kind: "link"; readonly target: string })
  | (EntryBase & { readonly kind: "folder"; readonly mode: number });

export interface FileEntry extends EntryBase {
  readonly kind: "file";
  readonly content: Digest;
  readonly mode: number;
  readonly mtime: number;
  /** Size and modification time as written. If the file no longer matches, the user has edited it, and it is written again. */
  readonly onDisk: { readonly size: number; readonly mtimeMs: number };
}

/** Tells whether a file is still as this program wrote it. */
export function isUnchanged({ onDisk }: FileEntry, found: Stats): boolean {
  return found.isFile() && onDisk.size === found.size && onDisk.mtimeMs === found.mtimeMs;
}

const STATE_FORMAT: RecordFormat<FolderState> = {
  name: "state of the result folder",
  version: 1,
  fields: { salt: "string", entries: "object", preserved: "array?", earlier: "object?", starts: "array?" },
};

/** Returns undefined if the folder contains no result. Throws `VERSION_UNSUPPORTED` or `STATE_DAMAGED`. */
export async function readState(
  folder: string,
  metadata = METADATA_FOLDER,
): Promise<FolderState | undefined> {
  return readRecord(STATE_FORMAT, join(folder, metadata, "state.json"));
}

export async function writeState(
  folder: string,
  state: FolderState,
  metadata = METADATA_FOLDER,
): Promise<void> {
  writeRecord(STATE_FORMAT, join(folder, metadata, "state.json"), state);
}

/** Returns the result folders that contain any of these absolute paths. `salt` is missing if a folder's state is unreadable. */
export function resultFoldersAround(
  paths: readonly string[],
): Promise<{ readonly path: string; readonly salt?: Hex | undefined }[]> {
  const folders = new Set<string>();
  for (let path of paths) for (; !folders.has(path); path = dirname(path)) folders.add(path);
  const results = [...folders].filter((path) => existsSync(join(path, METADATA_FOLDER, "state.json")));
  return Promise.all(
    results.map(async (path) => ({ path, salt: (await readState(path).catch(() => undefined))?.salt })),
  );
}
