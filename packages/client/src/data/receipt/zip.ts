/**
 * Reads the files of a ZIP archive in place, at any size, from a disk or in a browser.
 *
 * General ZIP libraries tolerate archives that tools unpack in different ways, so the files that were verified might not be the
 * files that somebody extracts. This reader refuses those: every byte must belong to one entry, and every entry has one name.
 */

import { parentsOf } from "@dekuper/project/files";
import { DekuperError, pathProblem } from "@dekuper/protocol";
import { printable } from "../layout.ts";
import type { LocalEntry, LocalFile } from "./compare.ts";

/** The signatures and fixed lengths of the records, from PKWARE's APPNOTE. */
const LOCAL_HEADER = { signature: 0x04034b50, length: 30 };
const CENTRAL_HEADER = { signature: 0x02014b50, length: 46 };
const ZIP64_END = { signature: 0x06064b50, length: 56 };
const ZIP64_LOCATOR = { signature: 0x07064b50, length: 20 };
const END = { signature: 0x06054b50, length: 22 };
const EXTRA_FIELDS = { zip64: 0x0001, unicodePath: 0x7075 };
const FLAGS = { encrypted: 1, dataDescriptor: 8 };
const METHODS = { stored: 0, deflated: 8 };
const MAX_COMMENT_BYTES = 0xffff;
const MAX_SHORT_COUNT = 0xffff;
const MAX_DESCRIPTOR_BYTES = 24;
/** Stands for a number that is in the ZIP64 field. */
const OVERFLOW = 0xffff_ffff;
const SYMLINK_TYPE = 0o12;
const MAX_SYMLINK_BYTES = 4096;
const MAX_DIRECTORY_BYTES = 2 ** 30;
/** Deflate expands its input up to a thousand times, so it is fed in small pieces. */
const INFLATE_INPUT_BYTES = 2 ** 16;

/** What both headers of an entry say. */
interface Header {
  readonly path: string;
  readonly flags: number;
  readonly method: number;
  readonly size: number;
  readonly storedSize: number;
}

interface DirectoryEntry extends Header {
  readonly offset: number;
  readonly isSymlink: boolean;
}

class MalformedZip extends Error {}

/** Lists an archive's files and symlinks. Each file must be read in order, from its start. Throws `PATH_INVALID`. */
export async function zipEntries(archive: LocalFile): Promise<LocalEntry[]> {
  try {
    const { start, listed } = await readDirectory(archive);
    const pathOf = pathReaderOf(listed);
    requireDistinctPaths(listed.map(pathOf));
    if ((listed[0]?.offset ?? start) !== 0) throw new MalformedZip("it has data before its first file");
    const entries: LocalEntry[] = [];
    for (const [index, entry] of listed.entries()) {
      const file = {
        ...(await openEntry(archive, entry, listed[index + 1]?.offset ?? start)),
        path: pathOf(entry),
      };
      if (entry.isSymlink)
        entries.push({
          path: file.path,
          target: textOf(await file.read(0, Math.min(file.size, MAX_SYMLINK_BYTES))),
        });
      else if (!file.path.endsWith("/") || file.size > 0) entries.push(file);
    }
    return entries;
  } catch (error) {
    if (error instanceof RangeError) throw unreadableError(archive, "a header is damaged", error);
    throw error instanceof MalformedZip ? unreadableError(archive, error.message) : error;
  }
}

/** Returns where the central directory starts, and its entries in the order of their data. */
async function readDirectory(archive: LocalFile): Promise<{ start: number; listed: DirectoryEntry[] }> {
  const { start, length, count } = await locateDirectory(archive);
  const directory = await readView(archive, start, length);
  const listed: DirectoryEntry[] = [];
  for (let at = 0; at < length;) {
    if (uint32(directory, at) !== CENTRAL_HEADER.signature)
      throw new MalformedZip("its list of files is damaged");
    const name = part(directory, at + CENTRAL_HEADER.length, uint16(directory, at + 28));
    const extra = part(directory, at + CENTRAL_HEADER.length + name.byteLength, uint16(directory, at + 30));
    listed.push({
      ...parseHeader(part(directory, at + 8), name, extra, uint32(directory, at + 42)),
      isSymlink: uint32(directory, at + 38) >>> 28 === SYMLINK_TYPE,
    });
    at += CENTRAL_HEADER.length + name.byteLength + extra.byteLength + uint16(directory, at + 32);
  }
  // The app's writer caps the count, instead of switching to ZIP64 for it.
  if (![listed.length, Math.min(listed.length, MAX_SHORT_COUNT)].includes(count))
    throw new MalformedZip("its list of files is damaged");
  return { start, listed: listed.sort((one, other) => one.offset - other.offset) };
}

