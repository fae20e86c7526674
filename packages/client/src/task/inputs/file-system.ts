/** The little that the project reader needs of a file system. The local disk and a browser's picked folder both provide it. */
import type { SourceFile } from "@dekuper/protocol";

/** Node's `Stats` has this shape. */
export interface FileInfo {
  readonly size: number;
  readonly mode: number;
  isFile(): boolean;
  isDirectory(): boolean;
  isSymbolicLink(): boolean;
}

/** `node:path` has this shape. */
interface PathSyntax {
  readonly sep: string;
  join(folder: string, name: string): string;
  dirname(path: string): string;
  basename(path: string): string;
  relative(folder: string, path: string): string;
}

export type FolderListing = readonly { readonly name: string; readonly isFolder: boolean }[];

export interface ProjectFileSystem {
  readonly path: PathSyntax;
  /** Returns the names of all entries in a folder. */
  list(folder: string): Promise<string[]>;
  /** Returns the first entries of a folder that may be too large to list. */
  peek(folder: string, limit: number): Promise<FolderListing>;
  /** Describes an entry. It does not follow a symlink. */
  stat(path: string): Promise<FileInfo>;
  /** Reads a small file, or returns undefined if there is none. A known `size` saves a system call. */
  read(path: string, size?: number): Promise<Uint8Array | undefined>;
  /** Prepares a file for upload under the path `as`. `isInCommand` is true if the task's command names it. */
  open(path: string, as: string, info: FileInfo, isInCommand: boolean): Promise<SourceFile>;
  /** Returns a symlink's target as written, and its real path unless it dangles. Browsers show no symlinks. */
  readLink?(path: string): Promise<{ readonly target: string; readonly realPath: string | undefined }>;
  /** A quick test that spares the reader from listing the folders of earlier results. */
  exists?(path: string): boolean;
}

/** Tells whether a path is the folder itself or lies below it. */
export const contains = ({ path: { sep } }: ProjectFileSystem, folder: string, path: string): boolean =>
  path === folder || path.startsWith(folder.endsWith(sep) ? folder : folder + sep);

/** Returns the path from a folder to an entry below it, with forward slashes. */
export const slashPath = ({ path }: ProjectFileSystem, folder: string, entry: string): string =>
  path.relative(folder, entry).split(path.sep).join("/");
