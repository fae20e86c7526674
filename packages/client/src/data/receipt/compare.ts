/** Compares files on a disk or in a browser with the entries of a receipt. */

import { baseNameOf, parentsOf } from "@dekuper/project/files";
import { contentDigest, inParallel, type SourceFile } from "@dekuper/protocol";
import { OUTPUT_PREFIX } from "../sink.ts";
import { type Receipt, revealOnly, type SignedEntry, signedEntries } from "./receipt.ts";

const PARALLEL_READS = 4;
/** As many symlinks as Linux follows in one path. */
const MAX_SYMLINK_HOPS = 40;

export type LocalFile = Pick<SourceFile, "path" | "size" | "read">;
/** A file, a symlink, or something without content, such as a pipe. */
export type LocalEntry = (LocalFile | { readonly path: string }) & { readonly target?: string | undefined };

/** The files to verify. */
export interface FileSelection {
  /**
   * The file or folder of the result that `entries` must be, such as `output`. Their paths are then those in a result. Without it,
   * they are loose files, which are recognised by their content.
   */
  readonly scope?: string | undefined;
  readonly entries: readonly LocalEntry[];
  /** True if only the folder's contents suggest `scope`, and not the path that the user gave. */
  readonly isScopeGuessed?: boolean | undefined;
  /** The paths of a result's logs, and of the files in its side folders. */
  readonly unchecked?: readonly string[] | undefined;
}

export interface FileComparison {
  /** `signedAs` is the name in the receipt, which differs for a loose file, and for a copy in place of a symlink. */
  readonly verified: {
    readonly path: string;
    readonly size: number;
    readonly signedAs: string;
    readonly rank: number;
  }[];
  readonly changed: { readonly path: string; readonly cause: string }[];
  readonly missing: string[];
  /** Files that the receipt does not list. */
  readonly unsigned: string[];
  /** Buckets and browsers drop symlinks, so these do not count as missing. */
  readonly absentSymlinks: string[];
}

