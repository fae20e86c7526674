/**
 * Keeps a run's code, so that it can be repeated after the project has changed.
 *
 * An archive is a ZIP file. It has `inputs.jsonl`, which lists every uploaded file, `files/` with those that `kept-files.ts`
 * chooses, and `changes.diff`. Its name is a digest of all that, so runs with the same files share one. A file that holds a
 * secret is only listed.
 *
 * The state folder has the whole archive, for its owner's repeats. A result folder gets one that holds only the files which
 * `shareable.ts` allows. An archive may come from a colleague, so its reader trusts nothing in it.
 */

import { hash } from "node:crypto";
import { existsSync } from "node:fs";
import { stat } from "node:fs/promises";
import { basename, join } from "node:path";
import { holdsKey, isKeyPath, mayHoldKey } from "@dekuper/project/secrets";
import { DekuperError, type FolderMetadata, type SourceFile, type SourceFolder } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import { type ListedFile, listedFileSchema, listingHeadSchema } from "@dekuper/protocol/node";
import type { LocalFile } from "../../data/receipt/compare.ts";
import { zipEntries } from "../../data/receipt/zip.ts";
import { secretHiderOf } from "../../run/provenance/written-task.ts";
import { replaceValues, secretsIn } from "../../task/env/inline-secrets.ts";
import { secretValuesOf } from "../../task/preview.ts";
import type { PreparedTask } from "../../task/task.ts";
import { fileInCheckout, readDiff } from "../inputs/git-state.ts";
import { replaceFile } from "../record-file.ts";
import { realFolder } from "../repository.ts";
import { sourceFileFromDisk } from "../source-file.ts";
import { chooseKeptFiles, MAX_KEPT_BYTES } from "./kept-files.ts";
import { findShareable } from "./shareable.ts";

const LISTING_PATH = "inputs.jsonl";
export const DIFF_PATH = "changes.diff";
const FILES_PREFIX = "files/";
const MAX_LISTING_BYTES = 2 ** 30;
const MAX_DIFF_BYTES = MAX_KEPT_BYTES;

export interface Archive extends Omit<SourceFolder, "files"> {
  readonly files: readonly ListedFile[];
  /** Returns the content of a file that has a `sha256`. */
  read(file: ListedFile): Promise<Uint8Array>;
}

/** A file that a repeat has restored no longer lies in its project, so it carries the verdict of its archive. */
export type ArchivedFile = SourceFile & Pick<ListedFile, "isShareable">;

export const archivePath = (state: string, name: string): string => join(state, "sources", `${name}.zip`);

/** Stores the archive of a task's uploads in a market's state folder, unless it is there. Returns its name. */
export async function keepArchive(state: string, task: PreparedTask): Promise<string | undefined> {
  if (task.inputs === undefined) return undefined;
  const { git, gitRoot = "", projectRoot } = task.written ?? {};
  const { links = [], folders = [], metadata } = task.inputs.folder;
  const { files } = task.inputs;
  const changed = new Map(git?.changes.map(({ path }) => [fileInCheckout(gitRoot, path), path]));
  const secrets = secretValuesOf(task);
  const kept = new Map<SourceFile, Buffer>();
  for (const file of chooseKeptFiles(files, ({ onDisk = "" }) => changed.has(onDisk))) {
    const read = await file.read(0, file.size);
    const bytes = Buffer.from(read.buffer, read.byteOffset, read.length);
    if (!holdsSecret(file, bytes, secrets)) kept.set(file, bytes);
  }
  // `tune` stages its rows in the state folder, which may lie inside the project.
  const realState = realFolder(state);
  const paths = [...kept.keys()].flatMap(({ onDisk }) =>
    onDisk && !isWithin(onDisk, realState) ? onDisk : [],
  );
  const shareable = projectRoot === undefined ? undefined : await findShareable(projectRoot, paths);
  const isShareable = (file: ArchivedFile): boolean =>
    file.isShareable ?? shareable?.has(file.onDisk ?? "") ?? false;
  const lines = files.map((file): ListedFile => {
    const [{ path, size, mode, mtime, rank, onDisk }, bytes] = [file, kept.get(file)];
    return {
      ...{ path, size, mode, mtime, rank },
      ...(bytes ? { sha256: hash("sha256", bytes) } : { source: onDisk }),
      ...(bytes && isShareable(file) && { isShareable: true }),
    };
  });
  const listing = listingOf({ links, folders, metadata }, lines);
  const name = hash("sha256", `${hash("sha256", listing)} ${git?.commit}`).slice(0, 32);
  if (existsSync(archivePath(state, name))) return name;

  const edited = [...kept.keys()].filter(isShareable).flatMap(({ onDisk = "" }) => changed.get(onDisk) ?? []);
  const diff = git ? await readDiff(gitRoot, git.commit, edited) : "";
  // The committed version of a file may hold a key that the user has since removed.
  const shown = secretHiderOf(task)(replaceValues(diff, secretsIn(diff), () => "<secret>"));
  const isShown = shown !== "" && shown.length <= MAX_DIFF_BYTES / 4;
  replaceFile(archivePath(state, name), await zipOf(listing, isShown ? Buffer.from(shown) : undefined, kept));
  return name;
}

