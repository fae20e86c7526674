import type { Digest, TreeIndex } from "@dekuper/protocol";

/** Returns a function that estimates a chunk's size from the files in it. It gives 0 for a chunk that no index lists. */
export function chunkSizesOf(indexes: Iterable<TreeIndex>): (name: Digest) => number {
  const sizes = new Map<Digest | undefined, number>();
  for (const { parts, files } of indexes)
    for (const file of files)
      for (const [number, offset, length] of file.parts)
        sizes.set(parts[number], Math.max(sizes.get(parts[number]) ?? 0, offset + length));
  return (name) => sizes.get(name) ?? 0;
}
