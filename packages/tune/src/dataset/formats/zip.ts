/** Lists a ZIP archive, and unpacks single files of it as streams. Nothing is written to disk. */
import { type FileEntry, Reader, ZipReader } from "@zip.js/zip.js/lib/zip-core-native.js";
import { WESTERN_NAMES } from "../folder-names.ts";
import { dataError, excerpt } from "../problems.ts";
import { decoderFor, type Seekable } from "./lines.ts";
import { requireUsualRatio } from "./unpacking.ts";

export interface ZipFile {
  readonly path: string;
  /** Set if the archive does not say how the path is encoded, and nor has the user. */
  readonly rawPath: Uint8Array | undefined;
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

function damagedError(name: string, cause: unknown): Error {
  // A workbook is an archive too, but unpacking it helps nobody.
  if (/\.xls[xm]?$/i.test(name))
    return dataError(
      "format",
      "The workbook is cut off or damaged.",
      "Download it again, or save it again in your spreadsheet.",
    );
  const message = `The ZIP archive cannot be read: ${excerpt(cause instanceof Error ? cause.message : String(cause), 80)}.`;
  return dataError("format", message, "Download it again, or unpack it yourself.");
}

function streamOf(name: string, entry: FileEntry): ReadableStream<Uint8Array> {
  let fail = (_: unknown): void => undefined;
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>({
    start(controller) {
      fail = (cause) => controller.error(damagedError(name, cause));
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

/** `encoding` is that of the names. `onRead` is told the packed size of all files that have been opened. */
export async function listZip(
  name: string,
  archive: Seekable,
  encoding: string | undefined,
  onRead?: (bytes: number) => void,
): Promise<ZipFile[]> {
  // An archive's names are never in UTF-16, though its files may be.
  const isForNames =
    encoding === WESTERN_NAMES || (encoding && !/^utf-16/.test(decoderFor(encoding).encoding));
  const reader = new ZipReader(new SliceReader(archive), {
    useWebWorkers: false,
    checkSignature: true,
    // Dropbox adds an entry called "/". No name is ever used on a disk.
    filenameValidation: "tolerant",
    ...(isForNames && { filenameEncoding: encoding }),
  });
  const entries = await reader.getEntries().catch((cause) => Promise.reject(damagedError(name, cause)));
  requireUsualRatio(
    entries.reduce((sum, { uncompressedSize }) => sum + uncompressedSize, 0),
    archive.size,
  );
  let opened = 0;
  return entries.flatMap((entry) => {
    if (entry.directory) return [];
    if (entry.encrypted) throw dataError("format", "The ZIP archive has a password.", "Unpack it first.");
    // Old versions of PowerShell write backslashes.
    const path = entry.filename.replaceAll("\\", "/").replace(/^\.?\/+/, "");
    const stream = (): ReadableStream<Uint8Array> => {
      onRead?.(Math.min(opened, archive.size));
      opened += entry.compressedSize;
      return streamOf(name, entry);
    };
    const rawPath = isForNames || entry.filenameUTF8 ? undefined : entry.rawFilename;
    return { path, rawPath, size: entry.uncompressedSize, stream };
  });
}

export const isWorkbook = (files: readonly ZipFile[]): boolean =>
  files.some(({ path }) => path === "xl/workbook.xml");
