/**
 * Reads any supported file as a stream of records. Its first bytes decide the format, and each format's library is loaded
 * only when a file needs it.
 */
import type { ReadOptions, Records } from "./fields.ts";
import { type Bytes, chunksOf, type Seekable } from "./formats/lines.ts";
import { refuseOtherArchive } from "./formats/other-kinds.ts";
import { peek } from "./formats/peek.ts";
import { openTextFile } from "./formats/text-file.ts";
import { gunzipped } from "./formats/unpacking.ts";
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
  /** Set if the encoding of `path` is only a guess. */
  readonly rawPath?: Uint8Array | undefined;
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

/** An archive often has one folder around everything. */
function folderOf(entries: readonly ZipFile[]): DataFolder {
  let files = entries
    .map(({ stream, ...facts }): FolderFile => ({ ...facts, open: stream }))
    .filter((file) => !isSystemFile(file));
  for (;;) {
    const data = files.filter(isDataFile);
    const top = `${data[0]?.path.split("/")[0]}/`;
    if (data.length === 0 || !data.every(({ path }) => path.startsWith(top))) return { files };
    files = data.map((file) => ({ ...file, path: file.path.slice(top.length) }));
  }
}

async function openByContent(file: DataFile, options: ReadOptions): Promise<Records | DataFolder> {
  const { name, content } = file;
  const { head, all } = await peek(chunksOf(content, file.onRead), () => true);
  const [start = new Uint8Array()] = head;
  const signature = String.fromCharCode(...start.subarray(0, 4));
  if (signature.startsWith("\x1f\x8b"))
    return openByContent({ name: name.replace(/\.gz$/i, ""), content: gunzipped(all) }, options);
  if (signature === "PAR1")
    return (await import("./formats/parquet.ts")).openParquet(await blobOf(content, all));
  if (signature !== "PK\x03\x04" && signature !== "PK\x05\x06")
    return openTextFile(name, start, all, options);
  const { listZip, isWorkbook } = await import("./formats/zip.ts");
  const entries = await listZip(name, await blobOf(content, all), options.encoding, file.onRead);
  if (isWorkbook(entries)) return (await import("./formats/workbook.ts")).openWorkbook(entries, options);
  refuseOtherArchive(entries.map(({ path }) => path));
  return folderOf(entries);
}

async function* withoutFillers(batches: Records["batches"]): Records["batches"] {
  for await (const batch of batches) yield batch.filter((record) => "problem" in record || !record.isFiller);
}

/** Returns a file's records, or the files in an archive. Throws `DATA_INVALID`. */
export async function openFile(file: DataFile, options: ReadOptions): Promise<Records | DataFolder> {
  const opened = await openByContent(file, options);
  return "files" in opened || options.everyRow
    ? opened
    : { ...opened, batches: withoutFillers(opened.batches) };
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
