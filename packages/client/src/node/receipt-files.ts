/** Finds the receipt for a file or folder on this machine, and lists what must be compared with it. */

import { lstat, readdir, readFile, readlink, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, relative, resolve, sep } from "node:path";
import { baseNameOf, folderOf, joinPaths } from "@dekuper/project/files";
import { DekuperError, inParallel } from "@dekuper/protocol";
import {
  compareFiles,
  type FileSelection,
  type LocalEntry,
  signedRealPath,
  WHOLE_OUTPUT,
} from "../data/receipt/compare.ts";
import { decodeReceipt } from "../data/receipt/in-toto.ts";
import { type Receipt, signedEntries } from "../data/receipt/receipt.ts";
import {
  isResultArchive,
  isSideEntry,
  selectArchive,
  selectFolder,
  selectScope,
} from "../data/receipt/selection.ts";
import { missingReceiptError } from "../data/receipt/verdict.ts";
import { RECEIPT_PATH } from "../data/sink.ts";
import { localPathIn } from "./place-in.ts";
import { sourceFileFromDisk } from "./source-file.ts";

const PARALLEL_STATS = 16;

export interface FilesWithReceipt {
  readonly receiptPath: string;
  readonly receipt: Receipt;
  readonly selection: FileSelection;
}
type FoundReceipt = Omit<FilesWithReceipt, "selection">;

/**
 * `target` is a result folder, anything in its output, a copy of either with the receipt in it or beside it, or a ZIP archive of one.
 * Throws `RECEIPT_MISSING`, `RECEIPT_INVALID`, `PATH_INVALID`, or the file system's error.
 */
export async function openWithReceipt(target: string, givenReceipt?: string): Promise<FilesWithReceipt> {
  const facts = await stat(target);
  const path = facts.isDirectory() ? await realpath(target) : await inRealFolder(target);
  // The path as it was typed comes first, because the symlinks on the disk are as untrusted as the files.
  const spellings = [...new Set([resolve(target), path])];
  const given = givenReceipt === undefined ? undefined : await requireReceipt(givenReceipt);
  const found = given ?? (await findReceipt(spellings)) ?? (await receiptIn(dirname(path)));
  const place = found && (await placeInResult(spellings, dirname(found.receiptPath)));
  const file = facts.isFile() ? sourceFileFromDisk(path, basename(path), facts) : undefined;
  if (file !== undefined && place === undefined && isResultArchive(file, found?.receipt))
    return {
      receiptPath: given?.receiptPath ?? join(path, RECEIPT_PATH),
      ...(await selectArchive(file, given?.receipt)),
    };
  if (found === undefined) {
    const result = (await isFolder(join(path, WHOLE_OUTPUT))) ? path : outputHolders(path)[0];
    throw missingReceiptError(result === undefined ? undefined : await readdir(result));
  }
  const { receipt, receiptPath } = found;
  if (path === receiptPath)
    return (await isFolder(join(dirname(path), WHOLE_OUTPUT)))
      ? openWithReceipt(dirname(path), path)
      : { ...found, selection: { entries: [] } };
  if (!facts.isDirectory()) {
    const scope = place && joinPaths(signedRealPath(receipt, folderOf(place)), baseNameOf(place));
    return { ...found, selection: { scope, entries: [{ ...file, path: scope ?? basename(path) }] } };
  }
  const entries = await listFolder(path, found);
  const selection =
    place === undefined
      ? selectFolder(receipt, basename(resolve(target)), entries)
      : selectScope(signedRealPath(receipt, place), entries);
  return { ...found, selection };
}

/** Returns a path's name within the result folder `home`, if it lies in that folder's output. */
async function placeInResult(spellings: readonly string[], home: string): Promise<string | undefined> {
  for (const path of spellings)
    for (const holder of outputHolders(path))
      if ((await realpath(holder)) === home) return withSlashes(relative(holder, path));
  return undefined;
}

/** Returns the folders whose `output` is or contains a path, nearest first. */
function outputHolders(path: string): string[] {
  const parent = dirname(path);
  return parent === path
    ? []
    : [...(basename(path) === WHOLE_OUTPUT ? [parent] : []), ...outputHolders(parent)];
}

