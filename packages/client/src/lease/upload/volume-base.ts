/** Transfers the initial contents of a named volume to a lease's node. */
import {
  DekuperError,
  type Digest,
  hasStamp,
  inParallel,
  type LeaseRef,
  MAX_MERGED_KEYS,
  MAX_REUSED,
  partOf,
  sealIndex,
  stampOf,
  type TreePart,
  type UnnamedPart,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { contentChunksOf } from "../../data/saved-tree.ts";
import { conflictsIn } from "../../data/volumes/conflicts.ts";
import type { VolumeHistory, VolumeSnapshot } from "../../data/volumes/history.ts";
import type { MergedTree } from "../../data/volumes/merge.ts";
import {
  mergeHeads,
  readSnapshotIndex,
  readSnapshotTree,
  readVolumeChunk,
  type VolumeReaders,
  volumeKeyAt,
} from "../../data/volumes/sides.ts";
import type { VolumeStart } from "../../model/volume-keys.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { type SendOptions, uploadChunks } from "./chunks.ts";

export interface Destination {
  readonly links: Pick<PeerConnections, "ask" | "put">;
  readonly node: Address;
  readonly lease: LeaseRef;
  /** The volume's id on the destination node. */
  readonly id: Hex;
}

type SeedContext = Destination & VolumeReaders & SendOptions;

/**
 * Gives a node the newest state of a volume. Only missing chunks are transferred, directly between nodes. Throws
 * `BLOB_NOT_FOUND` if a snapshot has been superseded since the history was read.
 */
export async function seedVolume(
  to: SeedContext,
  { sides, saves, parents }: VolumeHistory,
): Promise<VolumeStart> {
  const isHere = ({ id }: VolumeSnapshot) => id === to.id;
  const [only] = sides;
  if (only === undefined) return { parents };
  const older = saves.find((save) => isHere(save) && hasStamp(parents, stampOf(save)));
  if (sides.length === 1 && !only.hasConflicts && (isHere(only) || !older))
    return { parents, ...(await seedFromSnapshot(to, only)) };
  const merge = await mergeHeads(to, sides);
  const same = merge.equals.find(isHere) ?? (older ? undefined : merge.equals[0]);
  if (older && !same) merge.borrow(older, await readSnapshotIndex(to, older));
  const tree = merge.tree();
  const start = await (same ? seedFromSnapshot(to, same) : seedFromMerge(to, tree));
  return { parents, ...start, ...(conflictsIn(tree.index).length > 0 && { hasConflicts: true }) };
}

const keyReferenceOf = ({ id, owner }: VolumeSnapshot) => ({ id, ...(owner && { owner }) });

async function seedFromSnapshot(to: SeedContext, save: VolumeSnapshot): Promise<VolumeStart> {
  const { links, node, lease, id, signal } = to;
  const { root } = save;
  if (root === undefined) return {};
  if (save.id !== id) await sendMissingChunks(to, (await readSnapshotTree(to, save))?.parts ?? []);
  else {
    const { has } = await links.ask(node, "reuse", { ...lease, id, root, isStart: true }, signal);
    if (has !== "1")
      throw new DekuperError("BLOB_NOT_FOUND", "The volume was saved again while it was read.");
  }
  return { from: { root, ...keyReferenceOf(save), by: stampOf(save) } };
}

/**
 * Sends a merged tree whose chunks keep their original encryption keys. This machine re-encrypts those whose keys
 * exceed `MAX_MERGED_KEYS`.
 */
async function seedFromMerge(to: SeedContext, { index, sources }: MergedTree): Promise<VolumeStart> {
  const byKey = [...Map.groupBy(sources, ({ id }) => id).values()].sort(
    (one, other) => other.length - one.length,
  );
  const keys = byKey.slice(0, MAX_MERGED_KEYS).map(([save]) => keyReferenceOf(save as VolumeSnapshot));
  const [main = { id: to.id }, ...others] = keys;
  const key = volumeKeyAt(to, { ...main, node: to.node });
  const numbers = new Map(index.parts.map((name, number) => [name, number]));
  const sourceOf = (name: Digest) => sources[numbers.get(name) as number] as VolumeSnapshot;
  const names = [...index.parts];
  const contents = contentChunksOf(index, (name) => readVolumeChunk(to, sourceOf(name), name)).map(
    (part): TreePart | UnnamedPart => {
      const source = sourceOf(part.name);
      if (keys.some(({ id }) => id === source.id))
        return { ...part, at: { node: source.node, tree: source.root as Digest } };
      const named = async () => {
        const sealed = await key.seal(await volumeKeyAt(to, source).open(await part.seal()));
        names[numbers.get(part.name) as number] = sealed.name;
        return partOf(sealed);
      };
      return { size: part.size, named };
    },
  );
  await sendMissingChunks(to, contents);
  const { root, parts } = await sealIndex(key, { ...index, parts: names });
  await sendMissingChunks({ ...to, onProgress: undefined }, parts.map(partOf));
  return { from: { root, ...main, keys: others } };
}

async function sendMissingChunks(to: SeedContext, parts: readonly (TreePart | UnnamedPart)[]): Promise<void> {
  const claim = (some: typeof parts) =>
    reuseChunks(
      to,
      some.flatMap((part) => ("name" in part ? part.name : [])),
      true,
    );
  const there = await claim(parts);
  const lacking = parts.filter((part) => !("name" in part && there.has(part.name)));
  await uploadChunks(to.links, to.node, to.lease, lacking, to);
  await claim(lacking);
}

/** A terabyte of small files takes thousands of requests, which must not wait for each other's round trips. */
const PARALLEL_REUSE_REQUESTS = 8;

/**
 * Tells a node which chunks belong to a volume or, with `isStart`, to its initial contents. Returns those that it already
 * has.
 */
export async function reuseChunks(
  { links, node, lease, id, rank, signal }: Destination & SendOptions & Pick<TreePart, "rank">,
  names: readonly Digest[],
  isStart = false,
): Promise<Set<Digest>> {
  const there = new Set<Digest>();
  await inParallel(
    Array(Math.ceil(names.length / MAX_REUSED)).keys(),
    PARALLEL_REUSE_REQUESTS,
    async (page) => {
      const parts = names.slice(page * MAX_REUSED, (page + 1) * MAX_REUSED);
      const { has } = await links.ask(
        node,
        "reuse",
        { ...lease, id, parts, ...(isStart && { isStart }), ...(rank !== undefined && { rank }) },
        signal,
      );
      for (const [number, name] of parts.entries()) if (has[number] === "1") there.add(name);
    },
  );
  return there;
}
