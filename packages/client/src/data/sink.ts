/**
 * A sink is the destination of a download, such as a local folder or a browser's memory. It receives successive versions
 * of a run's output, each as a transaction: `begin`, the entries, and then `commit` or `abort`. A version becomes visible
 * only when it is committed, and unchanged files are not downloaded again.
 */

import type { Digest, SourceFile } from "@dekuper/protocol";
import { type DekuperError, isDekuperError, PRIVATE_TREE_PREFIX } from "@dekuper/protocol";
import { concatBytes, type Hex } from "viem";
import type { EntryOrigin, OutputCopy } from "./output-copy.ts";
import { bytesFile } from "./sources.ts";

export interface ResultFile {
  /** `output/...`, `log`, or `logs/worker-1.log`. Guaranteed to be relative, and not to conflict with another entry. */
  readonly path: string;
  /** The size in bytes, or 0 for a log. */
  readonly size?: number | undefined;
  /** Permission bits. */
  readonly mode: number;
  /** The modification time, in Unix milliseconds. */
  readonly mtime: number;
  /** Identifies the file's content: the same value means the same bytes. */
  readonly content: Digest;
  /** Omitted for a log. */
  readonly origin?: EntryOrigin | undefined;
}

/** A start of the run's commands in a new pod. */
export interface NewPodStart {
  /** Identifies the start, so that a sink handles it only once. */
  readonly id: string;
  /** False if the commands start without the files that the sink has. */
  readonly isRestored: boolean;
}

/** The files of a partial download. */
export interface FileSelection {
  /** Files, folders or globs, as the result folder, its output or a pod names them. */
  readonly paths: readonly string[];
  /** If set, the paths are those of this worker's pod, and globs follow a shell's rules. */
  readonly worker?: number | undefined;
  /** Returns a file's new path, from the name of the file or folder that matched, and the rest of its path. */
  readonly placeOf?: ((matched: string, below: string) => string) | undefined;
}

/** Receives a run's results. Each `commit` makes one complete version of them visible. */
export interface ResultSink {
  /** Begins a new version. `salt` identifies the run's data. Throws `PATH_INVALID` if the sink contains another run's data. */
  begin(salt: Hex): Promise<void>;
  /** Checks whether the sink already has the file, from an earlier version or an interrupted download. */
  has(file: ResultFile): Promise<boolean>;
  /** Called before the download with the total size of the missing files. Throws `DISK_FULL`. */
  expect?(bytes: number): void;
  /** @internal Like `expect`, for a sink that has to measure its space first. */
  reserve?(bytes: number): Promise<void>;
  /** @internal Limits all that the sink holds, with what it retains of earlier versions. Throws `DISK_FULL`, as later writes may. */
  limit?(maxBytes: number, missingBytes: number): Promise<void>;
  /** Opens a missing file for writing. */
  file(file: ResultFile): Promise<ByteSink>;
  /** Creates a symlink. `target` must stay inside the output. */
  link(path: string, target: string, origin?: EntryOrigin): void;
  /** Creates a folder with the given permission bits. The folder may already have entries. */
  makeFolder(path: string, mode: number, origin?: EntryOrigin): void;
  /** Makes this version visible, and removes entries that exist only in earlier versions. */
  commit(): Promise<void>;
  /**
   * Protects the current files from deletion by later versions, for when their pod has been lost. With `start`, it also
   * keeps files that a later version overwrites even though they were never restored to the new pod.
   */
  preserve?(start?: NewPodStart): Promise<void>;
  /** Returns the current output so that it can be sent to another provider, or undefined if there is none. */
  copy?(): Promise<OutputCopy | undefined>;
  /** @internal If set, the sink gets only these files, and a download into it is never acknowledged. */
  readonly selection?: FileSelection | undefined;
  /** @internal True if the sink gets the files below `private/`, as those with `copy` do. */
  readonly takesPrivate?: boolean | undefined;
  /** @internal True if the sink gets the receipt of a signed result, as the file `RECEIPT_PATH`. */
  readonly takesReceipt?: boolean | undefined;
  /** @internal Where the commits have moved the user's own or edited files that were in their way. */
  readonly spared?: readonly string[] | undefined;
  /** Discards everything since the last `commit`. */
  abort(): Promise<void>;
}

