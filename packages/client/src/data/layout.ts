import { parentsOf } from "@dekuper/project/files";
import {
  canonicalJson,
  type Digest,
  digestOf,
  PRIVATE_TREE_PREFIX,
  staysInside,
  type TreeFile,
  type TreeIndex,
  utf8Length,
} from "@dekuper/protocol";
import { lossTestFor, type SkippedEntry, volumeGapTestFor } from "../model/skipped-files.ts";
import { isMarkerFile } from "./index-copy.ts";
import type { EntryOrigin } from "./output-copy.ts";
import { logPath, OUTPUT_PREFIX, PRIVATE_PREFIX, type ResultFile, SHADOWED_PREFIX } from "./sink.ts";

/** A segment of a file: `length` bytes of the decrypted chunk `name`, starting at `offset`. */
export interface ChunkRange {
  readonly name: Digest;
  readonly offset: number;
  /** If omitted, the range extends to the end of the chunk. */
  readonly length?: number;
}

/** A result file, with the chunk ranges that make up its content. */
export interface ChunkedFile extends ResultFile {
  readonly size: number;
  readonly pieces: readonly ChunkRange[];
}

/** The output of all workers, with each entry's path in the result. */
export interface Layout {
  readonly files: ChunkedFile[];
  /** Files that are restored, but are no ordinary output. They are placed under `SHADOWED_PREFIX` or `PRIVATE_PREFIX`. */
  readonly shadowed: ChunkedFile[];
  readonly shadowedLinks: Layout["links"];
  readonly links: { readonly path: string; readonly target: string; readonly origin: EntryOrigin }[];
  readonly folders: { readonly path: string; readonly mode: number; readonly origin: EntryOrigin }[];
  readonly skipped: SkippedEntry[];
  /** Those of `skipped` that make the result incomplete. */
  readonly lost: SkippedEntry[];
  /** The number of skipped entries that are not listed by name. */
  unnamed: number;
}

/** The output of one worker. */
export interface WorkerData {
  readonly rank: number;
  readonly index?: TreeIndex | undefined;
  readonly log?: readonly Digest[] | undefined;
}

/**
 * Places worker 0's files in `output/`, and the other workers' files in `output/worker-1/` and so on. Skips entries that
 * conflict with earlier ones, and symlinks that could point outside the output.
 */
export function layoutOf(workers: readonly WorkerData[]): Layout {
  const layout: Layout = {
    files: [],
    shadowed: [],
    shadowedLinks: [],
    links: [],
    folders: [],
    skipped: [],
    lost: [],
    unnamed: 0,
  };
  const [places, hidden] = [new UsedPaths(), new UsedPaths()];
  const isVolumeGap = volumeGapTestFor(workers.map(({ index }) => index));
  for (const { rank, index, log } of workers) {
    if (log !== undefined) layout.files.push(fileFromRanges(logPath(rank), log.map(wholeChunk)));
    if (index === undefined) continue;
    const own = workerFolder(rank);
    const skip = (entry: SkippedEntry, isLoss: boolean): void => {
      layout.skipped.push(entry);
      if (isLoss) layout.lost.push(entry);
    };
    const place = (path: string, add: (placed: string) => void, isFolder = false) => {
      if (places.take(own + path, isFolder)) add(OUTPUT_PREFIX + own + path);
      else skip({ path: own + path, reason: "name" }, !isFolder);
    };
    const originOf = (work: true | undefined): EntryOrigin => ({ rank, ...(work && { work }) });
    const placedFile = (
      path: string,
      { parts, mode, mtime, size, work, unfinished }: TreeFile,
    ): ChunkedFile => {
      const pieces = parts.map(([part, offset, length]) => ({
        name: index.parts[part] as Digest,
        offset,
        length,
      }));
      return {
        ...fileFromRanges(path, pieces),
        mode,
        mtime,
        size,
        origin: { ...originOf(work), ...(unfinished && { unfinished }) },
      };
    };
    const shadowed = new Map(index.shadowed?.files?.map((file) => [file.path, file]));
    for (const file of index.files)
      place(file.path, (path) => {
        const placed = placedFile(path, file);
        // `cp model.pt /output/` must not take twice the space.
        const isTwice =
          shadowed.get(file.path)?.parts.join() === file.parts.join() && shadowed.delete(file.path);
        layout.files.push(isTwice ? { ...placed, origin: { ...placed.origin, rank, isTwice } } : placed);
      });
    const hide = (whole: string, add: (placed: string, path: string) => void): void => {
      const isPrivate = whole.startsWith(PRIVATE_TREE_PREFIX);
      const path = isPrivate ? whole.slice(PRIVATE_TREE_PREFIX.length) : whole;
      const placed = (isPrivate ? PRIVATE_PREFIX : SHADOWED_PREFIX) + own + path;
      if ((!isPrivate || /^(home|tmp|other)\//.test(path)) && hidden.take(placed, false)) add(placed, path);
    };
    for (const [path, file] of shadowed)
      if (!isMarkerFile(file)) hide(path, (placed) => layout.shadowed.push(placedFile(placed, file)));
    for (const { path, target, work } of index.shadowed?.links ?? [])
      hide(path, (placed, below) => {
        if (staysInside(below, target))
          layout.shadowedLinks.push({ path: placed, target, origin: originOf(work) });
      });
    for (const { path, mode, work } of index.folders)
      place(path, (placed) => layout.folders.push({ path: placed, mode, origin: originOf(work) }), true);
    for (const { path, target, work } of index.links)
      if (staysInside(path, target))
        place(path, (placed) => layout.links.push({ path: placed, target, origin: originOf(work) }));
      else skip({ path: own + path, reason: "link-outside" }, !work);
    const isLoss = lossTestFor(index, isVolumeGap);
    for (const { path, reason } of index.skipped) {
      const shown = (path.startsWith("/") ? own.replace("/", ":") : own) + printable(path);
      skip({ path: shown, reason }, isLoss({ path, reason }));
    }
    layout.unnamed += index.unnamed;
  }
  return layout;
}

/** Returns the prefix of a worker's paths within the output. */
export const workerFolder = (rank: number): string => (rank === 0 ? "" : `worker-${rank}/`);

/** Replaces control characters in a file's name, because they could manipulate a terminal. */
export const printable = (name: string): string => name.replace(/\p{Cc}/gu, "?");

const wholeChunk = (name: Digest): ChunkRange => ({ name, offset: 0 });

function fileFromRanges(path: string, pieces: readonly ChunkRange[]): ChunkedFile {
  return { path, mode: 0o644, mtime: 0, size: 0, pieces, content: digestOf(canonicalJson(pieces)) };
}

/** The longest name that Linux allows, and so that a worker can have written. */
const MAX_NAME_BYTES = 255;

/** Tracks the paths in use, so that no path is both a file and a folder. */
class UsedPaths {
  private readonly files = new Set<string>();
  private readonly folders = new Set<string>();

  /** Claims a path. Returns false if it is taken or too long, or if one of its parents is a file. An existing folder can be claimed again. */
  take(path: string, isFolder: boolean): boolean {
    if (path.split("/").some((name) => utf8Length(name) > MAX_NAME_BYTES)) return false;
    const parents = parentsOf(path);
    if ([path, ...parents].some((part) => this.files.has(part))) return false;
    if (!isFolder && this.folders.has(path)) return false;
    (isFolder ? this.folders : this.files).add(path);
    for (const parent of parents) this.folders.add(parent);
    return true;
  }
}
