import { open } from "node:fs/promises";
import { DekuperError } from "@dekuper/protocol";
import type { Seekable } from "@dekuper/tune/data";

/** Like `openAsBlob`, which would cut a file's size down to 32 bits. No file stays open between reads. */
export async function openSeekable(path: string | Buffer): Promise<Seekable> {
  await using first = await open(path);
  const { size, mtimeMs } = await first.stat();
  const read = async (start: number, end: number): Promise<ArrayBuffer> => {
    await using file = await open(path);
    const bytes = new Uint8Array(Math.max(0, Math.min(end, size) - start));
    for (let filled = 0, last = -1; filled < bytes.length && last !== 0; filled += last)
      last = (await file.read(bytes, filled, bytes.length - filled, start + filled)).bytesRead;
    const now = await file.stat();
    if (now.size !== size || now.mtimeMs !== mtimeMs)
      throw new DekuperError("INPUT_MISSING", `${path} changed while it was read.`, { hint: "Try again." });
    return bytes.buffer;
  };
  return { size, slice: (start = 0, end = size) => ({ arrayBuffer: () => read(start, end) }) };
}
