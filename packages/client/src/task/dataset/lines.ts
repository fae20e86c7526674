/** Decodes a stream into lines, in bounded memory. Bytes that the encoding does not allow are an error, never replaced. */
import { detectEncoding, msg, onCommandLine } from "@dekuper/protocol/internal";
import { concatBytes } from "viem";
import { dataError, quoted } from "./problems.ts";

export type Bytes = Blob | ReadableStream<Uint8Array>;

/** In characters. It is far more than a model reads at once. */
export const MAX_ROW_LENGTH = 4_000_000;
const CHUNK_BYTES = 256 * 1024;
const LINE_END = /\r{0,2}\n|\r/;
const EXPORT_HINT = "Export it as CSV in UTF-8, or as JSONL.";

const OTHER_FORMATS = [
  [
    "PK\x03\x04",
    "a spreadsheet or a ZIP archive",
    "Save a spreadsheet as CSV in UTF-8, or unpack an archive.",
  ],
  ["\xd0\xcf\x11\xe0", "an Office document", EXPORT_HINT],
  ["PAR1", "in Parquet format", EXPORT_HINT],
  ["%PDF", "a PDF", "Export it as text."],
  ["\x1f\x8b", "compressed with gzip", "Unpack it first."],
  ["version https://git-lfs", "only a pointer of Git LFS", "Run `git lfs pull` first."],
] as const;

/** Yields chunks of one size, whatever sizes the source has. Only the last is shorter. */
async function* chunksOf(bytes: Bytes): AsyncGenerator<Uint8Array> {
  const reader = ("stream" in bytes ? bytes.stream() : bytes).getReader();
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
  const encoding = wanted ?? detectEncoding(start).encoding;
  try {
    return new TextDecoder(encoding, { fatal: true });
  } catch {
    throw dataError("encoding", `The encoding ${quoted(encoding)} is not supported.`, EXPORT_HINT);
  }
}

/** Yields the lines in batches. Throws `DATA_INVALID`. */
export async function* linesOf(bytes: Bytes, encoding?: string): AsyncGenerator<string[]> {
  let decoder: ReturnType<typeof decoderFor> | undefined;
  let rest = "";
  let count = 0;
  for await (const chunk of chunksOf(bytes)) {
    decoder ??= decoderFor(chunk, encoding);
    const isLast = chunk.length < CHUNK_BYTES;
    try {
      rest += decoder.decode(chunk, { stream: true }) + (isLast ? decoder.decode() : "");
    } catch {
      // A later chunk may begin in the middle of a character.
      const lossy = new TextDecoder(decoder.encoding).decode(chunk).replace(count > 0 ? /^\ufffd+/ : /^/, "");
      const line = count + (rest + lossy.split("\ufffd", 1)[0]).split(LINE_END).length;
      throw dataError(
        "encoding",
        `Line ${line} is not text in the encoding ${decoder.encoding.toUpperCase()}.`,
        msg`Save the file as UTF-8, or name its encoding.${onCommandLine(" For Excel in Western languages: --encoding windows-1252")}`,
      );
    }
    // The next chunk may complete a line ending.
    const open = (!isLast && /\r+$/.exec(rest.slice(-2))?.[0]) || "";
    const lines = rest.slice(0, rest.length - open.length).split(rest.includes("\r") ? LINE_END : "\n");
    rest = isLast ? "" : lines.pop() + open;
    count += lines.length;
    if (rest.length > MAX_ROW_LENGTH)
      throw dataError(
        "format",
        `Line ${count + 1} has more than ${MAX_ROW_LENGTH.toLocaleString("en")} characters.`,
        "Put each row on a line of its own. Export a JSON array as CSV, or as JSONL (JSON Lines).",
      );
    // Concatenated files have byte order marks in the middle.
    yield lines.map((line) => (line.startsWith("\ufeff") ? line.slice(1) : line));
  }
}
