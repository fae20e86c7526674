/**
 * Streams a run's files to the browser, one at a time or as a ZIP archive. It adapts the SDK's `ResultSink` to web streams
 * with backpressure, so a result does not have to fit in memory. An error on either side aborts the stream, so a partial
 * download never looks complete.
 */

import {
  type ByteSink,
  logPath,
  OUTPUT_PREFIX,
  RECEIPT_PATH,
  type ResultFile,
  type ResultSink,
} from "@dekuper/client/internal";
import { DekuperError } from "@dekuper/protocol";
import { makeZip } from "client-zip";
import { zeroHash } from "viem";
import type { RunViewStore } from "../watch/view-store.ts";

/** Writes a run's files into a sink. */
export type FileSource = (sink: ResultSink) => Promise<unknown>;
type ByteStream = ReadableStream<Uint8Array>;
/** Reads the bytes of a download at its own pace. */
type StreamConsumer<Result> = (bytes: ByteStream) => Promise<Result>;

/** The Unix file mode of a symbolic link. */
const SYMLINK_MODE = 0o120777;

/**
 * Returns a reader for a run's output. It uses this browser's copy, the signed result, or else the providers' latest
 * snapshot. It does not acknowledge the download, because a committed sink does not prove that the browser saved anything:
 * see `downloadAll`.
 */
export function outputSourceOf(
  watch: RunViewStore,
  onProgress?: (done: number, total: number) => void,
): FileSource {
  return async (sink) => {
    const { result, status, sites = [status] } = watch.view;
    // This browser's copy does not include the last good snapshot or the private files, which the provider retains for at least a day.
    const lacksSnapshot = sites.some(
      (site) => site?.newer?.isAtEnd && Date.now() / 1000 < site.newer.takenAt + 86_400,
    );
    const lacksPrivate =
      sink.takesPrivate &&
      result?.privateFiles &&
      Date.now() / 1000 < (status?.result?.statement.endedAt ?? 0) + 86_400;
    if (result === undefined || lacksSnapshot || lacksPrivate)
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
    return undefined;
  };
}

/** Saves all files as a ZIP archive, then acknowledges the download. Providers then retain the result for only one more day. */
export async function downloadAll(
  watch: Pick<RunViewStore, "view" | "reader">,
  source: FileSource,
  save: StreamConsumer<void>,
): Promise<void> {
  const { status, sites = [status] } = watch.view;
  await streamZip(source, save);
  if (status?.result !== undefined) await watch.reader.confirmDownload(sites);
}

const filesUnavailableError = (): DekuperError =>
  new DekuperError("BLOB_NOT_FOUND", "The provider does not give these files.", {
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

/** Streams all files as a ZIP archive, including folders and symlinks. */
export function streamZip<Result>(source: FileSource, consume: StreamConsumer<Result>): Promise<Result> {
  type Entry = { name: string; input?: ByteStream | string; mode?: number; lastModified?: Date };
  const failed = new AbortController();
  const entries = abortablePipe<Entry>(failed.signal);
  const rest: Entry[] = [];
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
      takesPrivate: true,
      takesReceipt: true,
      has: async () => false,
      file,
      link: (name, input) => rest.push({ name, input, mode: SYMLINK_MODE }),
      makeFolder: (name, mode) => rest.push({ name, mode }),
    });
    for (const entry of rest) await entries.writer.write(entry);
    await entries.writer.close();
  };
  // Safari's streams are not iterable.
  async function* each(): AsyncGenerator<Entry> {
    const reader = entries.readable.getReader();
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  }
  return awaitTransfer(failed, write(), consume(makeZip(each())));
}
