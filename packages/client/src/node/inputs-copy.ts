import { constants } from "node:fs";
import { copyFile, mkdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { MANY_ENTRIES, type SourceFile, type SourceFolder } from "@dekuper/protocol";
import type { RecordFormat } from "../model/record-format.ts";
import { tryReadRecord, writeRecord } from "./record-file.ts";
import { sourceFileFromDisk } from "./source-file.ts";

/** Limits on what is copied. They are enough for a project's code, which people keep editing during a run. */
const COPY_LIMITS = { files: 2_000, bytes: 64 * 2 ** 20 } as const;

interface Listing extends Omit<SourceFolder, "files"> {
  readonly files: readonly (Pick<SourceFile, "path" | "mode" | "mtime" | "rank"> & {
    readonly onDisk: string;
  })[];
  /** Number of additional listing files. Default: 0. */
  readonly pages?: number | undefined;
}

const LISTING_FORMAT: RecordFormat<Listing> = {
  name: "list of a run's inputs",
  version: 1,
  fields: { files: "array", links: "array?", folders: "array?", metadata: "object?", pages: "number?" },
};
const listingPath = (folder: string, page = 0): string => join(folder, `list${page || ""}.json`);
/** Number of entries in one listing file. */
const FILES_PER_PAGE = MANY_ENTRIES;

/**
 * Writes a listing of a task's inputs into `folder`, and copies as many files as the limits allow, most recently edited
 * first. An existing copy is left unchanged.
 */
export async function copyInputs(
  { files, links = [], folders = [], metadata }: SourceFolder,
  folder: string,
): Promise<void> {
  if (await stat(listingPath(folder)).catch(() => false)) return;
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const listed: Listing["files"][number][] = [];
  const room: Record<keyof typeof COPY_LIMITS, number> = { ...COPY_LIMITS };
  for (const { path, mode, mtime, rank, size, isTemporary, onDisk = "" } of files.toSorted(
    (one, other) => other.mtime - one.mtime,
  )) {
    const fits = isTemporary || (room.files > 0 && size <= room.bytes / 8); // so large files leave room for small ones
    const copy = fits ? join(folder, `${listed.length}`) : onDisk;
    if (fits) {
      await copyFile(onDisk, copy, constants.COPYFILE_FICLONE);
      room.files--;
      room.bytes -= size;
    }
    listed.push({ path, mode, mtime, onDisk: copy, ...(rank !== undefined && { rank }) });
  }
  const pages = Math.max(0, Math.ceil(listed.length / FILES_PER_PAGE) - 1);
  for (let page = 1; page <= pages; page++) {
    writeRecord(LISTING_FORMAT, listingPath(folder, page), {
      files: listed.slice(page * FILES_PER_PAGE, (page + 1) * FILES_PER_PAGE),
    });
    await setImmediate();
  }
  writeRecord(LISTING_FORMAT, listingPath(folder), {
    files: listed.slice(0, FILES_PER_PAGE),
    links,
    folders,
    ...(metadata && { metadata }),
    ...(pages > 0 && { pages }),
  });
}

/**
 * Returns the inputs saved by `copyInputs`, or undefined if the listing or a file is missing. Files that were only listed
 * may have changed since.
 */
export async function readInputsCopy(folder: string): Promise<SourceFolder | undefined> {
  const first = tryReadRecord(LISTING_FORMAT, listingPath(folder));
  if (first === undefined) return undefined;
  const { pages = 0, ...rest } = first;
  const files: SourceFile[] = [];
  for (let page = 0; page <= pages; page++) {
    const listing = page === 0 ? first : tryReadRecord(LISTING_FORMAT, listingPath(folder, page));
    if (listing === undefined) return undefined;
    for (const file of listing.files) {
      const facts = await stat(file.onDisk).catch(() => undefined);
      if (facts === undefined) return undefined;
      files.push({ ...sourceFileFromDisk(file.onDisk, file.path, facts), ...file });
    }
  }
  return { ...rest, files };
}
