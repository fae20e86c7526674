import { openIndex, openRoot, type ReadPart, type TaskKey, type TreeIndex } from "@dekuper/protocol";
import type { StoredBundle } from "../storage/journal/leases.ts";

/** Returns the file lists of as many workers as fit into `maxBytes`, in order. A list of more than one chunk never fits. */
export async function firstIndexesOf(
  trees: StoredBundle["trees"] | undefined,
  key: TaskKey,
  read: ReadPart,
  maxBytes: number,
): Promise<TreeIndex[]> {
  const indexes: TreeIndex[] = [];
  let bytesLeft = maxBytes;
  for (const tree of trees?.filter((one) => one !== null) ?? []) {
    const root = await openRoot(key, tree.root, read);
    const [name, ...more] = root.index;
    if (name === undefined || more.length > 0) break;
    const sealed = await read(name);
    bytesLeft -= sealed.length;
    if (bytesLeft < 0) break;
    indexes.push(await openIndex(key, root, async () => sealed));
  }
  return indexes;
}
