/**
 * Streams a run's files to the browser, one at a time or as a ZIP archive. It adapts the SDK's `ResultSink` to web streams
 * with backpressure, so a result does not have to fit in memory. An error on either side aborts the stream, so a partial
 * download never looks complete.
 */

import { decodeReceipt, signedEntries } from "@dekuper/client/internal/receipts";
import {
  type ByteSink,
  CHECKPOINT_PREFIX,
  checkpointSink,
  finalCheckpointOf,
  logPath,
  OUTPUT_PREFIX,
  RECEIPT_PATH,
  type ResultFile,
  type ResultSink,
} from "@dekuper/client/internal/results";
import { DekuperError, hasSkippedCheckpoint, MIN_PRIVATE_WORK_BYTES } from "@dekuper/protocol";
import { makeZip } from "client-zip";
import { zeroHash } from "viem";
import type { CachedResult, RunView } from "../watch/run-view.ts";
import type { RunViewStore } from "../watch/view-store.ts";

/** Writes a run's files into a sink. */
export type FileSource = (sink: ResultSink) => Promise<unknown>;
type ByteStream = ReadableStream<Uint8Array>;
/** Reads the bytes of a download at its own pace. */
type StreamConsumer<Result> = (bytes: ByteStream) => Promise<Result>;

/** `result` can be shared: it has only the output, its receipt and any final checkpoint. `private` has the logs and everything else. */
export type ArchiveKind = "result" | "private";

const archiveOf = (path: string): ArchiveKind =>
  path === RECEIPT_PATH || path.startsWith(OUTPUT_PREFIX) || path.startsWith(CHECKPOINT_PREFIX)
    ? "result"
    : "private";

/** The Unix file mode of a symbolic link. */
const SYMLINK_MODE = 0o120777;

/**
 * Returns a reader for a run's output. It uses this browser's copy, the signed result, or else the providers' latest
 * snapshot. It does not acknowledge the download, because a committed sink does not prove that the browser saved anything:
 * see `downloadArchive`.
 */
export function outputSourceOf(
  watch: RunViewStore,
  onProgress?: (done: number, total: number) => void,
): FileSource {
  return async (sink) => {
    const { result, status } = watch.view;
    const { privateFiles, hasSnapshot } = extrasOf(watch.view);
    if (result === undefined || (sink.takesPrivate && (privateFiles || hasSnapshot)))
      return (
        (await watch.reader.preview(status, sink, onProgress)) ?? Promise.reject(filesUnavailableError())
      );
    const files = [...result.files].map(([path, bytes]) => [OUTPUT_PREFIX + path, bytes] as const);
    for (const [path, bytes] of [
      ...files,
      ...result.logs.map((bytes, rank) => [logPath(rank), bytes] as const),
      ...(result.receipt ? [[RECEIPT_PATH, result.receipt] as const] : []),
    ]) {
      const file = { path, mode: 0o644, mtime: 0, content: zeroHash };
      const to = (await sink.has(file)) ? undefined : await sink.file(file);
      await to?.write(bytes);
      await to?.close();
    }
    // The copy has no symlinks, but its receipt lists them.
    const receipt = sink.takesReceipt && result.receipt && decodeReceipt(result.receipt);
    for (const { name, target } of receipt ? signedEntries(receipt) : [])
      if (target !== undefined) sink.link(name, target);
    return undefined;
  };
}

interface Extras extends Pick<CachedResult, "privateFiles"> {
  readonly hasSnapshot: boolean;
  readonly snapshotBytes: number;
}

/** Returns what the private archive has besides logs. This browser's copy lacks it, and providers retain it for at least a day. */
export function extrasOf({ result, leftOut, status, sites = [status] }: RunView): Extras {
  const isRetained = (since = 0): boolean => result === undefined || Date.now() / 1000 < since + 86_400;
  const hasSnapshot = sites.some(
    (site) =>
      site?.newer?.isAtEnd &&
      !hasSkippedCheckpoint(site) &&
      site.output &&
      site.output.digest !== site.newer.output?.digest &&
      isRetained(site.newer.takenAt),
  );
  return {
    privateFiles: isRetained(status?.result?.statement.endedAt) ? leftOut?.privateFiles : undefined,
    hasSnapshot,
    snapshotBytes: hasSnapshot ? sites.reduce((sum, site) => sum + (site?.output?.size ?? 0), 0) : 0,
  };
}

/** Returns the size of the final checkpoints, which only the providers have. Undefined if the run has left none. */
export function checkpointBytesOf({ status, sites = [status] }: RunView): number | undefined {
  const sizes = sites.flatMap((site) => finalCheckpointOf(site)?.size ?? []);
  return sizes.length === 0 ? undefined : sizes.reduce((sum, size) => sum + size, 0);
}

/** Returns a reader for a success's whole result, with its final checkpoint in `checkpoint/`. */
export const withCheckpoint =
  (output: FileSource, checkpoint: FileSource): FileSource =>
  async (sink) => {
    await output(sink);
    await checkpoint(checkpointSink(sink, true));
  };

/** What a user can save of a run. `whole` is the result with its final checkpoint. */
export type Download = ArchiveKind | "checkpoint" | "whole";

const savedArchives = new WeakMap<object, Set<Download>>();

/**
 * Saves one of a run's archives. Once the user has all that may hold the run's work, it acknowledges the download, and
 * providers retain the result for only one more day.
 */
