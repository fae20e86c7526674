import { inParallel, type LeaseRef, MAX_PULLED_CHUNKS, type TreePart } from "@dekuper/protocol";
import type { Address } from "viem";
import { PARALLEL_TRANSFERS } from "../../base/transfer-window.ts";
import type { PeerConnections } from "../../transport/connections.ts";

interface PullOptions {
  readonly links: Pick<PeerConnections, "ask">;
  readonly node: Address;
  readonly lease: LeaseRef;
  readonly onPulled: (parts: readonly TreePart[]) => void;
  readonly signal?: AbortSignal | undefined;
}

interface PackedChunk {
  readonly part: TreePart;
  readonly offset: number;
  readonly size: number;
}

/**
 * Has a node download the chunks that are in a bucket, a whole pack per request. The caller must send those for which
 * `onPulled` is not called. Throws only if `signal` is aborted.
 */
export async function pullFromBucket(parts: readonly TreePart[], options: PullOptions): Promise<void> {
  const singles: PackedChunk[] = [];
  await inParallel(await groupByPack(parts), PARALLEL_TRANSFERS, async (pack) => {
    for (let left = pack; left.length > 0;) {
      const missing = await requestChunks(left, options);
      const isStuck = missing.length === left.length;
      if (isStuck) singles.push(...missing);
      left = isStuck ? [] : missing;
    }
  });
  // Asking for one chunk at a time gets past a damaged chunk, and suits a very slow link.
  await inParallel(
    singles,
    PARALLEL_TRANSFERS,
    async (chunk) => void (await requestChunks([chunk], options)),
  );
}

/** Returns lists of chunks that lie in one object and go to the same workers. */
async function groupByPack(parts: readonly TreePart[]): Promise<(readonly PackedChunk[])[]> {
  const lists: PackedChunk[][] = [];
  const newest = new Map<string, PackedChunk[]>();
  for (const part of parts) {
    // If the bucket lacks the chunk or refuses the login, the caller's own read reports that.
    const link = await part.link?.().catch(() => undefined);
    if (link === undefined) continue;
    const pack = `${part.rank} ${link.url.split("?")[0]}`;
    let list = newest.get(pack);
    if (list === undefined || list.length === MAX_PULLED_CHUNKS) {
      list = [];
      newest.set(pack, list);
      lists.push(list);
    }
    list.push({ part, offset: link.offset, size: link.size });
  }
  return lists;
}

/** Returns the chunks that the node still lacks. */
async function requestChunks(
  chunks: readonly PackedChunk[],
  { links, node, lease: { taskId, index }, onPulled, signal }: PullOptions,
): Promise<readonly PackedChunk[]> {
  const [{ part: first }, ...others] = chunks as readonly [PackedChunk, ...PackedChunk[]];
  const { name: digest, rank, link } = first as Required<TreePart>;
  const more = others.map(({ part, ...range }) => ({ digest: part.name, ...range }));
  try {
    // The URL is signed again, because a large download may outlast the first signature.
    const request = { taskId, index, digest, ...(await link()), ...(rank !== undefined && { rank }) };
    const answer = await links.ask(node, "pull", { ...request, ...(more.length > 0 && { more }) }, signal);
    const lacks = new Set(answer.missing);
    onPulled(chunks.flatMap(({ part }, at) => (lacks.has(at) ? [] : part)));
    return chunks.filter((_, at) => lacks.has(at));
  } catch {
    signal?.throwIfAborted();
    return chunks; // in the end, the caller uploads them instead
  }
}
