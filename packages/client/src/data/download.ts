/**
 * Downloads and decrypts a run's files into a `ResultSink`. Each site has one bundle, which lists a file tree for each of
 * its workers, and each tree's index maps files to ranges of encrypted chunks. Files that the sink already has are
 * skipped, so repeated or interrupted downloads transfer only the difference.
 */

import {
  DekuperError,
  type Digest,
  type Inventory,
  inParallel,
  MAX_SEALED_BYTES,
  openBundle,
  openIndex,
  openRoot,
  PartMemory,
  type ReadPart,
  streamJsonBytes,
  type TaskKey,
  type TaskSpec,
  type TreeIndex,
  type TreeRoot,
  workersOfSite,
} from "@dekuper/protocol";
import { type Lookahead, ReadAhead } from "../base/prefetch.ts";
import { PARALLEL_TRANSFERS, TransferWindow } from "../base/transfer-window.ts";
import type { Incident } from "../model/incidents.ts";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import type { SkippedEntry } from "../model/skipped-files.ts";
import type { DecryptChunk } from "../transport/chunk-connections.ts";
import { saltOf } from "./checkpoint.ts";
import { chunkSizesOf } from "./chunk-sizes.ts";
import { hasPodDetails, INDEX_COPY_PATH } from "./index-copy.ts";
import { type ChunkedFile, type Layout, layoutOf, type WorkerData, workerFolder } from "./layout.ts";
import { selectFiles } from "./selected-files.ts";
import { isLocalDiskFull, OUTPUT_PREFIX, PRIVATE_PREFIX, type ResultSink, SHADOWED_PREFIX } from "./sink.ts";

/** The bundle of files that one site of a run has written. */
export interface SiteBundle {
  readonly bundle: Digest;
  /** Downloads a chunk from the site's node and verifies it. */
  readonly read: ReadPart;
}

/** What a download knows before it reads any file. */
export interface DownloadListing {
  readonly taskKey: TaskKey;
  /** `list` is the site's encrypted bundle. */
  readonly bundles: readonly { readonly site: number; readonly list: Uint8Array; readonly read: ReadPart }[];
  /** The workers' trees by digest. One whose index an earlier download has cached lacks its `root`. */
  readonly trees: ReadonlyMap<Digest, OpenedTree>;
  readonly layout: Layout;
}

interface OpenedTree {
  readonly root?: TreeRoot;
  readonly index: TreeIndex;
}

/** A summary of the files in a downloaded result. */
export interface DownloadSummary {
  /** Files of all workers, by their path below `output/`. */
  readonly files: readonly { readonly path: string; readonly size: number }[];
  /** The entries that were left out of the result, each with its reason. */
  readonly skipped: readonly SkippedEntry[];
  /** Those of `skipped` that make the result incomplete, unlike a socket or a temporary file. Omitted if there are none. */
  readonly lost?: readonly SkippedEntry[] | undefined;
  /** The number of skipped entries that are not listed by name. */
  readonly unnamed: number;
  /** Files that may be incomplete, because a command had them open for writing during the copy. Omitted if there are none. */
  readonly unfinished?: readonly string[] | undefined;
  /** Killed processes and lines that could not run, in the last attempt. Omitted if the providers report none. */
  readonly incidents?: readonly Incident[] | undefined;
  /** @internal What the run's first worker had installed. */
  readonly inventory?: Inventory | undefined;
  /** What the commands wrote elsewhere, such as into their home folders, if anything. `largest` is a path below `private/`. */
  readonly privateFiles?:
    | { readonly count: number; readonly bytes: number; readonly largest: string }
    | undefined;
}

/**
 * Downloads the bundles of a run's sites into one sink, but does not commit it. Skips files that the sink already has.
 * Throws `BLOB_CORRUPT`, or `RESULT_INVALID` if the output is larger than `spec` allows, so that a node cannot fill the
 * local disk.
 */
