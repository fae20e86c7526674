/** Unpacks gzip as a stream, and refuses a small file that would unpack to far more than data ever does. */
import { isDekuperError } from "@dekuper/protocol";
import { dataError } from "../problems.ts";

/** Text shrinks to about a quarter, and a sheet to a twentieth. Deflate can reach a thousandth. */
const MAX_RATIO = 200;
const HARMLESS_MIB = 32;

export function requireUsualRatio(unpacked: number, packed: number): void {
  if (unpacked > HARMLESS_MIB * 2 ** 20 && unpacked > MAX_RATIO * packed)
    throw dataError(
      "format",
      `The file unpacks to more than ${MAX_RATIO} times its size.`,
      "If you trust it, unpack it yourself. Save a workbook as CSV.",
    );
}

/** A stream reads ahead of its output, so the packed bytes go in small slices, to be counted closely. */
const SLICE_BYTES = 16 * 1024;

export function gunzipped(chunks: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  let [packed, unpacked] = [0, 0];
  const { readable, writable } = new DecompressionStream("gzip") as TransformStream<Uint8Array, Uint8Array>;
  const [reader, writer] = [readable.getReader(), writable.getWriter()];
  async function feed(): Promise<void> {
    for await (const chunk of chunks)
      for (let at = 0; at < chunk.length; at += SLICE_BYTES) {
        const slice = chunk.subarray(at, at + SLICE_BYTES);
        packed += slice.length;
        await writer.write(slice);
      }
    await writer.close();
  }
  // The reader gets every failure.
  feed()
    .catch((cause: unknown) => writer.abort(cause))
    .catch(() => undefined);
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await reader.read().catch((cause: unknown) => {
        if (isDekuperError(cause) || cause instanceof DOMException) throw cause;
        throw dataError("format", "The gzip file is damaged or cut short.", "Download it again.");
      });
      if (done) return controller.close();
      unpacked += value.length;
      requireUsualRatio(unpacked, packed);
      controller.enqueue(value);
    },
    cancel: () => reader.cancel(),
  });
}
