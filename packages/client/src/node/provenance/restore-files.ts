/**
 * Gathers the files that a run uploaded: from its archive, from where they lay, or from its commit.
 *
 * A colleague's list of files could name any file of this machine. So such a run gets only files from a folder that the user
 * has named, and only if their digests show that the colleague knows their contents.
 */

import { mkdir, realpath, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { FolderTree, type SourceFile, type TaskWarning } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import { type ListedFile, threadSealer } from "@dekuper/protocol/node";
import { zeroHash } from "viem";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import { truncateDigest } from "../../lease/upload/changed-inputs.ts";
import { escapeControls } from "../../model/access.ts";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import type { RepeatableRun } from "../../model/provenance.ts";
import { findTokenFiles } from "../../task/inputs/token-files.ts";
import { readCommittedFile } from "../inputs/git-state.ts";
import { localPathIn } from "../place-in.ts";
import { sourceFileFromDisk } from "../source-file.ts";
import type { Archive, ArchivedFile } from "./archive.ts";
import { notRestored, type Restoration } from "./restoration.ts";

/** Each file from a commit takes a call to git, and is held in memory. */
const MAX_COMMITTED = { files: 500, bytes: 64 * 2 ** 20 } as const;

export interface FileSources {
  readonly run: RepeatableRun;
  readonly archive: Archive;
  /** A folder for the files that are unpacked. */
  readonly staging: string;
  /** A copy of the project, for the files that the archive only lists. */
  readonly folder?: string | undefined;
  /** Set if this machine has launched the run. */
  readonly own?: { readonly gitRoot?: string | undefined } | undefined;
  readonly key: SpendingKey;
  readonly signal?: AbortSignal | undefined;
}

export async function restoreFiles(sources: FileSources): Promise<Pick<Restoration, "inputs" | "warnings">> {
  const { run, archive, staging, own, key, signal } = sources;
  const { links = [], folders = [], metadata } = archive;
  await mkdir(staging, { recursive: true, mode: 0o700 });
  let staged = 0;
  // Files are stored under numbers, so that no name in a list decides where one is written.
  const stage = async (listed: ListedFile, bytes: Uint8Array): Promise<ArchivedFile | undefined> => {
    const path = join(staging, `${staged++}`);
    await writeFile(path, bytes, { mode: 0o600 });
    const file = await fileAt(path, listed);
    return file && { ...file, isTemporary: true, isShareable: listed.isShareable };
  };
  const found = new Map<ListedFile, SourceFile | undefined>();
  for (const listed of archive.files) {
    signal?.throwIfAborted();
    const isKept = listed.sha256 !== undefined;
    found.set(
      listed,
      await (isKept ? stage(listed, await archive.read(listed)) : findOutside(listed, sources)),
    );
  }

  const present = (): SourceFile[] => [...found.values()].filter((file) => file !== undefined);
  const taskKey = taskKeyOf(key, zeroHash);
  const treeOf = (files: readonly SourceFile[]): FolderTree =>
    new FolderTree(taskKey, { files, links, folders }, threadSealer(taskKey), {
      isSteady: run.task?.isSteady,
    });
  let tree = treeOf(present());
  const isExact = async (): Promise<boolean> =>
    tree.files.length === found.size && (await tree.sealed(signal)).content === run.uploads?.digest;

  const outside = archive.files.filter(({ sha256 }) => sha256 === undefined);
  const [changed, warnings]: [ListedFile[], TaskWarning[]] = [[], []];
  if (outside.length > 0 && !(await isExact())) {
    const digests = new Map(Object.entries(run.task?.digests ?? {}));
    const isSame = async (listed: ListedFile, file: SourceFile | undefined): Promise<boolean> => {
      if (file?.size !== listed.size) return false;
      const digest = digests.get(listed.path);
      if (digest !== undefined) return digest === truncateDigest(await tree.digestOf(file));
      return own !== undefined && Math.floor((await stat(file.onDisk ?? "")).mtimeMs) === listed.mtime;
    };
    for (const listed of outside) if (!(await isSame(listed, found.get(listed)))) changed.push(listed);
    const committed: ListedFile[] = [];
    for (const listed of changed.slice(0, MAX_COMMITTED.files)) {
      const bytes = await readFromCommit(listed, sources);
      if (bytes === undefined) continue;
      found.set(listed, await stage(listed, bytes));
      committed.push(listed);
    }
    if (committed.length > 0) tree = treeOf(present());
    if (committed.length === 0 || !(await isExact())) {
      const left = changed.filter((listed) => !committed.includes(listed));
      if (own === undefined) for (const listed of left) found.set(listed, undefined);
      warnings.push(...describeLosses(left, found, sources, outside.length));
    }
  }
  const unkept = outside.flatMap((listed) => found.get(listed) ?? []);
  const entries = unkept.map((file) => ({
    kind: "file" as const,
    path: file.path,
    source: file.onDisk ?? "",
    file,
  }));
  const tokens = [...(await findTokenFiles(entries)).values()].flat();
  return { inputs: { files: present(), links, folders, metadata, tokens }, warnings };
}

async function fileAt(
  absolute: string,
  { path, mode, mtime, rank }: ListedFile,
): Promise<SourceFile | undefined> {
  const facts = await stat(absolute).catch(() => undefined);
  if (!facts?.isFile()) return undefined;
  return { ...sourceFileFromDisk(absolute, path, facts), mode, mtime, ...(rank !== undefined && { rank }) };
}

async function findOutside(
  listed: ListedFile,
  { folder, own }: FileSources,
): Promise<SourceFile | undefined> {
  const given = folder && (await fileAt(localPathIn(folder, listed.path), listed));
  if (given || own === undefined || listed.source === undefined) return given || undefined;
  // A symlink that has taken the file's place could lead to one that the user never meant to upload.
  const isInPlace = (await realpath(listed.source).catch(() => undefined)) === listed.source;
  return isInPlace ? fileAt(listed.source, listed) : undefined;
}

async function readFromCommit(
  { source, size }: ListedFile,
  { run: { git }, own }: FileSources,
): Promise<Buffer | undefined> {
  const root = own?.gitRoot;
  if (!git || !root || !source || !isWithin(source, root) || size > MAX_COMMITTED.bytes) return undefined;
  const isUncommitted = git.changes.some(({ path }) => localPathIn(root, path) === source);
  const bytes = isUncommitted ? undefined : await readCommittedFile(root, git.commit, source);
  return bytes?.length === size ? bytes : undefined;
}

function describeLosses(
  lost: readonly ListedFile[],
  found: ReadonlyMap<ListedFile, SourceFile | undefined>,
  { run, own }: FileSources,
  outside: number,
): TaskWarning[] {
  const { missing, changed } = Object.groupBy(lost, (listed) => (found.get(listed) ? "changed" : "missing"));
  const named = (files: readonly ListedFile[]): string =>
    formatPathList(files.map(({ path }) => escapeControls(path)));
  const advice = "--files FOLDER names a copy of the project that has the same.";
  const messages = [
    missing &&
      `The run's record does not hold ${named(missing)}, so the repeat would start without. ${advice}`,
    changed &&
      `The run's record does not hold ${named(changed)}, and the repeat would get today's version. ${advice}`,
    lost.length === 0 &&
      own !== undefined &&
      run.uploads?.digest !== undefined &&
      `Some of the ${outside} files that the run's record does not hold have changed.`,
  ];
  return messages.flatMap((message) => (message ? notRestored(message) : []));
}