async function locateDirectory(
  archive: LocalFile,
): Promise<{ start: number; length: number; count: number }> {
  const from = Math.max(
    0,
    archive.size - MAX_COMMENT_BYTES - END.length - ZIP64_LOCATOR.length - ZIP64_END.length,
  );
  const tail = await readView(archive, from, archive.size - from);
  let at = tail.byteLength - END.length;
  while (at >= 0 && uint32(tail, at) !== END.signature) at--;
  if (at < 0) throw new MalformedZip("it is cut off, or is not a ZIP archive");
  if (at + END.length + uint16(tail, at + 20) !== tail.byteLength)
    throw new MalformedZip("it has data after its end");
  const short = { start: uint32(tail, at + 16), length: uint32(tail, at + 12), count: uint16(tail, at + 10) };
  const locator = at - ZIP64_LOCATOR.length;
  const isZip64 = locator >= 0 && uint32(tail, locator) === ZIP64_LOCATOR.signature;
  const end = isZip64 ? locator - ZIP64_END.length : at;
  const found = isZip64
    ? { start: uint64(tail, end + 48), length: uint64(tail, end + 40), count: uint64(tail, end + 32) }
    : short;
  const isConsistent =
    found.start + found.length === from + end &&
    [found.start, OVERFLOW].includes(short.start) &&
    [found.length, OVERFLOW].includes(short.length) &&
    (!isZip64 || (uint32(tail, end) === ZIP64_END.signature && uint64(tail, locator + 8) === from + end));
  if (!isConsistent) throw new MalformedZip("its list of files is not where it should be");
  if (found.length > MAX_DIRECTORY_BYTES) throw new MalformedZip("it has too many files");
  return found;
}

/** `fields` begins at the flags, from where both kinds of header have the same layout. */
function parseHeader(
  fields: DataView,
  name: DataView,
  extra: DataView,
  offset = 0,
): Header & { offset: number } {
  const path = textOf(name);
  const wide: number[] = [];
  for (let at = 0; at + 4 <= extra.byteLength; at += 4 + uint16(extra, at + 2)) {
    const field = part(extra, at + 4, uint16(extra, at + 2));
    if (uint16(extra, at) === EXTRA_FIELDS.unicodePath && textOf(part(field, 5)) !== path)
      throw new MalformedZip(`${path} has two names`);
    if (uint16(extra, at) === EXTRA_FIELDS.zip64)
      for (let next = 0; next + 8 <= field.byteLength; next += 8) wide.push(uint64(field, next));
  }
  const widen = (value: number): number => (value === OVERFLOW ? (wide.shift() ?? value) : value);
  return {
    path,
    flags: uint16(fields, 0),
    method: uint16(fields, 2),
    size: widen(uint32(fields, 16)),
    storedSize: widen(uint32(fields, 12)),
    offset: widen(offset),
  };
}

/** Windows PowerShell separates folders with backslashes. In an archive that uses slashes, a backslash is part of a name. */
function pathReaderOf(listed: readonly Header[]): (entry: Header) => string {
  const usesSlashes = listed.some(({ path }) => path.slice(0, -1).includes("/"));
  return ({ path }) => (usesSlashes ? path : path.replaceAll("\\", "/"));
}

function requireDistinctPaths(paths: readonly string[]): void {
  const taken = new Set(paths.flatMap((path) => parentsOf(path)));
  for (const path of paths) {
    // Windows takes a backslash for a separator.
    if (pathProblem(path.replace(/\/$/, "")) !== undefined || path.split(/[\\/]/).includes(".."))
      throw new MalformedZip(`${path} is not a plain relative path`);
    if (taken.has(path)) throw new MalformedZip(`it has ${path} twice`);
    taken.add(path);
  }
}

