/** Helpers for the relative, slash-separated paths that tasks and projects use. The empty string is the root. */

export const joinPaths = (...parts: readonly string[]): string =>
  parts.filter((part) => part !== "").join("/");

export const folderOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf("/")));

export const baseNameOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/** Returns a folder and all its ancestors, ending with the root. */
export const folderAndAncestors = (folder: string): string[] =>
  folder === "" ? [""] : [folder, ...folderAndAncestors(folderOf(folder))];

/** Returns `path` relative to `folder`, such as `../data`. */
export function relativePathFrom(folder: string, path: string): string {
  const above = folderAndAncestors(folder);
  const steps = above.findIndex((one) => one === "" || `${path}/`.startsWith(`${one}/`));
  const rest = path.slice(above[steps]?.length).replace(/^\//, "");
  return joinPaths(...Array<string>(steps).fill(".."), rest) || ".";
}

/** Returns the parent folders of a path: `a` and `a/b` for `a/b/c`. */
export function parentsOf(path: string): string[] {
  return [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));
}

/** Joins two paths, either of which may be empty. */
export const below = (folder: string, path: string): string =>
  folder && path ? `${folder}/${path}` : folder || path;

/** Normalizes a relative path: drops `.` and empty segments, and resolves `..` where possible. */
export function normalizePath(path: string): string {
  const names: string[] = [];
  for (const name of path.split("/")) {
    if (name === ".." && (names.at(-1) ?? "..") !== "..") names.pop();
    else if (name !== "" && name !== ".") names.push(name);
  }
  return names.join("/");
}
