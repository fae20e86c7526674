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

/** A bucket's lifecycle rule deletes objects by their age, so older packs are uploaded again. */
const MAX_PACK_AGE_SECONDS = 3 * 86_400;

/** `now` is Unix time. */
export const needsRenewal = ({ writtenAt = 0 }: Pack, now: number): boolean =>
  now - writtenAt >= MAX_PACK_AGE_SECONDS;

export const totalChunkBytes = (parts: Pack["parts"]): number =>
  parts.reduce((sum, [, size]) => sum + size, 0);

/**
 * Groups a checkpoint's chunks into packs, and assigns each pack to one of the bucket's `slots` numbered objects. `held`
 * lists the two manifests in the bucket, newest first, whose packs are never overwritten. A replaced manifest may follow,
 * whose slots are used last because a client may still be reading them. The newest manifest's packs, and the `unlisted`
 * ones of a failed upload, are reused if they are recent and enough of their content is still needed. Yields to the event
 * loop after each pack.
 */
export async function planPacks(
  sizes: ReadonlyMap<Digest, number>,
  held: readonly Manifest[],
  slots: number,
  unlisted: readonly Pack[] = [],
  now: number = Math.floor(Date.now() / 1000),
): Promise<{ readonly kept: Pack[]; readonly fresh: Pack[] }> {
  let total = 0;
  for (const size of sizes.values()) total += size;
  const packBytes = Math.min(MAX_PACK_BYTES, Math.max(MIN_PACK_BYTES, total / TARGET_PACK_COUNT));
  const kept: Pack[] = [];
  const there = new Set<Digest>();
  for (const pack of [...(held[0]?.packs ?? []), ...unlisted]) {
    const used = pack.parts.filter(([name]) => sizes.has(name) && !there.has(name));
    if (needsRenewal(pack, now) || totalChunkBytes(used) < packBytes / 4) continue;
    kept.push(pack);
    for (const [name] of used) there.add(name);
    await setImmediate();
  }
  const slotsOf = (manifests: readonly Pick<Manifest, "packs">[]): Set<number> =>
    new Set(manifests.flatMap(({ packs }) => packs.map(({ slot }) => slot)));
  const taken = slotsOf([...held.slice(0, MANIFEST_SLOTS), { packs: kept }]);
  const replaced = slotsOf(held.slice(MANIFEST_SLOTS));
  const free = [...Array(slots).keys()]
    .slice(MANIFEST_SLOTS)
    .filter((slot) => !taken.has(slot))
    .sort((one, other) => Number(replaced.has(one)) - Number(replaced.has(other)));
  const fresh: Pack[] = [];
  let allocator = 0;
  for (const [name, size] of sizes) {
    if (there.has(name)) continue;
    if (size > allocator) {
      const slot = free.shift();
      if (slot === undefined)
        throw new RangeError(
          `the checkpoint has ${formatBytes(total)}, and the links are for ${formatBytes(bucketBytesOf(slots))}`,
        );
      fresh.push({ slot, writtenAt: now, parts: [] });
      allocator = packBytes;
      await setImmediate();
    }
    fresh.at(-1)?.parts.push([name, size]);
    allocator -= size;
  }
  return { kept, fresh };
}
