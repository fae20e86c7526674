/**
 * Reads any supported file as a stream of records. Its first bytes decide the format, and each format's library is loaded
 * only when a file needs it.
 */
import { isDekuperError } from "@dekuper/protocol";
import type { ReadOptions, Records } from "./fields.ts";
import { type Bytes, chunksOf, type Seekable } from "./formats/lines.ts";
import { peek } from "./formats/peek.ts";
import { openTextFile } from "./formats/text-file.ts";
import type { ZipFile } from "./formats/zip.ts";
import { dataError, quotedList } from "./problems.ts";

/** Parquet and ZIP have their index at the end, so a stream of either is held in memory. */
const MAX_BUFFERED_MIB = 512;
const SYSTEM_FILE = /(^|\/)(\.|__MACOSX\/|Thumbs\.db$|desktop\.ini$)/i;
const DOCUMENTATION = /(^|\/)(readme|licen[cs]e|citation|dataset_infos?)(\.\w+)?$/i;

export interface DataFile {
  readonly name: string;
  readonly content: Bytes;
  /** Is told how many of the file's bytes have been read, where a format reads them in order. */
  readonly onRead?: ((bytes: number) => void) | undefined;
}

export interface FolderFile {
  /** Relative to the folder, with `/` between its parts. */
  readonly path: string;
  /** Needed if `open` gives a stream. */
  readonly size?: number;
  open(): Bytes | Promise<Bytes>;
}

export interface DataFolder {
  readonly files: readonly FolderFile[];
}

export const isSystemFile = ({ path }: FolderFile): boolean => SYSTEM_FILE.test(path);
export const isDataFile = (file: FolderFile): boolean =>
  !isSystemFile(file) && !DOCUMENTATION.test(file.path);

async function blobOf(content: Bytes, chunks: AsyncIterable<Uint8Array>): Promise<Seekable> {
  if ("size" in content) return content;
  const parts: Uint8Array<ArrayBuffer>[] = [];
  let size = 0;
  for await (const chunk of chunks) {
    size += chunk.length;
    if (size > MAX_BUFFERED_MIB * 2 ** 20)
      throw dataError(
        "format",
        `In this format, a file from a pipe or an archive can have ${MAX_BUFFERED_MIB} MiB at most.`,
        "Save or unpack it first.",
      );
    parts.push(chunk.slice());
  }
  return new Blob(parts);
}

function gunzipped(chunks: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const iterator = chunks[Symbol.asyncIterator]();
  const reader = new ReadableStream({
    async pull(controller) {
      const { done, value } = await iterator.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
  })
    .pipeThrough<Uint8Array>(new DecompressionStream("gzip") as TransformStream)
    .getReader();
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await reader.read().catch((cause: unknown) => {
        if (isDekuperError(cause) || cause instanceof DOMException) throw cause;
        throw dataError("format", "The gzip file is damaged or cut short.", "Download it again.");
      });
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => reader.cancel(),
  });
}

/** An archive often has one folder around everything. */
function folderOf(entries: readonly ZipFile[]): DataFolder {
  let files = entries
    .map(({ path, size, stream }): FolderFile => ({ path, size, open: stream }))
    .filter((file) => !isSystemFile(file));
  for (;;) {
    const data = files.filter(isDataFile);
    const top = `${data[0]?.path.split("/")[0]}/`;
    if (data.length === 0 || !data.every(({ path }) => path.startsWith(top))) return { files };
    files = data.map((file) => ({ ...file, path: file.path.slice(top.length) }));
  }
}

/** Returns a file's records, or the files in an archive. Throws `DATA_INVALID`. */
export async function openFile(file: DataFile, options: ReadOptions): Promise<Records | DataFolder> {
  const { name, content } = file;
  const { head, all } = await peek(chunksOf(content, file.onRead), () => true);
  const signature = String.fromCharCode(...(head[0]?.subarray(0, 4) ?? []));
  if (signature.startsWith("\x1f\x8b"))
    return openFile({ name: name.replace(/\.gz$/i, ""), content: gunzipped(all) }, options);
  if (signature === "PAR1")
    return (await import("./formats/parquet.ts")).openParquet(await blobOf(content, all));
  if (signature !== "PK\x03\x04") return openTextFile(name, all, options);
  const { listZip, isWorkbook } = await import("./formats/zip.ts");
  const entries = await listZip(await blobOf(content, all), file.onRead);
  if (isWorkbook(entries)) return (await import("./formats/workbook.ts")).openWorkbook(entries, options);
  if (entries.some(({ path }) => path === "mimetype" || path === "[Content_Types].xml"))
    throw dataError(
      "format",
      "The file is an office document, but not XLSX.",
      "Save it as XLSX, CSV or text.",
    );
  return folderOf(entries);
}

/** Reads a file, or the only data file in an archive. Throws `DATA_INVALID`, also while the batches are read. */
export async function openRecords(file: DataFile, options: ReadOptions = {}): Promise<Records> {
  const opened = await openFile(file, options);
  if (!("files" in opened)) return opened;
  const [only, ...others] = opened.files.filter(isDataFile);
  if (only && others.length === 0)
    return openRecords({ name: only.path, content: await only.open() }, options);
  const names = quotedList(
    opened.files.map(({ path }) => path),
    5,
  );
  throw dataError("format", `The archive has ${names || "no files"}.`, "Unpack it, and choose one file.");
}