export async function download(from: {
  readonly key: SpendingKey;
  /** The bundles, keyed by site. Every site has the same number of workers. */
  readonly bundles: ReadonlyMap<number, SiteBundle>;
  readonly sink: ResultSink;
  /** Decrypts a chunk. Default: `TaskKey.open`, on the current thread. */
  readonly open?: DecryptChunk | undefined;
  /** True if the bundles contain a log, possibly empty, for each worker. */
  readonly hasLogs?: boolean | undefined;
  readonly spec?: Pick<TaskSpec, "workers" | "providers" | "output"> | undefined;
  /** A cache of tree indexes from the previous download, so that those of idle workers are not read again. */
  readonly indexes?: Map<Digest, TreeIndex> | undefined;
  /** Called with the bytes downloaded so far and the total. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  /** @internal The window of the node that has the files. */
  readonly window?: TransferWindow | undefined;
  /** @internal Called before the first file is written. */
  readonly onListed?: ((listing: DownloadListing) => void) | undefined;
}): Promise<DownloadSummary> {
  const { key, open, bundles, sink, hasLogs, spec, onProgress } = from;
  const { indexes = new Map<Digest, TreeIndex>(), window = new TransferWindow() } = from;
  const sealed = await Promise.all(
    [...bundles].map(async ([site, { bundle, read }]) => ({ site, read, list: await read(bundle) })),
  );
  const salt = saltOf(sealed[0]?.list ?? new Uint8Array());
  const taskKey = taskKeyOf(key, salt);
  await sink.begin(salt);
  const readers = new Map<Digest, ReadPart>();
  const trees = new Map<Digest, OpenedTree>();
  const data: (WorkerData & { readonly root?: Digest; readonly inventory?: Inventory | undefined })[] = [];
  const incidents: Incident[] = [];
  await inParallel(sealed, PARALLEL_TRANSFERS, async ({ site, read, list }) => {
    const { workers } = await openBundle(taskKey, list);
    const each = spec === undefined ? workers.length : workersOfSite(spec);
    if (workers.length > each)
      throw new DekuperError(
        "RESULT_INVALID",
        `The node sends output of ${workers.length} workers, the task has ${each}.`,
      );
    await inParallel(
      workers.entries(),
      PARALLEL_TRANSFERS,
      async ([place, { tree, log = hasLogs ? [] : undefined, incidents: own = [], inventory }]) => {
        const rank = site * each + place;
        incidents.push(...own.map((incident) => ({ ...incident, rank })));
        for (const name of log ?? []) readers.set(name, read);
        if (tree === undefined) return void data.push({ rank, log, inventory });
        const cached = indexes.get(tree);
        const opened = trees.get(tree) ?? (cached ? { index: cached } : await readTree(taskKey, tree, read));
        const { index } = opened;
        indexes.set(tree, index);
        trees.set(tree, opened);
        for (const name of index.parts) readers.set(name, read);
        data.push({ rank, log, index, root: tree, inventory });
      },
    );
  });
  for (const tree of indexes.keys()) if (!trees.has(tree)) indexes.delete(tree);
  data.sort((one, other) => one.rank - other.rank);
  const layout = sink.selection ? selectFiles(layoutOf(data), sink.selection) : layoutOf(data);
  const { files, shadowed, shadowedLinks, links, folders, skipped, lost, unnamed } = layout;
  const mostBytes = spec === undefined ? Number.POSITIVE_INFINITY : spec.output.maxBytes * spec.workers;
  requireWithinOutputLimit(distinctBytes(files), mostBytes);
  from.onListed?.({ taskKey, bundles: sealed, trees, layout });
  const missing: ChunkedFile[] = [];
  const isTaken = (entry: { readonly path: string }): boolean =>
    sink.copy !== undefined || (sink.takesPrivate === true && isPrivate(entry));
  const hidden = shadowed.filter(isTaken);
  for (const file of [...files, ...hidden]) if (!(await sink.has(file))) missing.push(file);
  const missingBytes = distinctBytes(missing);
  sink.expect?.(missingBytes);
  if (spec !== undefined) await sink.limit?.(totalLimitOf(spec), missingBytes);
  await sink.reserve?.(missing.reduce((sum, { size }) => sum + size, 0));
  const read: ReadPart = (name, memory) => (readers.get(name) ?? throwMissingChunk)(name, memory);
  const sizeOf = chunkSizesOf(missing.length > 0 ? indexes.values() : []);
  const source = { read, open, window, sizeOf, mostBytes: hidden.length > 0 ? 2 * mostBytes : mostBytes };
  await writeFiles(missing, sink, taskKey, source, onProgress);
  for (const { rank, root, index } of sink.copy === undefined || sink.selection ? [] : data)
    if (root && index) await writeIndexCopy(sink, { rank, root, index });
  for (const { path, mode, origin } of folders) sink.makeFolder(path, mode, origin);
  for (const { path, target, origin } of [...links, ...shadowedLinks.filter(isTaken)])
    sink.link(path, target, origin);
  const output = files.filter(({ path }) => path.startsWith(OUTPUT_PREFIX));
  const unfinished = output.flatMap((file) =>
    file.origin?.unfinished ? file.path.slice(OUTPUT_PREFIX.length) : [],
  );
  const inventory = data.find((worker) => worker.inventory)?.inventory;
  return {
    ...(inventory && { inventory }),
    ...summarizePrivate(shadowed.filter(isPrivate)),
    ...(incidents.length > 0 && { incidents: incidents.sort((one, other) => one.rank - other.rank) }),
    ...(unfinished.length > 0 && { unfinished }),
    files: output.map((file) => ({ path: file.path.slice(OUTPUT_PREFIX.length), size: file.size })),
    skipped,
    ...(lost.length > 0 && { lost }),
    unnamed,
  };
}