export interface ByteSink {
  write(bytes: Uint8Array): Promise<void>;
  /** Appends zeros as a sparse hole. A sink without this method receives them through `write`. */
  hole?(length: number): void;
  /** Finishes the file after all bytes have been written. */
  close(): Promise<void>;
  /** Abandons an incomplete file. */
  abort(): Promise<void>;
}

/** Keeps a result in memory, for browsers and small results. Ignores symlinks. */
export interface MemorySink extends ResultSink {
  /** The file contents, keyed by path relative to `output/`. Empty until `commit`. */
  readonly files: ReadonlyMap<string, Uint8Array<ArrayBuffer>>;
  /** Returns the log of a worker, by default worker 0. */
  logBytes(rank?: number): Uint8Array<ArrayBuffer>;
  /** @internal Returns the receipt, if the sink has taken one. */
  receiptBytes?(): Uint8Array<ArrayBuffer> | undefined;
}

interface BufferedFile extends ResultFile {
  readonly bytes: Uint8Array<ArrayBuffer>;
}

export function memorySink(): MemorySink {
  const files = new Map<string, Uint8Array<ArrayBuffer>>();
  let shown = new Map<string, BufferedFile>();
  let next = new Map<string, BufferedFile>();
  let salt: Hex | undefined;
  return {
    files,
    logBytes: (rank = 0) => shown.get(logPath(rank))?.bytes ?? new Uint8Array(),
    receiptBytes: () => shown.get(RECEIPT_PATH)?.bytes,
    begin: async (begun) => {
      salt = begun;
      next = new Map();
    },
    has: async (file) => {
      const held = shown.get(file.path);
      if (held?.content !== file.content) return false;
      next.set(file.path, { ...file, bytes: held.bytes });
      return true;
    },
    file: async (file) => {
      const parts: Uint8Array[] = [];
      return {
        write: async (bytes) => void parts.push(bytes.slice()),
        close: async () =>
          void next.set(file.path, { ...file, bytes: concatBytes(parts) as Uint8Array<ArrayBuffer> }),
        abort: async () => undefined,
      };
    },
    link: () => undefined,
    makeFolder: () => undefined,
    commit: async () => {
      shown = next;
      files.clear();
      for (const [path, { bytes }] of shown)
        if (path.startsWith(OUTPUT_PREFIX)) files.set(path.slice(OUTPUT_PREFIX.length), bytes);
    },
    copy: async () =>
      salt && outputCopyOf(salt, [...shown.values()], ({ path, bytes }) => bytesFile(path, bytes)),
    abort: async () => {
      next = new Map();
    },
  };
}

/** Returns those of a result's files from which a run restarts. */
export function outputCopyOf<Stored extends ResultFile>(
  salt: Hex,
  stored: readonly Stored[],
  contentOf: (file: Stored) => Pick<SourceFile, "size" | "read">,
): OutputCopy {
  const locate = restartLocatorOf(stored.map(({ path }) => path));
  const filesOf = (isShadowed: boolean) =>
    stored.flatMap((file) => {
      const { mode, mtime, origin } = file;
      const place = locate(file.path);
      return place?.isShadowed === isShadowed
        ? { ...contentOf(file), path: place.path, mode, mtime, origin }
        : [];
    });
  return { salt, files: filesOf(false), shadowed: filesOf(true), links: [], folders: [], edited: [] };
}

/** The folder of a result that holds what the workers wrote to /output. */
export const OUTPUT_PREFIX = "output/";

/** Where a result stores its receipt: beside the output, so that no file of the task can have this path. */
export const RECEIPT_PATH = "receipt.json";

/** Where a result folder says what ran. It names the user's code and settings, so it is never copied to `output.to`. */
export const RECORD_PREFIX = "record/";

/**
 * Where a result stores working-folder files that differ from the file at the same path in /output. Only sinks that
 * implement `copy` receive them.
 */
export const SHADOWED_PREFIX = ".dekuper/working/";

/** Where a result stores the output of the last good snapshot, if it differs from the files that the commands left behind. */
export const SNAPSHOT_PREFIX = "snapshot/";
const SNAPSHOT_SHADOWED_PREFIX = ".dekuper/snapshot-working/";

