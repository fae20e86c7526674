/**
 * The minimal file system interface needed to read a project. It is implemented for the local disk and for a folder picked
 * in a browser, so both use the same code to decide which files to upload.
 */
import type { SourceFile } from "@dekuper/protocol";

/** A subset of Node's `fs.Stats`. */
export interface FileInfo {
  readonly size: number;
  readonly mode: number;
  isFile(): boolean;
  isDirectory(): boolean;
  isSymbolicLink(): boolean;
}

/** A subset of `node:path`. */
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
  /** Returns an entry's metadata without following symlinks. */
  stat(path: string): Promise<FileInfo>;
  /** Reads a small file, or the first `size` bytes of any. Returns undefined if there is none. */
  read(path: string, size?: number): Promise<Uint8Array | undefined>;
  /** Prepares a file for upload under the path `as`. `isInCommand` is true if the task's command names it. */
  open(path: string, as: string, info: FileInfo, isInCommand: boolean): Promise<SourceFile>;
  /** Returns a symlink's target as written, and its real path unless it is broken. Browsers do not expose symlinks. */
  readLink?(path: string): Promise<{ readonly target: string; readonly realPath: string | undefined }>;
  /** An optional fast check, which avoids listing folders that hold the results of earlier runs. */
  exists?(path: string): boolean;
}

/** Returns true if a path is the folder itself or is inside it. */
export const folderContains = ({ path: { sep } }: ProjectFileSystem, folder: string, path: string): boolean =>
  path === folder || path.startsWith(folder.endsWith(sep) ? folder : folder + sep);

/** Returns the path from a folder to an entry below it, with forward slashes. */
export const relativePosixPath = ({ path }: ProjectFileSystem, folder: string, entry: string): string =>
  path.relative(folder, entry).split(path.sep).join("/");