/** Compares an entry's own header with the directory. `end` is where the next entry starts. */
async function openEntry(archive: LocalFile, entry: DirectoryEntry, end: number): Promise<LocalFile> {
  const { path, size, storedSize, method, offset } = entry;
  if (entry.flags & FLAGS.encrypted) throw new MalformedZip(`${path} is encrypted`);
  if (!Object.values(METHODS).includes(method))
    throw new MalformedZip(`${path} uses a compression other than Deflate`);
  const fixed = await readView(archive, offset, LOCAL_HEADER.length);
  const nameLength = uint16(fixed, 26);
  const rest = await readView(archive, offset + LOCAL_HEADER.length, nameLength + uint16(fixed, 28));
  const own = parseHeader(part(fixed, 6), part(rest, 0, nameLength), part(rest, nameLength));
  const hasDescriptor = (own.flags & FLAGS.dataDescriptor) !== 0;
  const isSame =
    uint32(fixed, 0) === LOCAL_HEADER.signature &&
    own.path === path &&
    own.method === method &&
    (["size", "storedSize"] as const).every(
      (key) => own[key] === entry[key] || (hasDescriptor && own[key] === 0),
    ) &&
    (method !== METHODS.stored || size === storedSize);
  if (!isSame) throw new MalformedZip(`the two headers of ${path} differ`);
  const start = offset + LOCAL_HEADER.length + rest.byteLength;
  const gap = end - start - storedSize;
  if (gap < 0) throw new MalformedZip(`${path} overlaps the next file`);
  if (gap > (hasDescriptor ? MAX_DESCRIPTOR_BYTES : 0))
    throw new MalformedZip(`it has unlisted data after ${path}`);
  const stored: LocalFile = {
    path,
    size: storedSize,
    read: (at, length) => archive.read(start + at, Math.min(length, storedSize - at)),
  };
  if (method === METHODS.stored) return stored;
  const inflate = inflatingReader(stored, size);
  const read: LocalFile["read"] = (at, length) =>
    inflate(at, length).catch((error: unknown) => {
      throw unreadableError(archive, `${path} cannot be decompressed`, error);
    });
  // Nobody reads an empty file, so check here that it inflates to nothing.
  if (size === 0) await read(0, 0);
  return { path, size, read };
}

function inflatingReader(
  stored: LocalFile,
  size: number,
): (offset: number, length: number) => Promise<Uint8Array> {
  let reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  let pending: Uint8Array = new Uint8Array();
  return async (offset, length) => {
    reader ??= streamOf(stored).pipeThrough<Uint8Array>(new DecompressionStream("deflate-raw")).getReader();
    const bytes = new Uint8Array(Math.min(length, size - offset));
    for (let filled = 0; filled < bytes.length;) {
      const next = pending.length > 0 ? pending : (await reader.read()).value;
      if (next === undefined) throw new Error("The data is shorter than its header says.");
      const taken = next.subarray(0, bytes.length - filled);
      bytes.set(taken, filled);
      filled += taken.length;
      pending = next.subarray(taken.length);
    }
    if (offset + length < size) return bytes;
    if (pending.length > 0 || !(await reader.read()).done)
      throw new Error("The data is longer than its header says.");
    [reader, pending] = [undefined, new Uint8Array()];
    return bytes;
  };
}

function streamOf(file: LocalFile): ReadableStream {
  let offset = 0;
  return new ReadableStream({
    pull: async (controller) => {
      if (offset >= file.size) return controller.close();
      controller.enqueue(await file.read(offset, INFLATE_INPUT_BYTES));
      offset += INFLATE_INPUT_BYTES;
    },
  });
}

async function readView(archive: LocalFile, offset: number, length: number): Promise<DataView> {
  if (offset + length > archive.size) throw new MalformedZip("it is cut off");
  const bytes = await archive.read(offset, length);
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function part(view: DataView, offset: number, length = view.byteLength - offset): DataView {
  if (offset + length > view.byteLength) throw new MalformedZip("a header is damaged");
  return new DataView(view.buffer, view.byteOffset + offset, length);
}

const uint16 = (view: DataView, at: number): number => view.getUint16(at, true);
const uint32 = (view: DataView, at: number): number => view.getUint32(at, true);
const uint64 = (view: DataView, at: number): number => Number(view.getBigUint64(at, true));
const textOf = (bytes: DataView | Uint8Array): string =>
  new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);

const unreadableError = ({ path }: LocalFile, problem: string, cause?: unknown): DekuperError =>
  new DekuperError("PATH_INVALID", printable(`${path} cannot be verified: ${problem}.`), {
    hint: "Download it again, or unpack it and verify the folder.",
    cause,
  });