/** Finds the receipt of the result that a path is, or lies in. One inside another result counts only if that result has signed it. */
async function findReceipt(spellings: readonly string[]): Promise<FoundReceipt | undefined> {
  for (const path of spellings) {
    let found: FoundReceipt | undefined;
    for (const folder of [...outputHolders(path).reverse(), path])
      if (found === undefined || (await hasSignedReceipt(folder, found)))
        found = (await receiptIn(folder)) ?? found;
    if (found !== undefined) return found;
  }
  return undefined;
}

async function hasSignedReceipt(folder: string, outer: FoundReceipt): Promise<boolean> {
  const path = join(folder, RECEIPT_PATH);
  const scope = await placeInResult([path], dirname(outer.receiptPath));
  if (scope === undefined || folderOf(scope) === WHOLE_OUTPUT || !(await isFile(path))) return false;
  const { verified } = await compareFiles(outer.receipt, { scope, entries: [await entryAt(path, scope)] });
  return verified.length > 0;
}

async function receiptIn(folder: string): Promise<FoundReceipt | undefined> {
  const path = join(folder, RECEIPT_PATH);
  const receipt = (await isFile(path)) ? decodeReceipt(await readFile(path)) : undefined;
  return receipt && { receiptPath: await inRealFolder(path), receipt };
}

async function requireReceipt(path: string): Promise<FoundReceipt> {
  const receiptPath = await inRealFolder((await isFolder(path)) ? join(path, RECEIPT_PATH) : path);
  const receipt = decodeReceipt(await readFile(receiptPath));
  if (receipt !== undefined) return { receiptPath, receipt };
  throw new DekuperError("RECEIPT_INVALID", `${path} is not a receipt of Dekuper.`);
}

/** Lists everything in a folder but the receipt, by relative paths. */
async function listFolder(folder: string, { receipt, receiptPath }: FoundReceipt): Promise<LocalEntry[]> {
  const names = new Set([...signedEntries(receipt)].flatMap(({ name }) => name.split("/").slice(1)));
  // Windows stores some names escaped.
  const unescaped = new Map([...names].map((name) => [localPathIn("", name), name]));
  // The user may have moved `output` to another disk, and left a symlink. No other symlink to a folder is followed.
  const followsOutput = !names.has(WHOLE_OUTPUT) && (await isFolder(join(folder, WHOLE_OUTPUT)));
  const files = new Map<string, string>();
  const entries: LocalEntry[] = [];
  const walk = async (parent: string, prefix: string): Promise<void> => {
    const children = await readdir(parent, { withFileTypes: true }).catch((error: NodeJS.ErrnoException) => {
      // Only its owner can list `private/`.
      if (error.code !== "EACCES" || !isSideEntry({ path: prefix })) throw error;
      entries.push({ path: prefix });
      return [];
    });
    for (const child of children) {
      const [absolute, path] = [join(parent, child.name), prefix + (unescaped.get(child.name) ?? child.name)];
      if (child.isDirectory() || (followsOutput && path === WHOLE_OUTPUT)) await walk(absolute, `${path}/`);
      else if (absolute !== receiptPath) files.set(absolute, path);
    }
  };
  await walk(folder, "");
  await inParallel(files, PARALLEL_STATS, async ([absolute, path]) => {
    entries.push(await entryAt(absolute, path));
  });
  return entries;
}

/** A symlink to a file also has that file's content, because caches such as Hugging Face's store all files as symlinks. */
async function entryAt(absolute: string, path: string): Promise<LocalEntry> {
  const own = await lstat(absolute);
  const target = own.isSymbolicLink() ? withSlashes(await readlink(absolute)) : undefined;
  const facts = target === undefined ? own : await stat(absolute).catch(() => own);
  return { ...(facts.isFile() && sourceFileFromDisk(absolute, path, facts)), path, target };
}

const inRealFolder = async (file: string): Promise<string> =>
  join(await realpath(dirname(file)), basename(file));

const withSlashes = (path: string): string => path.replaceAll(sep, "/");

const isFolder = async (path: string): Promise<boolean> =>
  (await stat(path).catch(() => undefined))?.isDirectory() === true;

const isFile = async (path: string): Promise<boolean> =>
  (await stat(path).catch(() => undefined))?.isFile() === true;
