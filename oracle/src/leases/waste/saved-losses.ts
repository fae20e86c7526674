/** Judges the training loss of a run that writes it only to a file, such as a CSV file or TensorBoard's events. */

import { buffer } from "node:stream/consumers";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  type Digest,
  findCurves,
  haveCurvesDiverged,
  MAX_SEALED_BYTES,
  mayHoldMetrics,
  type ReadPart,
  type TaskKey,
  type TreeFile,
  type TreeIndex,
} from "@dekuper/protocol";
import type { StoredBundle } from "../../storage/journal/leases.ts";
import type { StallTimeout } from "../progress/silence.ts";
import { firstIndexesOf } from "../stored-indexes.ts";

/** The daemon does its other work between two pieces. */
const PIECE_BYTES = 2 ** 16;
/** The run is billed meanwhile, so of a file with a row in each line, only this much is read at either end. */
const END_BYTES = 2 ** 20;
const LINE_FEED = 0x0a;

type Limit = Pick<StallTimeout, "signal" | "touch">;
type ReadRange = (file: TreeFile, from: number, to: number) => AsyncGenerator<Uint8Array>;

/** Tells whether the last training losses in the first worker's output are NaN or infinite. */
export async function hasDivergedInFiles(
  output: StoredBundle | undefined,
  key: TaskKey,
  read: ReadPart,
  limit: Limit,
): Promise<boolean> {
  try {
    const [index] = await firstIndexesOf(output?.trees.slice(0, 1), key, read, MAX_SEALED_BYTES);
    if (index === undefined) return false;
    const files = new Map(
      index.files.filter(({ path }) => mayHoldMetrics(path)).map((one) => [one.path, one]),
    );
    const readRange = rangeReaderOf(index, key, read, limit);
    const contentOf = (path: string) => {
      const file = files.get(path);
      return file === undefined ? new Uint8Array() : endsOf(file, readRange);
    };
    return haveCurvesDiverged(await findCurves([...files.keys()], contentOf, async () => ""));
  } catch {
    limit.signal.throwIfAborted();
    return false; // an unreadable file must not cost the run its result
  }
}

/** Yields the first and the last lines of a large table, and all of any other file. */
async function* endsOf(file: TreeFile, readRange: ReadRange): AsyncGenerator<Uint8Array> {
  const { path, size } = file;
  if (size <= 2 * END_BYTES || !/\.(jsonl|[ct]sv)$/i.test(path)) return yield* readRange(file, 0, size);
  const head = await buffer(readRange(file, 0, END_BYTES));
  yield head.subarray(0, head.lastIndexOf(LINE_FEED) + 1);
  const tail = await buffer(readRange(file, size - END_BYTES, size));
  yield tail.subarray(tail.indexOf(LINE_FEED) + 1);
}

function rangeReaderOf(index: TreeIndex, key: TaskKey, read: ReadPart, limit: Limit): ReadRange {
  /** Small files share a chunk. */
  let opened: { readonly number: number; readonly plain: Uint8Array } | undefined;
  return async function* ({ parts }, from, to) {
    let start = 0;
    for (const [number, offset, length] of parts) {
      const [first, last] = [Math.max(0, from - start), Math.min(length, to - start)];
      start += length;
      if (first >= last) continue;
      if (opened?.number !== number)
        opened = { number, plain: await key.open(await read(index.parts[number] as Digest)) };
      limit.touch();
      const bytes = opened.plain.subarray(offset + first, offset + last);
      for (let at = 0; at < bytes.length; at += PIECE_BYTES)
        yield await nextTurn(bytes.subarray(at, at + PIECE_BYTES), { signal: limit.signal });
    }
  };
}
