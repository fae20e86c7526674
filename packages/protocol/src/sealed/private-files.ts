import { PRIVATE_TREE_PREFIX } from "./path.ts";
import type { TreeIndex } from "./tree.ts";

/** Nearly every command leaves a few small files in its home or temporary folder. */
export const MIN_PRIVATE_WORK_BYTES = 2 ** 20;

const isPrivate = ({ path }: { readonly path: string }): boolean => path.startsWith(PRIVATE_TREE_PREFIX);

/** Tells whether the files of the home and temporary folders are large enough to be saved work. */
export function hasPrivateWork({ shadowed }: TreeIndex): boolean {
  const files = shadowed?.files?.filter(isPrivate) ?? [];
  return files.reduce((sum, { size }) => sum + size, 0) >= MIN_PRIVATE_WORK_BYTES;
}

/** Tells whether a tree holds more than scratch files. */
export function hasSavedWork(index: TreeIndex): boolean {
  const { files, links, folders, shadowed } = index;
  return (
    [files, links, folders, shadowed?.files ?? []].some((entries) => !entries.every(isPrivate)) ||
    hasPrivateWork(index)
  );
}
