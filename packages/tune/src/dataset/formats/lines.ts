/** Decodes a stream into text and lines, in bounded memory. Bytes that the encoding does not allow are an error, never replaced. */
import { msg, onCommandLine } from "@dekuper/protocol";
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { concatBytes } from "viem";
import { codePagesFor, encodingError } from "../encodings.ts";
import type { TextFacts } from "../fields.ts";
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
export const LINE_END: RegExp = /\r{0,2}\n|\r/;
const KEPT_LINE_END = new RegExp(`(${LINE_END.source})`);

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

export function decoderFor(encoding: string): InstanceType<typeof TextDecoder> {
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

/** A byte order mark comes first, as in the Encoding Standard. */
const encodingOf = (start: Uint8Array, wanted?: string): string => getBOMEncoding(start) ?? wanted ?? "utf-8";

/** `start` is a file's first chunk. */
export function textFactsOf(start: Uint8Array, wanted: string | undefined): TextFacts {
  const { encoding } = decoderFor(encodingOf(start, wanted));
  const [newline = "\n"] = /\r?\n|\r/.exec(new TextDecoder(encoding).decode(start)) ?? [];
  return { encoding, hasByteOrderMark: getBOMEncoding(start) === encoding, newline };
}

const nulError = (line: number): Error =>
  dataError(
    "encoding",
    `Line ${line} has a NUL byte, so the file is binary, UTF-32, or UTF-16 without a byte order mark.`,
    msg`If it is text, save it as UTF-8, or name its encoding.${onCommandLine(" For example: --encoding utf-16le")}`,
  );

/** Yields the text in pieces, none of which ends within a line ending. Throws `DATA_INVALID`. */
export async function* textOf(chunks: AsyncIterable<Uint8Array>, encoding?: string): AsyncGenerator<string> {
  let decoder: ReturnType<typeof decoderFor> | undefined;
  let open = "";
  let count = 0;
  for await (const chunk of chunks) {
    const isFirst = decoder === undefined;
    decoder ??= decoderFor(encodingOf(chunk, encoding));
    const isLast = chunk.length < CHUNK_BYTES;
    let text = open;
    try {
      text += decoder.decode(chunk, { stream: true }) + (isLast ? decoder.decode() : "");
    } catch {
      // A later chunk may begin in the middle of a character.
      const lossy = new TextDecoder(decoder.encoding).decode(chunk).replace(isFirst ? /^/ : /^\ufffd+/, "");
      const nul = isFirst ? lossy.slice(0, 1_000).indexOf("\0") : -1;
      if (nul >= 0) throw nulError(lossy.slice(0, nul).split(LINE_END).length);
      const line = count + (open + lossy.split("\ufffd", 1)[0]).split(LINE_END).length;
      throw encodingError(
        `Line ${line} is not text in the encoding ${decoder.encoding.toUpperCase()}.`,
        "Save the file as UTF-8, or choose the encoding that fits its words",
        codePagesFor(chunk),
      );
    }
    // A NUL further down spoils only its own row.
    if (isFirst && /^[^\n]*\n?\0/.test(text)) throw nulError(1);
    // The next chunk may complete a line ending.
    open = (!isLast && /\r+$/.exec(text.slice(-2))?.[0]) || "";
    text = text.slice(0, text.length - open.length);
    count += text.split(LINE_END).length - 1;
    yield text;
  }
}

export interface Line {
  readonly text: string;
  /** The line ending, which the last line may lack. */
  readonly end: string;
}

/** Yields the lines in batches. Throws `DATA_INVALID`. */
export async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<Line[]> {
  // Concatenated files have byte order marks in the middle.
  const withoutMark = (line: string): string => (line.startsWith("\ufeff") ? line.slice(1) : line);
  let rest = "";
  let count = 0;
  for await (const piece of pieces) {
    const parts = (rest + piece).split(KEPT_LINE_END);
    rest = parts.pop() ?? "";
    const lines: Line[] = [];
    for (let at = 0; at < parts.length; at += 2)
      lines.push({ text: withoutMark(parts[at] ?? ""), end: parts[at + 1] ?? "" });
    count += lines.length;
    if (rest.length > MAX_ROW_LENGTH)
      throw dataError(
        "format",
        `Line ${count + 1} has more than ${MAX_ROW_LENGTH.toLocaleString("en")} characters.`,
        "Put each row or paragraph on a line of its own.",
      );
    yield lines;
  }
  if (rest !== "") yield [{ text: withoutMark(rest), end: "" }];
}
