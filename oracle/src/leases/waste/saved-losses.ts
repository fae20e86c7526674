/** Judges the training loss of a run that writes it only to a file, such as a CSV file or TensorBoard's events. */

import { setImmediate as nextTurn } from "node:timers/promises";
import {
  type Digest,
  findCurves,
  isTrainingLoss,
  MAX_SEALED_BYTES,
  mayHoldMetrics,
  type ReadPart,
  type TaskKey,
  type TreeIndex,
} from "@dekuper/protocol";
import type { StoredBundle } from "../../storage/journal/leases.ts";
import { firstIndexesOf } from "../stored-indexes.ts";
import { DIVERGED_STEPS } from "./rules.ts";

/** The run is billed meanwhile, and its files may be of any size. */
const TIME_LIMIT_MS = 5_000;
/** The daemon does its other work between two pieces. */
const PIECE_BYTES = 2 ** 16;

/** Tells whether the last training losses in the first worker's output are NaN or infinite. Files that cannot be read in time are not. */
export async function hasDivergedInFiles(
  output: StoredBundle | undefined,
  key: TaskKey,
  read: ReadPart,
): Promise<boolean> {
  try {
    const [index] = await firstIndexesOf(output?.trees.slice(0, 1), key, read, MAX_SEALED_BYTES);
    const paths = index?.files.map(({ path }) => path).filter(mayHoldMetrics) ?? [];
    if (index === undefined || paths.length === 0) return false;
    const contentOf = fileReaderOf(index, key, read, AbortSignal.timeout(TIME_LIMIT_MS));
    const curves = await findCurves(paths, contentOf, async () => "");
    const name = [...curves.keys()].find(isTrainingLoss);
    const last = curves.get(name ?? "")?.slice(-DIVERGED_STEPS) ?? [];
    return last.length === DIVERGED_STEPS && last.every(({ value }) => !Number.isFinite(value));
  } catch {
    return false; // an unreadable file must not cost the run its result
  }
}

function fileReaderOf(index: TreeIndex, key: TaskKey, read: ReadPart, signal: AbortSignal) {
  const files = new Map(index.files.map((file) => [file.path, file]));
  /** Small files share a chunk. */
  let opened: { readonly number: number; readonly plain: Uint8Array } | undefined;
  return async function* (path: string): AsyncGenerator<Uint8Array> {
    for (const [number, offset, length] of files.get(path)?.parts ?? []) {
      if (opened?.number !== number)
        opened = { number, plain: await key.open(await read(index.parts[number] as Digest)) };
      const bytes = opened.plain.subarray(offset, offset + length);
      for (let at = 0; at < length; at += PIECE_BYTES)
        yield await nextTurn(bytes.subarray(at, at + PIECE_BYTES), { signal });
    }
  };
}