/** Where a result stores what commands wrote into their home and temporary folders. These files may hold credentials. */
export const PRIVATE_PREFIX = "private/";

/** Where a result stores the CHECKPOINT_DIR of a success. No provider signs these files. */
export const CHECKPOINT_PREFIX = "checkpoint/";
export const CHECKPOINT_METADATA_FOLDER = ".dekuper/checkpoint";
export const CHECKPOINT_SHADOWED_PREFIX = ".dekuper/checkpoint/working/";

/** Where an entry of a result belongs in the workers' trees. The path begins with `worker-1/` and so on for all but the first. */
export interface RestartPlace {
  readonly path: string;
  readonly isShadowed: boolean;
}

/** Given a result's paths, returns a function that locates those to restart from: the snapshot's if present, or else the output's. */
export function restartLocatorOf(paths: readonly string[]): (path: string) => RestartPlace | undefined {
  const ofSnapshot = [SNAPSHOT_PREFIX, SNAPSHOT_SHADOWED_PREFIX, PRIVATE_PREFIX + SNAPSHOT_PREFIX] as const;
  const hasSnapshot = paths.some((path) => path.startsWith(ofSnapshot[0]) || path.startsWith(ofSnapshot[2]));
  const [output, shadowed, secret] = hasSnapshot
    ? ofSnapshot
    : [OUTPUT_PREFIX, SHADOWED_PREFIX, PRIVATE_PREFIX];
  return (whole) => {
    const folder = [output, shadowed, secret].find((prefix) => whole.startsWith(prefix));
    if (folder === undefined) return undefined;
    const path = whole.slice(folder.length);
    return {
      path: folder === secret ? path.replace(/^(worker-\d+\/)?/, `$1${PRIVATE_TREE_PREFIX}`) : path,
      isShadowed: folder !== output,
    };
  };
}

/** Redirects a download into another folder of a sink. With `hasBegun`, it adds to the version that is already in progress. */
export function subfolderSink(
  folder: string,
  sink: ResultSink,
  hasBegun: boolean,
  shadowedFolder = SNAPSHOT_SHADOWED_PREFIX,
): ResultSink {
  const placed = (path: string): string => {
    if (path.startsWith(SHADOWED_PREFIX)) return shadowedFolder + path.slice(SHADOWED_PREFIX.length);
    if (path.startsWith(PRIVATE_PREFIX)) return PRIVATE_PREFIX + folder + path.slice(PRIVATE_PREFIX.length);
    return folder + path.slice(OUTPUT_PREFIX.length);
  };
  const moved = (file: ResultFile): ResultFile => ({ ...file, path: placed(file.path) });
  return {
    begin: async (salt) => (hasBegun ? undefined : sink.begin(salt)),
    has: (file) => sink.has(moved(file)),
    expect: (bytes) => sink.expect?.(bytes),
    reserve: async (bytes) => sink.reserve?.(bytes),
    limit: async (maxBytes, missingBytes) => sink.limit?.(maxBytes, missingBytes),
    file: (file) => sink.file(moved(file)),
    link: (path, target, origin) => sink.link(placed(path), target, origin),
    makeFolder: (path, mode, origin) => sink.makeFolder(placed(path), mode, origin),
    takesPrivate: sink.takesPrivate,
    commit: () => sink.commit(),
    abort: () => sink.abort(),
    ...(sink.copy && { copy: async () => sink.copy?.() }),
  };
}

/** Redirects the download of a checkpoint into a sink's `checkpoint/`. */
export const checkpointSink = (sink: ResultSink, hasBegun: boolean): ResultSink =>
  subfolderSink(CHECKPOINT_PREFIX, sink, hasBegun, CHECKPOINT_SHADOWED_PREFIX);

/** Returns the path of a worker's log within a result. */
export function logPath(rank: number): string {
  return rank === 0 ? "log" : `logs/worker-${rank}.log`;
}

/** The subfolder for a sink's own state and for incomplete files. */
export const METADATA_FOLDER = ".dekuper";

/** Checks whether an error means that the local disk is full. A node's `DISK_FULL` error has no path. */
export const isLocalDiskFull = (error: unknown): error is DekuperError =>
  isDekuperError(error, "DISK_FULL") && error.details.path !== undefined;
