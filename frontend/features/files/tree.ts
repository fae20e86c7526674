import type { ListedFile } from "@dekuper/client/internal/results";

/** A row of the file tree. A folder's path ends with a slash, and its row holds the count and total size of its files. */
export interface TreeRow extends ListedFile {
  readonly name: string;
  readonly depth: number;
  readonly files?: number;
}

const byName = new Intl.Collator("en", { numeric: true }).compare;

/** Returns the visible rows of the file tree, given the set of expanded folders. Folders sort before files. */
export function treeRowsOf(
  files: readonly ListedFile[],
  open: ReadonlySet<string>,
  folder = "",
  depth = 0,
): TreeRow[] {
  const children = [...Map.groupBy(files, ({ path }) => path.slice(folder.length).replace(/\/.*/s, "/"))];
  const isFolder = (name: string): boolean => name.endsWith("/");
  children.sort(([one], [other]) => Number(isFolder(other)) - Number(isFolder(one)) || byName(one, other));
  return children.flatMap(([name, inside]) => {
    const row = { name, depth, path: folder + name, size: inside.reduce((sum, { size }) => sum + size, 0) };
    if (!isFolder(name)) return row;
    return [
      { ...row, files: inside.length },
      ...(open.has(row.path) ? treeRowsOf(inside, open, row.path, depth + 1) : []),
    ];
  });
}
