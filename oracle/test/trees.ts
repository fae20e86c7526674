import {
  type Digest,
  openIndex,
  openRoot,
  type ReadPart,
  sealTree,
  type TaskKey,
  type TreeIndex,
} from "@dekuper/protocol";
import type { ChunkStorage, Snapshot } from "../src/cluster/driver.ts";

/** Texts by path. */
export type Texts = Readonly<Record<string, string>>;

/** Opens a tree: its index, and the files by path. */
export async function openTree(
  key: TaskKey,
  root: Digest,
  read: ReadPart,
): Promise<{ readonly index: TreeIndex; readonly files: ReadonlyMap<string, Buffer> }> {
  const index = await openIndex(key, await openRoot(key, root, read), read);
  const files = new Map<string, Buffer>();
  for (const file of index.files) {
    const pieces: Uint8Array[] = [];
    for (const [part, offset, length] of file.parts) {
      const plain = await key.open(await read(index.parts[part] as Digest));
      pieces.push(plain.subarray(offset, offset + length));
    }
    files.set(file.path, Buffer.concat(pieces));
  }
  return { index, files };
}

/** Opens a tree of small files. */
export async function readTree(key: TaskKey, root: Digest, read: ReadPart): Promise<Texts> {
  const { files } = await openTree(key, root, read);
  return Object.fromEntries([...files].map(([path, bytes]) => [path, bytes.toString()]));
}

/** Seals files as a tree, and stores it. */
export async function storeTree(
  key: TaskKey,
  contents: Iterable<readonly [path: string, content: string | Uint8Array]>,
  parts: ChunkStorage,
): Promise<Snapshot> {
  const files = [...contents].map(([path, content]) => {
    const bytes = Buffer.from(content);
    const read = (offset: number, length: number) => bytes.subarray(offset, offset + length);
    return { path, mode: 0o644, mtime: 1_766_000_000_000, size: bytes.length, read };
  });
  const tree = await sealTree(key, { files });
  for (const part of tree.parts) await parts.put(part.name, await part.seal());
  return { root: tree.root, parts: tree.parts.map(({ name }) => name), size: tree.size };
}