/**
 * Returns the most that a run's sink may hold, in bytes. One version can take twice the output limit with its private files.
 * There is room for four: the current one, the next, a snapshot, and what restarts have left. The extra GiB is for logs.
 */
function totalLimitOf({ workers, output }: Pick<TaskSpec, "workers" | "output">): number {
  return workers * (8 * output.maxBytes + 2 ** 30);
}

/** Adds a worker's index to the version that a sink is receiving: see index-copy.ts. */
async function writeIndexCopy(
  sink: ResultSink,
  { rank, root, index }: { readonly rank: number; readonly root: Digest; readonly index: TreeIndex },
): Promise<void> {
  const path = SHADOWED_PREFIX + workerFolder(rank) + INDEX_COPY_PATH;
  const file = { path, mode: 0o600, mtime: 0, content: root, origin: { rank } };
  if (!hasPodDetails(index) || (await sink.has(file))) return;
  const to = await sink.file(file);
  try {
    for (const piece of streamJsonBytes(index)) await to.write(piece);
  } catch (error) {
    await to.abort();
    throw error;
  }
  await to.close();
}

async function readTree(taskKey: TaskKey, tree: Digest, read: ReadPart): Promise<OpenedTree> {
  const root = await openRoot(taskKey, tree, read);
  return { root, index: await openIndex(taskKey, root, read) };
}

const isPrivate = ({ path }: { readonly path: string }): boolean => path.startsWith(PRIVATE_PREFIX);

function summarizePrivate(files: readonly ChunkedFile[]): Pick<DownloadSummary, "privateFiles"> {
  if (files.length === 0) return {};
  const { path } = files.reduce((largest, file) => (file.size > largest.size ? file : largest));
  const bytes = files.reduce((sum, { size }) => sum + size, 0);
  return { privateFiles: { count: files.length, bytes, largest: path.slice(PRIVATE_PREFIX.length) } };
}

/** Runs `download` and commits the sink. After a failure, partial data is kept for a retry, unless the disk is full. */
export async function downloadAndCommit(from: Parameters<typeof download>[0]): Promise<DownloadSummary> {
  try {
    const delivered = await download(from);
    await from.sink.commit();
    return delivered;
  } catch (error) {
    if (isLocalDiskFull(error)) await from.sink.abort();
    throw error;
  }
}

const throwMissingChunk: ReadPart = async (name) => {
  throw new DekuperError("BLOB_CORRUPT", `A file names part ${name}, which its list lacks.`);
};

