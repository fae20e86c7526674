import { constants } from "node:fs";
import { copyFile, mkdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { MANY_ENTRIES, type SourceFile, type SourceFolder } from "@dekuper/protocol";
import type { RecordFormat } from "../model/record-format.ts";
import { tryReadRecord, writeRecord } from "./record-file.ts";
import { fileOn } from "./source-file.ts";

/** Enough for a project's code, which people edit while it runs. */
const MOST = { files: 2_000, bytes: 64 * 2 ** 20 } as const;

interface Listing extends Omit<SourceFolder, "files"> {
  readonly files: readonly (Pick<SourceFile, "path" | "mode" | "mtime" | "rank"> & {
    readonly onDisk: string;
  })[];
  /** Number of further lists with files. Default: none. */
  readonly pages?: number | undefined;
}

const LISTING: RecordFormat<Listing> = {
  name: "list of a run's inputs",
  version: 1,
  fields: { files: "array", links: "array?", folders: "array?", pages: "number?" },
};
const listingIn = (folder: string, page = 0): string => join(folder, `list${page || ""}.json`);
/** Number of files in one list. */
const PAGE = MANY_ENTRIES;

/** Lists a task's inputs in a folder, and copies as many as fit, those that were edited last first. Keeps a copy that is there. */
export async function copyInputs(
  { files, links = [], folders = [] }: SourceFolder,
  folder: string,
): Promise<void> {
  if (await stat(listingIn(folder)).catch(() => false)) return;
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const listed: Listing["files"][number][] = [];
  const room: Record<keyof typeof MOST, number> = { ...MOST };
  for (const { path, mode, mtime, rank, size, onDisk = "" } of files.toSorted(
    (one, other) => other.mtime - one.mtime,
  )) {
    const fits = room.files > 0 && size <= room.bytes / 8; // so large files leave room for small ones
    const copy = fits ? join(folder, `${listed.length}`) : onDisk;
    if (fits) {
      await copyFile(onDisk, copy, constants.COPYFILE_FICLONE);
      room.files--;
      room.bytes -= size;
    }
    listed.push({ path, mode, mtime, onDisk: copy, ...(rank !== undefined && { rank }) });
  }
  const pages = Math.max(0, Math.ceil(listed.length / PAGE) - 1);
  for (let page = 1; page <= pages; page++) {
    writeRecord(LISTING, listingIn(folder, page), { files: listed.slice(page * PAGE, (page + 1) * PAGE) });
    await setImmediate();
  }
  writeRecord(LISTING, listingIn(folder), {
    files: listed.slice(0, PAGE),
    links,
    folders,
    ...(pages > 0 && { pages }),
  });
}

/** Returns the inputs of `copyInputs`, or undefined if the list or a file is missing. Files that were not copied may have changed. */
export async function readInputsCopy(folder: string): Promise<SourceFolder | undefined> {
  const first = tryReadRecord(LISTING, listingIn(folder));
  if (first === undefined) return undefined;
  const { pages = 0, ...rest } = first;
  const files: SourceFile[] = [];
  for (let page = 0; page <= pages; page++) {
    const listing = page === 0 ? first : tryReadRecord(LISTING, listingIn(folder, page));
    if (listing === undefined) return undefined;
    for (const file of listing.files) {
      const facts = await stat(file.onDisk).catch(() => undefined);
      if (facts === undefined) return undefined;
      files.push({ ...fileOn(file.onDisk, file.path, facts), ...file });
    }
  }
  return { ...rest, files };
}