export async function downloadArchive(
  watch: Pick<RunViewStore, "view" | "reader">,
  source: FileSource,
  save: StreamConsumer<void>,
  kind: Download,
): Promise<void> {
  const { status, sites = [status] } = watch.view;
  await streamZip(source, save, kind === "checkpoint" ? undefined : kind === "whole" ? "result" : kind);
  if (status?.result === undefined) return;
  const saved = savedArchives.get(watch) ?? new Set<Download>();
  for (const part of kind === "whole" ? (["result", "checkpoint"] as const) : [kind]) saved.add(part);
  savedArchives.set(watch, saved);
  const { privateFiles, hasSnapshot } = extrasOf(watch.view);
  const hasPrivateWork = hasSnapshot || (privateFiles?.bytes ?? 0) >= MIN_PRIVATE_WORK_BYTES;
  const lacksOutput = watch.view.files.length > 0 && !saved.has("result");
  // Until the files are listed, nobody knows what the other archive holds.
  if (watch.view.leftOut === undefined || lacksOutput || (hasPrivateWork && !saved.has("private"))) return;
  if (checkpointBytesOf(watch.view) !== undefined && !saved.has("checkpoint")) return;
  await watch.reader.confirmDownload(sites);
}

const filesUnavailableError = (): DekuperError =>
  new DekuperError("BLOB_NOT_FOUND", "The provider did not return these files.", {
    hint: "Try again when it answers.",
  });
const noop = async (): Promise<void> => undefined;
const NOOP_SINK = { begin: noop, link: noop, makeFolder: noop, commit: noop, abort: noop };

/** Creates a connected writer and readable stream, which fail as soon as the `failed` signal aborts. */
function abortablePipe<Item>(failed: AbortSignal): {
  readable: ReadableStream<Item>;
  writer: WritableStreamDefaultWriter<Item>;
} {
  let fail = (): void => undefined;
  const { readable, writable } = new TransformStream<Item, Item>({
    start: (controller) => {
      fail = () => controller.error(failed.reason);
      failed.addEventListener("abort", fail);
    },
    flush: () => failed.removeEventListener("abort", fail),
  });
  return { readable, writer: writable.getWriter() };
}

/**
 * Awaits a transfer's writer and reader. A failure of either aborts both, so a partial or unverified download never
 * completes.
 */
async function awaitTransfer<Result>(
  failed: AbortController,
  writing: Promise<void>,
  reading: Promise<Result>,
): Promise<Result> {
  try {
    return (await Promise.all([writing, reading]))[1];
  } catch (error) {
    failed.abort(error);
    throw error;
  }
}

/** Streams a single file. `path` is relative to `output/`. */
export function streamFile<Result>(
  source: FileSource,
  path: string,
  consume: StreamConsumer<Result>,
): Promise<Result> {
  const failed = new AbortController();
  const { readable, writer } = abortablePipe<Uint8Array>(failed.signal);
  let isFound = false;
  const file = async (): Promise<ByteSink> => {
    isFound = true;
    return { write: (bytes) => writer.write(bytes.slice()), close: noop, abort: noop };
  };
  const writing = source({ ...NOOP_SINK, has: async (other) => other.path !== OUTPUT_PREFIX + path, file });
  return awaitTransfer(
    failed,
    writing.then(() => (isFound ? writer.close() : Promise.reject(filesUnavailableError()))),
    consume(readable),
  );
}

/** Reads small text files, by their paths in a result. The first that exceeds `maxBytes` fails the whole read. */
export async function readTexts(
  source: FileSource,
  paths: readonly string[],
  maxBytes: number,
): Promise<Map<string, string>> {
  const texts = new Map<string, string>();
  await source({
    ...NOOP_SINK,
    takesPrivate: paths.some((path) => archiveOf(path) === "private"),
    has: async ({ path }) => !paths.includes(path),
    file: async ({ path }) => {
      const decoder = new TextDecoder();
      let [text, size] = ["", 0];
      return {
        write: async (bytes) => {
          size += bytes.length;
          if (size > maxBytes)
            throw new DekuperError("RESULT_INVALID", `${path} is too large to show.`, {
              hint: "Download it instead.",
            });
          text += decoder.decode(bytes, { stream: true });
        },
        close: async () => void texts.set(path, text + decoder.decode()),
        abort: noop,
      };
    },
  });
  return texts;
}

/** Streams files as a ZIP archive, including folders and symlinks. Without a `kind`, it takes all of them. */
export function streamZip<Result>(
  source: FileSource,
  consume: StreamConsumer<Result>,
  kind?: ArchiveKind,
): Promise<Result> {
  type Entry = { name: string; input?: ByteStream | string; mode?: number; lastModified?: Date };
  const failed = new AbortController();
  const entries = abortablePipe<Entry>(failed.signal);
  const rest: Entry[] = [];
  const isTaken = (path: string): boolean => kind === undefined || archiveOf(path) === kind;
  const file = async ({ path, mode, mtime }: ResultFile): Promise<ByteSink> => {
    const { readable, writer } = abortablePipe<Uint8Array>(failed.signal);
    await entries.writer.write({
      name: path,
      input: readable,
      mode,
      lastModified: new Date(mtime || Date.now()),
    });
    return { write: (bytes) => writer.write(bytes.slice()), close: () => writer.close(), abort: noop };
  };
  const write = async (): Promise<void> => {
    await source({
      ...NOOP_SINK,
      takesPrivate: kind !== "result",
      takesReceipt: kind !== "private",
      has: async ({ path }) => !isTaken(path),
      file,
      link: (name, input) => rest.push({ name, input, mode: SYMLINK_MODE }),
      makeFolder: (name, mode) => rest.push({ name, mode }),
    });
    for (const entry of rest) if (isTaken(entry.name)) await entries.writer.write(entry);
    await entries.writer.close();
  };
  // Safari's streams are not iterable.
  async function* each(): AsyncGenerator<Entry> {
    const reader = entries.readable.getReader();
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  }
  return awaitTransfer(failed, write(), consume(makeZip(each())));
}
