/** Lists a ZIP archive, and unpacks single files of it as streams. Nothing is written to disk. */
import { type FileEntry, Reader, ZipReader } from "@zip.js/zip.js/lib/zip-core-native.js";
import { dataError, excerpt } from "../problems.ts";
import type { Seekable } from "./lines.ts";

export interface ZipFile {
  readonly path: string;
  readonly size: number;
  stream(): ReadableStream<Uint8Array>;
}

class SliceReader extends Reader<Seekable> {
  readonly #archive: Seekable;

  constructor(archive: Seekable) {
    super(archive);
    this.#archive = archive;
    this.size = archive.size;
  }

  override async readUint8Array(offset: number, length: number): Promise<Uint8Array<ArrayBuffer>> {
    return new Uint8Array(await this.#archive.slice(offset, offset + length).arrayBuffer());
  }
}

function damagedError(cause: unknown): Error {
  const message = `The ZIP archive cannot be read: ${excerpt((cause as Error).message, 80)}.`;
  return dataError("format", message, "Download it again, or unpack it yourself.");
}

function streamOf(entry: FileEntry): ReadableStream<Uint8Array> {
  let fail = (_: unknown): void => undefined;
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>({
    start(controller) {
      fail = (cause) => controller.error(damagedError(cause));
    },
  });
  // zip.js would pass its own error on, or none if it fails before the first byte.
  const writer = writable.getWriter();
  const sink = new WritableStream<Uint8Array>({ write: (chunk) => writer.write(chunk) });
  entry
    .getData(sink)
    .then(() => writer.close())
    .catch((cause) => fail(cause));
  return readable;
}

/** `onRead` is told the packed size of all files that have been opened. */
export async function listZip(archive: Seekable, onRead?: (bytes: number) => void): Promise<ZipFile[]> {
  const reader = new ZipReader(new SliceReader(archive), { useWebWorkers: false, checkSignature: true });
  const entries = await reader.getEntries().catch((cause) => Promise.reject(damagedError(cause)));
  let opened = 0;
  return entries.flatMap((entry) => {
    if (entry.directory) return [];
    if (entry.encrypted) throw dataError("format", "The ZIP archive has a password.", "Unpack it first.");
    // Old versions of PowerShell write backslashes.
    const path = entry.filename.replaceAll("\\", "/").replace(/^\.\//, "");
    const stream = (): ReadableStream<Uint8Array> => {
      onRead?.(Math.min(opened, archive.size));
      opened += entry.compressedSize;
      return streamOf(entry);
    };
    return { path, size: entry.uncompressedSize, stream };
  });
}

export const isWorkbook = (files: readonly ZipFile[]): boolean =>
  files.some(({ path }) => path === "xl/workbook.xml");
