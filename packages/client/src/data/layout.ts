import {
  canonicalJson,
  type Digest,
  digestOf,
  staysInside,
  type TreeFile,
  type TreeIndex,
} from "@dekuper/protocol";
import { parentsOf } from "../base/paths.ts";
import type { Origin } from "./output-copy.ts";
import { logPath, OUTPUT, type ResultFile, SHADOWED } from "./sink.ts";

/** A piece of a file: `length` bytes of the plain part `name`, from `offset` on. */
export interface Piece {
  readonly name: Digest;
  readonly offset: number;
  /** If undefined, up to the end. */
  readonly length?: number;
}

/** A file of a result, with the positions of its bytes. */
export interface PlacedFile extends ResultFile {
  readonly size: number;
  readonly pieces: readonly Piece[];
}

/** An entry that is missing in a result. */
export interface Skipped {
  readonly path: string;
  readonly reason: string;
}

/** The output of all workers, with each entry's path in the result. */
export interface Layout {
  readonly files: PlacedFile[];
  /** Below `SHADOWED`. */
  readonly shadowed: PlacedFile[];
  readonly links: { readonly path: string; readonly target: string; readonly origin: Origin }[];
  readonly folders: { readonly path: string; readonly mode: number; readonly origin: Origin }[];
  readonly skipped: Skipped[];
  /** Number of skipped entries without a name. */
  unnamed: number;
}

/** The output of one worker. */
export interface WorkerData {
  readonly rank: number;
  readonly index?: TreeIndex | undefined;
  readonly log?: readonly Digest[] | undefined;
}

/**
 * Puts the files of worker 0 into `output/`, and those of the others into `output/worker-1/` and so on. Skips
 * entries that conflict with earlier ones, and links that may lead outside.
 */
export function layoutOf(workers: readonly WorkerData[]): Layout {
  const layout: Layout = { files: [], shadowed: [], links: [], folders: [], skipped: [], unnamed: 0 };
  const [places, hidden] = [new Places(), new Places()];
  for (const { rank, index, log } of workers) {
    if (log !== undefined) layout.files.push(fileOf(logPath(rank), log.map(whole)));
    if (index === undefined) continue;
    const own = rank === 0 ? "" : `worker-${rank}/`;
    const place = (path: string, add: (placed: string) => void, isFolder = false) => {
      if (places.take(own + path, isFolder)) add(OUTPUT + own + path);
      else layout.skipped.push({ path: own + path, reason: "name" });
    };
    const originOf = (work: true | undefined): Origin => ({ rank, ...(work && { work }) });
    const placedFile = (
      path: string,
      { parts, mode, mtime, size, work, unfinished }: TreeFile,
    ): PlacedFile => {
      const pieces = parts.map(([part, offset, length]) => ({
        name: index.parts[part] as Digest,
        offset,
        length,
      }));
      return {
        ...fileOf(path, pieces),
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
    for (const [path, file] of shadowed)
      if (hidden.take(own + path, false)) layout.shadowed.push(placedFile(SHADOWED + own + path, file));
    for (const { path, mode, work } of index.folders)
      place(path, (placed) => layout.folders.push({ path: placed, mode, origin: originOf(work) }), true);
    for (const { path, target, work } of index.links)
      if (staysInside(path, target))
        place(path, (placed) => layout.links.push({ path: placed, target, origin: originOf(work) }));
      else layout.skipped.push({ path: own + path, reason: "link-outside" });
    for (const { path, reason } of index.skipped)
      layout.skipped.push({ path: own + printable(path), reason });
    layout.unnamed += index.unnamed;
  }
  return layout;
}

/** Removes control characters from the name of a skipped entry, which could manipulate a terminal. */
const printable = (name: string) => name.replace(/\p{Cc}/gu, "?");

const whole = (name: Digest): Piece => ({ name, offset: 0 });

function fileOf(path: string, pieces: readonly Piece[]): PlacedFile {
  return { path, mode: 0o644, mtime: 0, size: 0, pieces, content: digestOf(canonicalJson(pieces)) };
}

/** The paths in use. A file's path cannot also be a folder. */
class Places {
  private readonly files = new Set<string>();
  private readonly folders = new Set<string>();

  /** Returns false if the path is in use already, or leads through a file. A folder may have entries already. */
  take(path: string, isFolder: boolean): boolean {
    const parents = parentsOf(path);
    if ([path, ...parents].some((part) => this.files.has(part))) return false;
    if (!isFolder && this.folders.has(path)) return false;
    (isFolder ? this.folders : this.files).add(path);
    for (const parent of parents) this.folders.add(parent);
    return true;
  }
}

const WORDS: Readonly<Record<string, string>> = {
  unfinished: "its save was not finished, so a restart takes the one before",
  "too-large": "it did not fit into output.maxSize",
  name: "its name cannot be used",
  special: "it is no file, folder or link",
  unreadable: "it could not be read",
  "link-outside": "the link leads outside",
};

/** Says why an entry is missing in a result or a checkpoint, as part of a sentence. */
export const describeSkippedFile = ({ reason }: Pick<Skipped, "reason">): string =>
  Object.hasOwn(WORDS, reason) ? (WORDS[reason] as string) : reason.replaceAll("-", " ");
