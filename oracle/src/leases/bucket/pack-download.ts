import { type Digest, inParallel } from "@dekuper/protocol";
import type { StoredChunk } from "../../storage/chunks/store-process.ts";

/** A chunk's position in a pack. */
export interface PackedChunk {
  readonly digest: Digest;
  readonly offset: number;
  readonly size: number;
}

/** Adjacent chunks, which one request downloads. */
export interface PackRange {
  readonly offset: number;
  size: number;
  readonly parts: StoredChunk[];
}

interface PackDownloadDeps {
  /** Pins those of the chunks that the store has, and returns the others. */
  readonly pin: (names: readonly Digest[]) => Promise<Digest[]>;
  readonly download: (range: PackRange) => Promise<void>;
}

/** A bucket limits the speed of each connection, so a pack is read in several ranges at once. */
const PARALLEL_RANGES = 4;
const MAX_RANGE_BYTES = 64 * 2 ** 20;

/**
 * Downloads the chunks of one pack that the store lacks, until a download fails. Returns the positions of those that are
 * still missing, so that the client can ask again. Throws the failure if no chunk has arrived.
 */
export async function downloadPack(
  chunks: readonly PackedChunk[],
  { pin, download }: PackDownloadDeps,
): Promise<number[]> {
  const byName = new Map(chunks.map((chunk) => [chunk.digest, chunk]));
  const wanted = await pin([...byName.keys()]);
  try {
    await inParallel(rangesOf(wanted.flatMap((name) => byName.get(name) ?? [])), PARALLEL_RANGES, download);
    return [];
  } catch (error) {
    const missing = new Set(await pin(wanted));
    if (missing.size === wanted.length) throw error;
    return chunks.flatMap(({ digest }, at) => (missing.has(digest) ? at : []));
  }
}

function rangesOf(chunks: readonly PackedChunk[]): PackRange[] {
  const ranges: PackRange[] = [];
  for (const { digest: name, offset, size } of chunks.toSorted((one, other) => one.offset - other.offset)) {
    const last = ranges.at(-1);
    if (last !== undefined && last.offset + last.size === offset && last.size < MAX_RANGE_BYTES) {
      last.parts.push({ name, size });
      last.size += size;
    } else ranges.push({ offset, size, parts: [{ name, size }] });
  }
  return ranges;
}
