/** Reads a file piece by piece, so that its size does not matter. */

/** A file's bytes, from memory or as a stream. */
export type FileContent = Uint8Array | AsyncIterable<Uint8Array>;
/** Opens a file anew at each call. A missing file is empty. */
export type OpenFile = () => FileContent | Promise<FileContent>;

const PIECE_BYTES = 2 ** 16;
/** A longer row or record holds something other than metrics, such as an image, and is skipped. */
export const MAX_RECORD_LENGTH = 2 ** 20;

export async function* piecesOf(open: OpenFile): AsyncGenerator<Uint8Array> {
  const content = await open();
  for await (const bytes of content instanceof Uint8Array ? [content] : content)
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.subarray(at, at + PIECE_BYTES);
}

export async function* textsOf(open: OpenFile): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  for await (const piece of piecesOf(open)) yield decoder.decode(piece, { stream: true });
}

/** Yields a file's lines in batches. `isLast` marks a last line without a line break, which may be half-written. */
export async function* linesOf(open: OpenFile): AsyncGenerator<{ lines: string[]; isLast: boolean }> {
  let rest: string | undefined = "";
  for await (const text of textsOf(open)) {
    const lines: string[] = `${rest ?? ""}${text}`.split(/[\r\n]+/);
    const tail = lines.pop() as string;
    if (rest === undefined && lines.shift() === undefined) continue;
    rest = tail.length > MAX_RECORD_LENGTH ? undefined : tail;
    yield { lines, isLast: false };
  }
  if (rest) yield { lines: [rest], isLast: true };
}
