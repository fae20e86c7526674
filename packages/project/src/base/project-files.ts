import { baseNameOf, folderAndAncestors, folderOf } from "./paths.ts";

/** The files of a project, on a disk or picked in a browser. Paths are relative to its root, which is the empty path. */
export interface ProjectFiles {
  /** Returns the names in a folder, or none if there is no such folder. */
  list(folder: string): Promise<readonly string[]>;
  /** Returns at most the first `maxBytes` of a file. Undefined if there is no such file. */
  read(path: string, maxBytes: number): Promise<Uint8Array | undefined>;
  /** @internal Resolves a path that the user typed while in `folder`. Omitted if all files are inside the project. */
  locate?(typed: string, folder: string): Promise<ResolvedPath>;
  /** @internal Returns the project's folders that are in the user's PYTHONPATH. */
  pythonPath?(): readonly string[];
  /** @internal Returns the hosts of the user's package index. */
  indexHosts?(): Promise<readonly string[] | undefined>;
  /** @internal Converts any path of the user's machine to one relative to the root, which `list` and `read` accept even if it begins with `..`. */
  relativePathOf?(path: string): string;
  /** @internal Returns the packages of the user's Python environment. Without `all`, it may return none if none is local. */
  installedPackages?(options?: { readonly all: boolean }): Promise<readonly InstalledPackage[]>;
}

export interface InstalledPackage {
  readonly name: string;
  /** The folder or wheel that it was installed from, relative to the project's root. Undefined if it came from an index. */
  readonly path: string | undefined;
  readonly modules: readonly string[];
  readonly programs: readonly string[];
  /** The names of the packages that it always needs. */
  readonly requires: readonly string[];
}

/** The result of resolving a path that the user typed. */
export interface ResolvedPath {
  /** The path relative to the project root, or undefined if it is outside the project. */
  readonly path: string | undefined;
  /** False if nothing is there, or only an empty folder. */
  readonly exists: boolean;
  /** True if it is excluded from the project's upload only because git ignores it. */
  readonly isIgnored: boolean;
}

/** Builds a `ProjectFiles` from a flat list of files. */
export function projectFromFileList<File extends { readonly path: string }>(
  files: readonly File[],
  read: (file: File, maxBytes: number) => Promise<Uint8Array>,
): ProjectFiles {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const folders = new Map<string, Set<string>>();
  for (const { path } of files)
    for (const one of folderAndAncestors(path).slice(0, -1)) {
      const names = folders.get(folderOf(one)) ?? new Set();
      if (names.has(baseNameOf(one))) break;
      folders.set(folderOf(one), names.add(baseNameOf(one)));
    }
  return {
    list: async (folder) => [...(folders.get(folder) ?? [])],
    read: async (path, maxBytes) => {
      const file = byPath.get(path);
      return file && read(file, maxBytes);
    },
  };
}