interface ChunkSource extends Lookahead<Digest> {
  readonly window: TransferWindow;
  readonly read: ReadPart;
  readonly open?: DecryptChunk | undefined;
  /** The limit on the total size of the files. */
  readonly mostBytes: number;
}

/** Writes files in the order of their chunks, so that each chunk is read only once. */
async function writeFiles(
  files: readonly ChunkedFile[],
  sink: ResultSink,
  taskKey: TaskKey,
  source: ChunkSource,
  onProgress: (done: number, total: number) => void = () => undefined,
): Promise<void> {
  const places = new Map<Digest, number>();
  for (const { pieces } of files)
    for (const { name } of pieces) if (!places.has(name)) places.set(name, places.size);
  const placeOf = ({ pieces: [first] }: ChunkedFile) => (first && places.get(first.name)) ?? -1;
  const sorted = files.toSorted((left, right) => placeOf(left) - placeOf(right));
  const names = sorted.flatMap(({ pieces }) => pieces.map(({ name }) => name));
  const total = totalSizeOf(files);
  const chunks = prefetchChunks(
    names,
    taskKey,
    source,
    total < MAX_SEALED_BYTES ? undefined : new PartMemory(),
  );
  /** Chunks that contain only zeros, such as the holes of sparse files. */
  const zeros = new Set<Digest>();
  let done = 0;
  let written = 0;
  try {
    for (const file of sorted) {
      const to = await sink.file(file);
      try {
        for (const { name, offset, length } of file.pieces) {
          const isHole = length !== undefined && to.hole !== undefined && zeros.has(name);
          const plain = isHole ? undefined : (await chunks.get(name)).plain;
          const bytes = plain?.subarray(offset, length === undefined ? undefined : offset + length);
          if (length !== undefined && bytes !== undefined && bytes.length !== length)
            throw new DekuperError("BLOB_CORRUPT", `${file.path} names bytes that its part does not have.`);
          if (length === plain?.length && plain?.every((byte) => byte === 0)) zeros.add(name);
          if (length !== undefined && zeros.has(name) && to.hole !== undefined) to.hole(length);
          else if (bytes !== undefined) {
            written += length ?? 0; // logs are not part of the output
            requireWithinOutputLimit(written, source.mostBytes);
            await to.write(bytes);
          }
          done += length ?? 0;
          onProgress(done, total);
        }
      } catch (error) {
        await to.abort();
        throw error;
      }
      await to.close();
    }
  } finally {
    chunks.close();
  }
}

function prefetchChunks(
  names: readonly Digest[],
  taskKey: TaskKey,
  source: ChunkSource,
  buffers: PartMemory | undefined,
): ReadAhead<Digest, { readonly plain: Uint8Array; readonly release: (() => void) | undefined }> {
  const { read, open = (key, sealed, memory) => key.open(sealed, memory), window, sizeOf } = source;
  const load = async (name: Digest, dropped: AbortSignal) => {
    const { memory, release } = buffers?.take(sizeOf(name)) ?? {};
    const get = async (onMoved: (bytes: number) => void): Promise<Uint8Array> => {
      const sealed = await read(name, memory);
      onMoved(sealed.length);
      return sealed;
    };
    return { release, plain: await open(taskKey, await window.run(sizeOf(name), get, dropped), memory) };
  };
  return new ReadAhead(names, source, load, ({ release }) => release?.());
}

/** Sums the sizes of distinct chunk ranges. Sparse files repeat a single range for their holes, which take no space. */
function distinctBytes(files: readonly ChunkedFile[]): number {
  const pieces = files.flatMap((file) => file.pieces);
  const lengths = new Map(pieces.map(({ name, offset, length = 0 }) => [`${name} ${offset}`, length]));
  return [...lengths.values()].reduce((sum, length) => sum + length, 0);
}

function requireWithinOutputLimit(bytes: number, mostBytes: number): void {
  if (bytes > mostBytes)
    throw new DekuperError(
      "RESULT_INVALID",
      `The node sends ${bytes} bytes of output, the task allows ${mostBytes}.`,
    );
}

const totalSizeOf = (files: readonly ChunkedFile[]) => files.reduce((sum, { size }) => sum + size, 0);