export interface CompareOptions {
  /** Called with the bytes read so far and the total. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

type SignedByName = ReadonlyMap<string, SignedEntry>;

export const WHOLE_OUTPUT = OUTPUT_PREFIX.slice(0, -1);

export async function compareFiles(
  receipt: Receipt,
  { scope, entries }: FileSelection,
  options: CompareOptions = {},
): Promise<FileComparison> {
  const all = [...signedEntries(receipt)];
  const signed = new Map(all.map((entry) => [entry.name, entry]));
  const digestOf = meteredDigest(entries, options);
  const found: FileComparison = { verified: [], changed: [], missing: [], unsigned: [], absentSymlinks: [] };
  await inParallel(entries, PARALLEL_READS, async (local) => {
    const { path } = local;
    const digest = lazily(() => digestOf(local as LocalFile));
    const expected = scope === undefined ? await recognise(local, all, digest) : locate(local, signed, scope);
    if (expected === undefined) return void found.unsigned.push(path);
    const cause = await differenceOf(local, expected, digest);
    if (cause !== undefined) found.changed.push({ path, cause });
    else
      found.verified.push({
        path,
        size: expected.target === undefined ? expected.size : 0,
        signedAs: expected.name,
        rank: expected.rank,
      });
  });
  const present = new Set(entries.map(({ path }) => path));
  const folders = new Set(entries.flatMap(({ path }) => parentsOf(path)));
  for (const { name, target } of all) {
    if (scope === undefined || !`${name}/`.startsWith(`${scope}/`) || present.has(name)) continue;
    if (target === undefined) found.missing.push(name);
    else if (!folders.has(name)) found.absentSymlinks.push(name);
    else for (const path of filesBehind(name, signed)) if (!present.has(path)) found.missing.push(path);
  }
  for (const list of [found.verified, found.changed])
    list.sort((one, other) => (one.path < other.path ? -1 : 1));
  found.unsigned.sort();
  return found;
}

const signedByName = (receipt: Receipt): SignedByName =>
  new Map(Array.from(signedEntries(receipt), (entry) => [entry.name, entry]));

/** Returns where a path of the result leads through the signed symlinks. */
export const signedRealPath = (receipt: Receipt, path: string): string =>
  followSymlinks(path, signedByName(receipt)).path;

/** Returns a receipt that reveals only the verified entries, and the symlinks that lead to them. */
export function extractReceipt(receipt: Receipt, { verified }: FileComparison): Receipt {
  const signed = signedByName(receipt);
  const names = new Set(
    verified.flatMap(({ path, signedAs }) =>
      path === signedAs ? [path] : [signedAs, ...followSymlinks(path, signed).symlinks],
    ),
  );
  return revealOnly(receipt, (name) => names.has(name));
}

/** Finds the entry for a path of the result. */
function locate(local: LocalEntry, signed: SignedByName, scope: string): SignedEntry | undefined {
  const own = signed.get(local.path);
  const reached = signed.get(followSymlinks(local.path, signed).path);
  if (local.target === undefined) return reached ?? own;
  if (scope === WHOLE_OUTPUT || local.target !== own?.target) return own;
  // A symlink can lead out of a subfolder, where nothing else would compare the file that it opens.
  return reached ?? ("read" in local ? undefined : own);
}

/** Yields the files that a copy in place of a symlink to a folder must have. */
function* filesBehind(symlink: string, signed: SignedByName): Generator<string> {
  const folder = followSymlinks(symlink, signed).path;
  for (const { name, target } of signed.values())
    if (target === undefined && `${name}/`.startsWith(`${folder}/`))
      yield symlink + name.slice(folder.length);
}

/** Finds the entry for a loose file: the best one of its name, or else, as it may have been renamed, one with its content. */
async function recognise(
  local: LocalEntry,
  all: readonly SignedEntry[],
  digest: () => Promise<string>,
): Promise<SignedEntry | undefined> {
  const files = all.filter(({ target }) => target === undefined);
  const namesakes = files.filter(({ name }) => baseNameOf(name) === baseNameOf(local.path));
  for (const entry of namesakes.length > 0 ? namesakes : files)
    if ("size" in local && entry.size === local.size && entry.digest === (await digest())) return entry;
  return namesakes[0];
}

async function differenceOf(
  local: LocalEntry,
  signed: SignedEntry,
  digest: () => Promise<string>,
): Promise<string | undefined> {
  if (signed.target !== undefined)
    return local.target === signed.target ? undefined : `it is not the signed symlink to ${signed.target}`;
  if (!("read" in local)) return "it is not a regular file";
  if (local.size !== signed.size)
    return `it has ${local.size.toLocaleString("en")} bytes instead of ${signed.size.toLocaleString("en")}`;
  return (await digest()) === signed.digest ? undefined : "its content differs";
}

/** Resolves the signed symlinks in a path, because many tools copy a symlink's target in its place. A loop stays unresolved. */
function followSymlinks(path: string, signed: SignedByName): { path: string; symlinks: string[] } {
  const symlinks: string[] = [];
  const resolved: string[] = [];
  const rest = path.split("/");
  while (rest.length > 0) {
    const name = rest.shift() as string;
    const next = [...resolved, name].join("/");
    const target = signed.get(next)?.target;
    if (target !== undefined && symlinks.push(next) > MAX_SYMLINK_HOPS) return { path, symlinks };
    if (target !== undefined) rest.unshift(...target.split("/"));
    else if (name === "..") resolved.pop();
    else if (name !== "." && name !== "") resolved.push(name);
  }
  return { path: resolved.join("/"), symlinks };
}

function meteredDigest(
  entries: readonly LocalEntry[],
  { onProgress, signal }: CompareOptions,
): (file: LocalFile) => Promise<string> {
  const total = entries.reduce((sum, entry) => sum + ("size" in entry ? entry.size : 0), 0);
  let done = 0;
  return (file) =>
    contentDigest({
      size: file.size,
      read: async (offset, length) => {
        signal?.throwIfAborted();
        const bytes = await file.read(offset, length);
        done += length;
        onProgress?.(done, total);
        return bytes;
      },
    });
}

function lazily<Value>(compute: () => Promise<Value>): () => Promise<Value> {
  let value: Promise<Value> | undefined;
  return () => (value ??= compute());
}
