/** Finds the receipt for a file or folder on this machine, and lists what must be compared with it. */

import { lstat, readdir, readFile, readlink, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, relative, sep } from "node:path";
import { DekuperError, inParallel } from "@dekuper/protocol";
import { type FileSelection, type LocalEntry, scopeOfCopy, WHOLE_OUTPUT } from "../data/receipt/compare.ts";
import { decodeReceipt } from "../data/receipt/in-toto.ts";
import { type Receipt, signedEntries } from "../data/receipt/receipt.ts";
import { missingReceiptError } from "../data/receipt/verdict.ts";
import { logPath, RECEIPT_PATH } from "../data/sink.ts";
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
 * `target` is a result folder, anything in its output, or a copy of either with the receipt in it or beside it.
 * Throws `RECEIPT_MISSING`, `RECEIPT_INVALID`, or the file system's error.
 */
export async function openWithReceipt(target: string, givenReceipt?: string): Promise<FilesWithReceipt> {
  const facts = await stat(target);
  const path = facts.isDirectory() ? await realpath(target) : await inRealFolder(target);
  const holders = outputHolders(path);
  const near = facts.isDirectory() ? [path, ...holders, dirname(path)] : [...holders, dirname(path)];
  const found = givenReceipt === undefined ? await findReceipt(near) : await requireReceipt(givenReceipt);
  const hasOutput = await isFolder(join(path, WHOLE_OUTPUT));
  if (found === undefined) {
    const result = hasOutput ? path : holders[0];
    throw missingReceiptError(result === undefined ? undefined : await readdir(result));
  }
  const { receiptPath } = found;
  const home = dirname(receiptPath);
  if (path === receiptPath)
    return (await isFolder(join(home, WHOLE_OUTPUT)))
      ? openWithReceipt(home, path)
      : { ...found, selection: { entries: [] } };
  const scope = holders.includes(home) ? withSlashes(relative(home, path)) : undefined;
  if (!facts.isDirectory()) {
    const name = scope ?? basename(path);
    const entry = facts.isFile() ? sourceFileFromDisk(path, name, facts) : { path: name };
    return { ...found, selection: { scope, entries: [entry] } };
  }
  const isResult = scope === undefined && hasOutput;
  // Archives and buckets drop an empty `output`.
  if (path === home && !hasOutput && (await readdir(path)).includes(logPath(0)))
    return { ...found, selection: { scope: WHOLE_OUTPUT, entries: [] } };
  const folder = isResult ? join(path, WHOLE_OUTPUT) : path;
  return { ...found, selection: await listFolder(folder, isResult ? WHOLE_OUTPUT : scope, found) };
}

/** Returns the folders whose `output` is or contains a path, nearest first. */
function outputHolders(path: string): string[] {
  const parent = dirname(path);
  return parent === path
    ? []
    : [...(basename(path) === WHOLE_OUTPUT ? [parent] : []), ...outputHolders(parent)];
}

async function findReceipt(folders: readonly string[]): Promise<FoundReceipt | undefined> {
  for (const folder of folders) {
    const receiptPath = join(folder, RECEIPT_PATH);
    const exists = (await stat(receiptPath).catch(() => undefined))?.isFile();
    const receipt = exists ? decodeReceipt(await readFile(receiptPath)) : undefined;
    if (receipt !== undefined) return { receiptPath, receipt };
  }
  return undefined;
}

async function requireReceipt(path: string): Promise<FoundReceipt> {
  const receiptPath = await inRealFolder((await isFolder(path)) ? join(path, RECEIPT_PATH) : path);
  const receipt = decodeReceipt(await readFile(receiptPath));
  if (receipt !== undefined) return { receiptPath, receipt };
  throw new DekuperError("RECEIPT_INVALID", `${path} is not a receipt of Dekuper.`);
}

async function listFolder(
  folder: string,
  known: string | undefined,
  { receipt, receiptPath }: FoundReceipt,
): Promise<FileSelection> {
  const paths = (await walk(folder)).filter((path) => path !== receiptPath);
  const below = (path: string): string => withSlashes(relative(folder, path));
  const scope = known ?? scopeOfCopy(receipt, basename(folder), paths.map(below));
  // Windows stores some names escaped.
  const signedNames = new Map<string, string>();
  for (const { name } of signedEntries(receipt))
    if (name.startsWith(`${scope}/`))
      signedNames.set(localPathIn(folder, name.slice(scope.length + 1)), name);
  const entries: LocalEntry[] = [];
  await inParallel(paths, PARALLEL_STATS, async (absolute) => {
    entries.push(await entryAt(absolute, signedNames.get(absolute) ?? `${scope}/${below(absolute)}`));
  });
  return { scope, entries };
}

/** Lists everything but folders, without following symlinks. */
async function walk(folder: string, found: string[] = []): Promise<string[]> {
  for (const entry of await readdir(folder, { withFileTypes: true }))
    if (entry.isDirectory()) await walk(join(folder, entry.name), found);
    else found.push(join(folder, entry.name));
  return found;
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
