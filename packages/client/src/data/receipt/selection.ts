/**
 * Lines up a folder or an archive with a receipt, for both the command and the app.
 *
 * The files are untrusted, so their layout decides only which signed name each one is compared with. It never hides one: every
 * file but the receipt is either compared or listed as unchecked.
 */

import { baseNameOf, folderOf, parentsOf } from "@dekuper/project/files";
import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { printable } from "../layout.ts";
import { RECEIPT_PATH } from "../sink.ts";
import { type FileSelection, type LocalEntry, type LocalFile, WHOLE_OUTPUT } from "./compare.ts";
import { decodeReceipt } from "./in-toto.ts";
import { type Receipt, signedEntries } from "./receipt.ts";
import { zipEntries } from "./zip.ts";

/** What the client writes beside `output/`, which no provider signs. docs/reference/receipts.md lists it. */
const SIDE_FILE = /^(receipt\.json|\.gitignore|log|logs\/worker-\d+\.log|earlier-logs\/\d+\/worker-\d+)$/;
const SIDE_FOLDER = /^(checkpoint|private|record|snapshot|earlier-\d+|\.dekuper)\//;
/** What Finder and Explorer leave in folders that they show or copy. `._NAME` holds the attributes of NAME. */
const DESKTOP_FILE = /(^|\/)(\.DS_Store|\._[^/]*|Thumbs\.db|desktop\.ini)$/i;
/** The folder in which a ZIP archive from macOS keeps those attributes. */
const MACOS_FOLDER = "__MACOSX/";
const MAX_RECEIPT_BYTES = 2 ** 31 - 1;

const hasContent = (entry: LocalEntry): entry is LocalFile => "read" in entry;

export const isDesktopFile = (path: string): boolean => DESKTOP_FILE.test(path);

export const isSideEntry = (entry: LocalEntry): boolean =>
  SIDE_FOLDER.test(entry.path) || (hasContent(entry) && SIDE_FILE.test(entry.path));

/** Selects a whole result, or a copy of one of its folders. The paths of `entries` are relative to the folder `name`. */
export function selectFolder(receipt: Receipt, name: string, entries: readonly LocalEntry[]): FileSelection {
  const scope = scopeOfCopy(receipt, name, new Set(entries.map(({ path }) => path)));
  if (scope !== undefined)
    return { ...selectScope(scope, entries), isScopeGuessed: baseNameOf(scope) !== name };
  return {
    scope: WHOLE_OUTPUT,
    entries: entries.filter((entry) => !isSideEntry(entry)),
    unchecked: entries
      .filter(isSideEntry)
      .map(({ path }) => path)
      .sort(),
  };
}

/** Selects the entries of a folder that must be the result's folder `scope`. */
export const selectScope = (scope: string, entries: readonly LocalEntry[]): FileSelection => ({
  scope,
  entries: entries.map((entry) => ({ ...entry, path: `${scope}/${entry.path}` })),
});

/** Returns the signed folder that has most of `paths`, preferably one of this name, or undefined if a whole result fits as well. */
function scopeOfCopy(receipt: Receipt, folderName: string, paths: ReadonlySet<string>): string | undefined {
  const matches = new Map<string, number>();
  let inPlace = 0;
  for (const { name } of signedEntries(receipt)) {
    if (paths.has(name)) inPlace++;
    for (const folder of parentsOf(name))
      if (paths.has(name.slice(folder.length + 1))) matches.set(folder, (matches.get(folder) ?? 0) + 1);
  }
  const isNamesake = (folder: string): number => Number(baseNameOf(folder) === folderName);
  return [...matches]
    .filter(([, count]) => count > inPlace)
    .sort(
      ([one, left], [other, right]) =>
        right - left || isNamesake(other) - isNamesake(one) || one.length - other.length,
    )[0]?.[0];
}

/** Tells whether to look inside a file. A ZIP archive that the task wrote is compared whole, like any other signed file. */
export function isResultArchive({ path, size }: LocalFile, receipt: Receipt | undefined): boolean {
  if (!/\.zip$/i.test(path)) return false;
  const signed = receipt === undefined ? [] : [...signedEntries(receipt)];
  return !signed.some((entry) => baseNameOf(entry.name) === path || entry.size === size);
}

/** Selects the files in a ZIP archive, with its own receipt unless one is `given`. Throws `RECEIPT_MISSING` or `PATH_INVALID`. */
export async function selectArchive(
  archive: LocalFile,
  given?: Receipt,
): Promise<{ readonly receipt: Receipt; readonly selection: FileSelection }> {
  const { name, entries, beside } = unwrap(await zipEntries(archive));
  const own = given === undefined ? entries.find(({ path }) => path === RECEIPT_PATH) : undefined;
  const receipt =
    own && hasContent(own) && own.size <= MAX_RECEIPT_BYTES
      ? decodeReceipt(await own.read(0, own.size))
      : given;
  const nested = entries.find(
    ({ path }) => baseNameOf(path) === RECEIPT_PATH && !path.startsWith(`${WHOLE_OUTPUT}/`),
  )?.path;
  if (receipt === undefined && nested !== undefined && own === undefined)
    throw new DekuperError(
      "PATH_INVALID",
      printable(`${archive.path} has other files or folders around the result.`),
      { hint: printable(`Unpack it, and verify the folder ${folderOf(nested)}.`) },
    );
  if (receipt === undefined)
    throw new DekuperError(
      "RECEIPT_MISSING",
      `${printable(archive.path)} has no ${RECEIPT_PATH} of Dekuper.`,
      {
        hint: msg`Logs, checkpoints and unfinished runs have none.${onCommandLine(" If it came separately, name it with `--receipt FILE`.")}`,
      },
    );
  const selection = selectFolder(
    receipt,
    name,
    entries.filter((entry) => entry !== own),
  );
  return { receipt, selection: { ...selection, unchecked: [...(selection.unchecked ?? []), ...beside] } };
}

/**
 * Removes the folder around all entries, which `zip -r result.zip result` adds. `beside` names what a desktop has put outside
 * of the result.
 */
function unwrap(all: readonly LocalEntry[]): { name: string; entries: LocalEntry[]; beside: string[] } {
  const isAttributes = ({ path }: LocalEntry): boolean =>
    path.startsWith(MACOS_FOLDER) && isDesktopFile(path);
  const own = all.filter(({ path }) => !isDesktopFile(path));
  const [first = ""] = parentsOf(own[0]?.path ?? "");
  const name = own.every(({ path }) => path.startsWith(`${first}/`)) ? first : "";
  const prefix = name && `${name}/`;
  const isInside = (entry: LocalEntry): boolean => entry.path.startsWith(prefix) && !isAttributes(entry);
  return {
    name,
    entries: all.filter(isInside).map((entry) => ({ ...entry, path: entry.path.slice(prefix.length) })),
    beside: all.filter((entry) => !isInside(entry)).map(({ path }) => path),
  };
}
