/** Decodes a stream into text and lines, in bounded memory. Bytes that the encoding does not allow are an error, never replaced. */
import { msg, onCommandLine } from "@dekuper/protocol";
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { concatBytes } from "viem";
import { dataError, quoted } from "../problems.ts";

/** The part of a `Blob` that the readers use. */
export interface Seekable {
  readonly size: number;
  slice(start?: number, end?: number): { arrayBuffer(): Promise<ArrayBuffer> };
}

export type Bytes = Seekable | ReadableStream<Uint8Array>;

/** In characters. It is far more than a model reads at once. */
export const MAX_ROW_LENGTH = 4_000_000;
const CHUNK_BYTES = 256 * 1024;
const LINE_END = /\r{0,2}\n|\r/;

const OTHER_FORMATS = [
  ["\xd0\xcf\x11\xe0", "an old or encrypted Office document", "Save it as XLSX, without a password."],
  ["ARROW1", "in Arrow format", "Export it as Parquet."],
  ["\xff\xff\xff\xff", "in Arrow format", "Export it as Parquet."],
  ["%PDF", "a PDF", "Export it as text."],
  ["\x28\xb5\x2f\xfd", "compressed with Zstandard", "Unpack it first."],
  ["\xfd7zXZ", "compressed with xz", "Unpack it first."],
  ["BZh91AY", "compressed with bzip2", "Unpack it first."],
  ["7z\xbc\xaf", "a 7z archive", "Unpack it first."],
  ["Rar!\x1a", "a RAR archive", "Unpack it first."],
  ["version https://git-lfs", "only a pointer of Git LFS", "Run `git lfs pull` first."],
] as const;

/** Yields chunks of one size, whatever sizes the source has. Only the last is shorter. */
export async function* chunksOf(bytes: Bytes, onRead?: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  if ("size" in bytes) {
    // Unlike `stream()`, slices fail with the real cause if the file has changed, and hold nothing open.
    for (let at = 0; at <= bytes.size; at += CHUNK_BYTES) {
      onRead?.(at);
      yield new Uint8Array(await bytes.slice(at, at + CHUNK_BYTES).arrayBuffer());
    }
    return;
  }
  const reader = bytes.getReader();
  try {
    let rest: Uint8Array = new Uint8Array();
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      rest = rest.length === 0 ? read.value : concatBytes([rest, read.value]);
      for (; rest.length >= CHUNK_BYTES; rest = rest.subarray(CHUNK_BYTES))
        yield rest.subarray(0, CHUNK_BYTES);
    }
    yield rest;
  } finally {
    await reader.cancel();
  }
}

function decoderFor(start: Uint8Array, wanted: string | undefined): InstanceType<typeof TextDecoder> {
  const signature = String.fromCharCode(...start.subarray(0, 32));
  const other = OTHER_FORMATS.find(([magic]) => signature.startsWith(magic));
  if (other !== undefined) throw dataError("format", `The file is ${other[1]}.`, other[2]);
  if (String.fromCharCode(...start.subarray(257, 263)).match(/^ustar[\0 ]/))
    throw dataError("format", "The file is a tar archive.", "Unpack it first.");
  const encoding = wanted ?? getBOMEncoding(start) ?? "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true });
  } catch {
    throw dataError(
      "encoding",
      `The encoding ${quoted(encoding)} is not supported.`,
      "Give its standard name, such as windows-1252 for what Windows calls ANSI in the West.",
    );
  }
}

/** Yields the text in pieces, with `\n` for every line ending. Throws `DATA_INVALID`. */
export async function* textOf(chunks: AsyncIterable<Uint8Array>, encoding?: string): AsyncGenerator<string> {
  let decoder: ReturnType<typeof decoderFor> | undefined;
  let open = "";
  let count = 0;
  for await (const chunk of chunks) {
    const isFirst = decoder === undefined;
    decoder ??= decoderFor(chunk, encoding);
    const isLast = chunk.length < CHUNK_BYTES;
    let text = open;
    try {
      text += decoder.decode(chunk, { stream: true }) + (isLast ? decoder.decode() : "");
    } catch {
      // A later chunk may begin in the middle of a character.
      const lossy = new TextDecoder(decoder.encoding).decode(chunk).replace(isFirst ? /^/ : /^\ufffd+/, "");
      const line = count + (open + lossy.split("\ufffd", 1)[0]).split(LINE_END).length;
      throw dataError(
        "encoding",
        `Line ${line} is not text in the encoding ${decoder.encoding.toUpperCase()}.`,
        msg`Save the file as UTF-8, or name its encoding.${onCommandLine(" For Excel in Western languages: --encoding windows-1252")}`,
      );
    }
    // A NUL further down spoils only its own row.
    if (isFirst && /^[^\n]*\n?\0/.test(text))
      throw dataError(
        "encoding",
        "Line 1 has a NUL byte, so the file is binary, UTF-32, or UTF-16 without a byte order mark.",
        msg`Save the file as UTF-8, or name its encoding.${onCommandLine(" For example: --encoding utf-16le")}`,
      );
    // The next chunk may complete a line ending.
    open = (!isLast && /\r+$/.exec(text.slice(-2))?.[0]) || "";
    text = text.slice(0, text.length - open.length);
    if (text.includes("\r")) text = text.split(LINE_END).join("\n");
    for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) count++;
    yield text;
  }
}

/** Yields the lines in batches. Throws `DATA_INVALID`. */
export async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<string[]> {
  // Concatenated files have byte order marks in the middle.
  const withoutMark = (line: string): string => (line.startsWith("\ufeff") ? line.slice(1) : line);
  let rest = "";
  let count = 0;
  for await (const piece of pieces) {
    const lines = (rest + piece).split("\n");
    rest = lines.pop() ?? "";
    count += lines.length;
    if (rest.length > MAX_ROW_LENGTH)
      throw dataError(
        "format",
        `Line ${count + 1} has more than ${MAX_ROW_LENGTH.toLocaleString("en")} characters.`,
        "Put each row or paragraph on a line of its own.",
      );
    yield lines.map(withoutMark);
  }
  yield [withoutMark(rest)];
}