/** Returns the archive for a result folder, and the uncommitted changes of the files that it holds. */
export async function shareableArchiveOf(
  path: string,
): Promise<{ readonly bytes: Uint8Array; readonly diff: Uint8Array | undefined }> {
  const archive = await openArchive(path);
  const held = new Map<ListedFile, Uint8Array>();
  for (const file of archive.files) if (file.isShareable) held.set(file, await archive.read(file));
  const lines = archive.files.map(({ source: _, sha256, ...file }) => ({
    ...file,
    ...(file.isShareable && { sha256 }),
  }));
  // An archive of release 0.7.0 marks no file, and its diff may show any.
  const entry = held.size > 0 ? (await entriesOf(path)).get(DIFF_PATH) : undefined;
  const diff = await entry?.read(0, Math.min(entry.size, MAX_DIFF_BYTES));
  return { bytes: await zipOf(listingOf(archive, lines), diff, held), diff };
}

const listingOf = (
  { links, folders, metadata }: Omit<SourceFolder, "files">,
  files: readonly ListedFile[],
): Buffer =>
  Buffer.concat(
    [{ version: 1, links, folders, metadata }, ...files].map((line) =>
      Buffer.from(`${JSON.stringify(line)}\n`),
    ),
  );

async function zipOf(
  listing: Uint8Array,
  diff: Uint8Array | undefined,
  files: ReadonlyMap<Pick<SourceFile, "path" | "mode" | "mtime">, Uint8Array>,
): Promise<Uint8Array> {
  const { Uint8ArrayReader, Uint8ArrayWriter, ZipWriter } = await import(
    "@zip.js/zip.js/lib/zip-core-native.js"
  );
  const zip = new ZipWriter(new Uint8ArrayWriter(), { useWebWorkers: false });
  await zip.add(LISTING_PATH, new Uint8ArrayReader(listing));
  if (diff !== undefined) await zip.add(DIFF_PATH, new Uint8ArrayReader(diff));
  for (const [{ path, mode, mtime }, bytes] of files)
    await zip.add(FILES_PREFIX + path, new Uint8ArrayReader(bytes), {
      executable: (mode & 0o100) !== 0,
      lastModDate: new Date(mtime),
    });
  return zip.close();
}

function holdsSecret({ path, size }: SourceFile, bytes: Buffer, secrets: readonly string[]): boolean {
  const name = basename(path);
  return (
    isKeyPath(path, false) ||
    (mayHoldKey(name, size) && holdsKey(name, bytes.toString())) ||
    secrets.some((secret) => bytes.includes(secret))
  );
}

async function entriesOf(path: string): Promise<Map<string, LocalFile>> {
  const entries = await zipEntries(sourceFileFromDisk(path, basename(path), await stat(path)));
  return new Map(entries.flatMap((one) => ("read" in one ? [[one.path, one]] : [])));
}

/** Throws `PATH_INVALID` for an archive that is damaged, or larger than any that Dekuper writes. */
export async function openArchive(path: string): Promise<Archive> {
  const damaged = (why: string, cause?: unknown): DekuperError =>
    new DekuperError("PATH_INVALID", `The run's archive ${path} cannot be used: ${why}.`, {
      details: { path },
      cause,
    });
  const entries = await entriesOf(path);
  const listing = entries.get(LISTING_PATH);
  if (listing === undefined || listing.size > MAX_LISTING_BYTES) throw damaged("it has no list of its files");
  const bytes = Buffer.from(await listing.read(0, listing.size));
  let head: ReturnType<typeof listingHeadSchema.parse> | undefined;
  const files: ListedFile[] = [];
  try {
    for (let from = 0, to = bytes.indexOf(10); to >= 0; from = to + 1, to = bytes.indexOf(10, from)) {
      const line = JSON.parse(bytes.toString("utf8", from, to));
      if (head === undefined) head = listingHeadSchema.parse(line);
      else files.push(listedFileSchema.parse(line));
    }
  } catch (cause) {
    throw damaged("its list of files is damaged, or from a newer release", cause);
  }
  if (files.reduce((sum, { size, sha256 }) => sum + (sha256 === undefined ? 0 : size), 0) > MAX_KEPT_BYTES)
    throw damaged("its files are too large");
  return {
    files,
    links: head?.links ?? [],
    folders: head?.folders ?? [],
    metadata: head?.metadata as FolderMetadata | undefined,
    async read({ path: own, size, sha256 }) {
      const content = await entries.get(FILES_PREFIX + own)?.read(0, size);
      if (content === undefined || hash("sha256", content) !== sha256)
        throw damaged(`${JSON.stringify(own)} is not the file that it lists`);
      return content;
    },
  };
}
