import type { Digest } from "@dekuper/protocol";
import { type DekuperError, isDekuperError } from "@dekuper/protocol";
import { concatBytes, type Hex } from "viem";
import type { Origin, OutputCopy } from "./output-copy.ts";
import { bytesFile } from "./sources.ts";

/** A file of a result. */
export interface ResultFile {
  /** `output/...`, `log`, or `logs/worker-1.log`. Checked: relative, and no other entry is in its way. */
  readonly path: string;
  /** In bytes. 0 for a log. */
  readonly size?: number | undefined;
  /** Permission bits. */
  readonly mode: number;
  /** Unix time, milliseconds. */
  readonly mtime: number;
  /** Identifies the file's content: the same value means the same bytes. */
  readonly content: Digest;
  /** Missing for a log. */
  readonly origin?: Origin | undefined;
}

/** Commands start in a new pod. */
export interface NewStart {
  /** Names the start. A sink prepares for each one once. */
  readonly id: string;
  /** False if they do not find the files that the sink has. */
  readonly isRestored: boolean;
}

/** Receives results. Each `commit` makes one complete state of them visible. */
export interface ResultSink {
  /** Begins the next state. `salt` is that of the run's data. Throws `PATH_INVALID` if the sink contains another run's data. */
  begin(salt: Hex): Promise<void>;
  /** Tells whether the sink has the file already, from an earlier state or an interrupted download. */
  has(file: ResultFile): Promise<boolean>;
  /** Is told how many bytes the files have that it lacks, before they come. Throws `DISK_FULL`. */
  expect?(bytes: number): void;
  /** Writes a file that the sink lacks. */
  file(file: ResultFile): Promise<ByteSink>;
  /** Creates a link. `target` must stay inside the output. */
  link(path: string, target: string, origin?: Origin): void;
  /** Creates a folder with these permission bits. It may have entries. */
  makeFolder(path: string, mode: number, origin?: Origin): void;
  /** Makes this state visible, and removes entries that only an earlier state had. */
  commit(): Promise<void>;
  /**
   * Lets no later state remove the files of the present one, because their pod is lost. With `start`, it also keeps those
   * that a later state overwrites although the commands never got them.
   */
  preserve?(start?: NewStart): Promise<void>;
  /** Returns the output of the present state, so that another provider can get it. Undefined: there is none. */
  copy?(): Promise<OutputCopy | undefined>;
  /** Discards everything since the last `commit`. */
  abort(): Promise<void>;
}

export interface ByteSink {
  write(bytes: Uint8Array): Promise<void>;
  /** Adds zeros that take no space. Sinks without it get them as bytes. */
  hole?(length: number): void;
  /** All bytes were written. */
  close(): Promise<void>;
  /** Gives up the file: its content is incomplete. */
  abort(): Promise<void>;
}

/** Keeps a result in memory, for browsers and small results. Ignores links. */
export interface MemorySink extends ResultSink {
  /** By their path below `output/`; empty before `commit`. */
  readonly files: ReadonlyMap<string, Uint8Array<ArrayBuffer>>;
  /** The log of a worker. Default: of the first. */
  logBytes(rank?: number): Uint8Array<ArrayBuffer>;
}

interface Held extends ResultFile {
  readonly bytes: Uint8Array<ArrayBuffer>;
}

export function memorySink(): MemorySink {
  const files = new Map<string, Uint8Array<ArrayBuffer>>();
  let shown = new Map<string, Held>();
  let next = new Map<string, Held>();
  let salt: Hex | undefined;
  return {
    files,
    logBytes: (rank = 0) => shown.get(logPath(rank))?.bytes ?? new Uint8Array(),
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
        if (path.startsWith(OUTPUT)) files.set(path.slice(OUTPUT.length), bytes);
    },
    copy: async () => {
      const [output, shadowed] = restartFoldersOf([...shown.keys()]);
      const filesIn = (folder: string) =>
        [...shown.values()]
          .filter(({ path }) => path.startsWith(folder))
          .map(({ path, bytes, mode, mtime, origin }) => ({
            ...bytesFile(path.slice(folder.length), bytes),
            mode,
            mtime,
            origin,
          }));
      return (
        salt && {
          salt,
          files: filesIn(output),
          shadowed: filesIn(shadowed),
          links: [],
          folders: [],
          edited: [],
        }
      );
    },
    abort: async () => {
      next = new Map();
    },
  };
}

/** The folder of a result that holds what the workers wrote to /output. */
export const OUTPUT = "output/";

/** The folder of a result for files of the working folder whose path /output has too, with other content. Only sinks with `copy` get them. */
export const SHADOWED = ".dekuper/working/";

/** The folder of a result for the output of the last good snapshot, if the commands have left other files. */
export const SNAPSHOT = "snapshot/";
const SNAPSHOT_SHADOWED = ".dekuper/snapshot-working/";

/** Returns the two folders of a result with these paths that a restart takes: see `OUTPUT` and `SHADOWED`. */
export const restartFoldersOf = (paths: readonly string[]): readonly [string, string] =>
  paths.some((path) => path.startsWith(SNAPSHOT)) ? [SNAPSHOT, SNAPSHOT_SHADOWED] : [OUTPUT, SHADOWED];

/** Puts a download into another folder of a sink. `hasBegun`: it joins the state that the one before has begun. */
export function sinkBelow(folder: string, sink: ResultSink, hasBegun: boolean): ResultSink {
  const placed = (path: string): string =>
    path.startsWith(SHADOWED)
      ? SNAPSHOT_SHADOWED + path.slice(SHADOWED.length)
      : folder + path.slice(OUTPUT.length);
  const moved = (file: ResultFile): ResultFile => ({ ...file, path: placed(file.path) });
  return {
    begin: async (salt) => (hasBegun ? undefined : sink.begin(salt)),
    has: (file) => sink.has(moved(file)),
    expect: (bytes) => sink.expect?.(bytes),
    file: (file) => sink.file(moved(file)),
    link: (path, target, origin) => sink.link(placed(path), target, origin),
    makeFolder: (path, mode, origin) => sink.makeFolder(placed(path), mode, origin),
    commit: () => sink.commit(),
    abort: () => sink.abort(),
    ...(sink.copy && { copy: async () => sink.copy?.() }),
  };
}

/** Where a worker's log lies in a result. */
export function logPath(rank: number): string {
  return rank === 0 ? "log" : `logs/worker-${rank}.log`;
}

/** Subfolder for the state and for incomplete files. */
export const OWN_FOLDER = ".dekuper";

/** Tells whether an error is about a full disk of this machine. That of a node names no path. */
export const isOwnDiskFull = (error: unknown): error is DekuperError =>
  isDekuperError(error, "DISK_FULL") && error.details.path !== undefined;
