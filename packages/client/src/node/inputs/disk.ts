/** Implements `ProjectFileSystem` on the local disk. */

import { existsSync, type Stats } from "node:fs";
import { lstat, opendir, readdir, readFile, readlink, realpath } from "node:fs/promises";
import { basename, dirname, join, relative, sep } from "node:path";
import { getHeapStatistics } from "node:v8";
import { DekuperError, formatBytes, msg, subject } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import type { ProjectFileSystem } from "../../task/inputs/file-system.ts";
import { readFirstBytesSync, scriptMode, sourceFileFromDisk } from "../source-file.ts";

export const localFileSystem: ProjectFileSystem = {
  path: { sep, join, dirname, basename, relative },
  list: (folder) => readdir(folder),
  stat: (path) => lstat(path),
  exists: existsSync,
  async peek(folder, limit) {
    const entries = [];
    for await (const entry of await opendir(folder, { bufferSize: limit }))
      if (entries.push({ name: entry.name, isFolder: entry.isDirectory() }) === limit) break;
    return entries;
  },
  async read(path, size) {
    if (size !== undefined) return readFirstBytesSync(path, size);
    return readFile(path).catch((error: NodeJS.ErrnoException) => {
      if (["ENOENT", "ENOTDIR", "EISDIR"].includes(error.code ?? "")) return undefined;
      throw error;
    });
  },
  async open(path, as, info: Stats, isInCommand) {
    return sourceFileFromDisk(path, as, { ...info, mode: await scriptMode(path, info, isInCommand) });
  },
  readLink: async (path) => ({
    target: await readlink(path),
    realPath: await realpath(path).catch(() => undefined),
  }),
};

/** Returns the ancestors of `folder`, from `top` downwards. Empty if `folder` is not below `top`. */
export function foldersAbove(folder: string, top: string): string[] {
  const names = relative(top, folder).split(sep);
  if (!isWithin(folder, top) || folder === top) return [];
  return names.map((_, depth) => join(top, ...names.slice(0, depth)));
}

/** Estimated heap bytes needed to list, encrypt and upload one entry. */
const ENTRY_HEAP_BYTES = 1_536;

/** Throws a helpful error if this many entries would exhaust the heap. Node.js would crash without naming the cause. */
export function requireHeapSpace(entries: number): void {
  const { heap_size_limit: has } = getHeapStatistics();
  if (entries * ENTRY_HEAP_BYTES <= has) return;
  const most = Math.floor(has / ENTRY_HEAP_BYTES).toLocaleString("en");
  throw new DekuperError(
    "PATH_INVALID",
    msg`${subject("inputs")}there are more than ${most} files, for which Node's ${formatBytes(has)} of memory are too little.`,
    {
      details: { field: "inputs" },
      hint: "Set NODE_OPTIONS=--max-old-space-size=8192, or pack the files into archives.",
    },
  );
}
