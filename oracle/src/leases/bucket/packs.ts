import { setImmediate } from "node:timers/promises";
import {
  bucketBytesOf,
  type Digest,
  formatBytes,
  MANIFEST_SLOTS,
  MAX_PACK_BYTES,
  type Manifest,
} from "@dekuper/protocol";

export type Pack = Manifest["packs"][number];

/**
 * A checkpoint is split into about this many bucket objects (packs), each sized between `MIN_PACK_BYTES` and
 * `MAX_PACK_BYTES`.
 */
const TARGET_PACK_COUNT = 32;
const MIN_PACK_BYTES = 64 * 2 ** 20;

export const totalChunkBytes = (parts: Pack["parts"]): number =>
  parts.reduce((sum, [, size]) => sum + size, 0);

/**
 * Groups a checkpoint's chunks into packs, and assigns each pack to one of the bucket's `slots` numbered objects. `held`
 * lists the manifests already in the bucket, newest first. Their packs are never overwritten, and those of the newest
 * manifest are reused if enough of their content is still needed. Yields to the event loop after each pack.
 */
export async function planPacks(
  sizes: ReadonlyMap<Digest, number>,
  held: readonly Manifest[],
  slots: number,
): Promise<{ readonly kept: Pack[]; readonly fresh: Pack[] }> {
  let total = 0;
  for (const size of sizes.values()) total += size;
  const packBytes = Math.min(MAX_PACK_BYTES, Math.max(MIN_PACK_BYTES, total / TARGET_PACK_COUNT));
  const kept: Pack[] = [];
  const there = new Set<Digest>();
  for (const pack of held[0]?.packs ?? []) {
    const used = pack.parts.filter(([name]) => sizes.has(name));
    if (totalChunkBytes(used) < packBytes / 4) continue;
    kept.push(pack);
    for (const [name] of used) there.add(name);
    await setImmediate();
  }
  const taken = new Set(held.flatMap(({ packs }) => packs.map(({ slot }) => slot)));
  const free = [...Array(slots).keys()].slice(MANIFEST_SLOTS).filter((slot) => !taken.has(slot));
  const fresh: Pack[] = [];
  let room = 0;
  for (const [name, size] of sizes) {
    if (there.has(name)) continue;
    if (size > room) {
      const slot = free.shift();
      if (slot === undefined)
        throw new RangeError(
          `the checkpoint has ${formatBytes(total)}, and the links are for ${formatBytes(bucketBytesOf(slots))}`,
        );
      fresh.push({ slot, parts: [] });
      room = packBytes;
      await setImmediate();
    }
    fresh.at(-1)?.parts.push([name, size]);
    room -= size;
  }
  return { kept, fresh };
}
