/**
 * Writes a run's output into a local folder, and updates it as newer snapshots arrive. Files are downloaded into a staging
 * folder and moved into place by `commit`. A state file lists what was written, so unchanged files are not downloaded
 * again. An update replaces or deletes only what an earlier one wrote. It moves the user's edits into `earlier-N/`, and so
 * it does with the files of a success, when a run that resumes it has the same folder.
 */

import {
  chmod,
  constants,
  copyFile,
  lstat,
  mkdir,
  readdir,
  readlink,
  rename,
  rm,
  rmdir,
  symlink,
  utimes,
} from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { parentsOf } from "@dekuper/project/files";
import { DekuperError, digestOf, isDekuperError, msg, option } from "@dekuper/protocol";
import { type Hex, stringToBytes } from "viem";
import type { EntryOrigin, OutputCopy } from "../data/output-copy.ts";
import {
  type ByteSink,
  logPath,
  METADATA_FOLDER,
  type NewPodStart,
  OUTPUT_PREFIX,
  PRIVATE_PREFIX,
  RECEIPT_PATH,
  type ResultFile,
  type ResultSink,
  SNAPSHOT_PREFIX,
} from "../data/sink.ts";
import { isDiskFullError, requireDiskSpace, type SpaceRequirement, translateDiskError } from "./disk.ts";
import { ENTRY_BYTES, FolderQuota } from "./folder-quota.ts";
import {
  type Entry,
  type FileEntry,
  type FolderState,
  isUnchanged,
  readState,
  writeState,
} from "./folder-state.ts";
import { GIT_IGNORE, hideFromGit, isHiddenFromGit, unhideFromGit, updateGitIgnore } from "./git-ignore.ts";
import { readOutputCopy } from "./output-copy.ts";
import { localPathIn, localSymlinkTarget } from "./place-in.ts";
import { freeEarlierName, mayHoldSuccess, setCheckpointAside, setRecordAside } from "./set-aside.ts";
import { haveSameBytes, openStagedFile } from "./staged-file.ts";

/**
 * Opens a folder for the results of one run. It may be new, or contain earlier results of the same run: then
 * only changes are written. `salt` is that of the run's spec, if known. `replace` deletes anything else in
 * the folder. Throws `PATH_INVALID`.
 */
export async function folderSink(
  target: string,
  options: { readonly salt?: Hex | undefined; readonly replace?: boolean | undefined } = {},
): Promise<FolderSink> {
  const folder = resolve(target);
  const state = await readState(folder).catch((error: unknown) => {
    if (options.replace === true && isDekuperError(error, "STATE_DAMAGED")) return undefined;
    throw error;
  });
  const names = await readdir(folder).catch((error) => (error.code === "ENOENT" ? [] : [target]));
  const own = [METADATA_FOLDER, ...((await isHiddenFromGit(folder)) ? [GIT_IGNORE] : [])];
  const isTaken = state === undefined && names.some((name) => !own.includes(name));
  const sink = new FolderSink(folder, state, options.replace === true);
  if (isTaken) await sink.clear();
  if (options.salt !== undefined) await sink.requireRun(options.salt);
  return sink;
}

/** Permissions added to every folder, so that the user can edit and delete results, and later updates can be written. */
const OWNER_MODE = 0o700;
/** Upper estimate of the bytes that one entry takes in the folder's state file. */
const STATE_ENTRY_BYTES = 512;

/** A sink that writes a result into a folder. */
export class FolderSink implements ResultSink {
  /**
   * The absolute path of the result folder. It contains `output/`, `log` and `receipt.json`, plus `logs/` if there are several workers,
   * and `earlier-1/` for files that a restart, a later run or the user has changed.
   */
  readonly folder: string;
  /** @internal */
  readonly takesReceipt: boolean = true;
  /** @internal */
  readonly spared: string[] = [];
  /** @internal */
  protected readonly incoming: string;
  /** The subfolder for the state file and for incomplete files. */
  private readonly metadata: string;
  private readonly quota: FolderQuota;
  private readonly isReplaced: boolean;
  private state: FolderState | undefined;
  private salt: Hex = "0x";
  private next = new Map<string, Entry>();
  private files: ResultFile[] = [];
  private expected = 0;
  private readonly starts: string[];
  /** The `earlier-N` folder of the current commit, once it needs one. */
  private aside: string | undefined;
  /** True if the next version lacks a lost provider's files. */
  private isPartial = false;

  constructor(
    folder: string,
    state: FolderState | undefined,
    isReplaced: boolean,
    metadata = METADATA_FOLDER,
  ) {
    this.folder = folder;
    this.metadata = metadata;
    this.incoming = join(folder, metadata, "incoming");
    this.quota = new FolderQuota(folder);
    this.state = state;
    this.starts = [...(state?.starts ?? [])];
    this.isReplaced = isReplaced;
  }

  /** Deletes the folder if it was opened with `replace`, and otherwise throws `PATH_INVALID`. */
  async clear(): Promise<void> {
    if (!this.isReplaced)
      throw new DekuperError("PATH_INVALID", `${this.folder} exists already.`, {
        details: { path: this.folder },
        hint: msg`Give another folder with ${option("to")}.`,
      });
    await rm(this.folder, { recursive: true, force: true });
    this.state = undefined;
  }

  async requireRun(salt: Hex): Promise<void> {
    if (this.state !== undefined && this.state.salt !== salt) await this.clear();
  }

  async begin(salt: Hex): Promise<void> {
    await this.requireRun(salt);
    this.salt = salt;
    this.next = new Map();
    this.files = [];
    this.isPartial = false;
    await mkdir(this.incoming, { recursive: true }).catch(this.failed);
    if (this.state === undefined) await hideFromGit(this.folder);
    await updateGitIgnore(this.folder).catch(this.failed);
  }

  expect(bytes: number): void {
    this.expected = bytes;
    requireDiskSpace(this.need(bytes));
  }

  /** @internal */
  async limit(maxBytes: number, missingBytes: number): Promise<void> {
    this.quota.maxBytes = maxBytes;
    await this.quota.require(missingBytes);
  }

  async has(file: ResultFile): Promise<boolean> {
    const isHere =
      (await this.isInPlace(file)) ||
      (await tryLstat(this.placeOf(file))) !== undefined ||
      (await this.cloneOutput(file));
    if (isHere) this.files.push(file);
    return isHere;
  }

  async file(file: ResultFile): Promise<ByteSink> {
    await this.quota.take(ENTRY_BYTES);
    const staged = await openStagedFile(this.placeOf(file), this.failed);
    return {
      ...staged,
      write: async (bytes) => {
        await this.quota.take(bytes.length);
        await staged.write(bytes);
      },
      close: async () => {
        await staged.close();
        this.files.push(file);
      },
    };
  }

  link(path: string, target: string, origin?: EntryOrigin): void {
    this.next.set(path, { kind: "link", target, origin });
  }

  makeFolder(path: string, mode: number, origin?: EntryOrigin): void {
    this.next.set(path, { kind: "folder", mode, origin });
  }

  async commit(): Promise<void> {
    // Make sure that the state file fits. Files that it does not list would later count as edited by the user.
    const bytes = STATE_ENTRY_BYTES * (this.next.size + this.files.length);
    requireDiskSpace(this.need(bytes), 0);
    const added = [...this.next.keys(), ...this.files.map(({ path }) => path)].filter(
      (path) => this.state?.entries[path] === undefined,
    );
    const unstaged = new Set([
      ...added.filter((path) => this.next.has(path)),
      ...added.flatMap((path) => parentsOf(path)),
    ]);
    await this.quota.take(ENTRY_BYTES * unstaged.size);
    await this.show().catch(this.failed);
  }

  private async show(): Promise<void> {
    // If the first commit is cut off, its files must not make the folder look like somebody else's.
    if (this.state === undefined) {
      this.state = { salt: this.salt, entries: {} };
      await writeState(this.folder, this.state, this.metadata);
    }
    await this.retainSuccess();
    const names = new Set([...this.next.keys(), ...this.files.map(({ path }) => path)]);
    const preserved = new Set(this.state?.preserved);
    this.aside = undefined;
    for (const [path, entry] of Object.entries(this.state?.entries ?? {}))
      if (names.has(path) ? entry.kind !== (this.next.get(path)?.kind ?? "file") : !preserved.has(path))
        await this.remove(path);
    // The output of a complete result has only signed files.
    const isComplete = names.has(RECEIPT_PATH) && !this.isPartial;
    for (const path of isComplete ? preserved : [])
      if (!names.has(path) && path.startsWith(OUTPUT_PREFIX)) await this.remove(path, true);
    const folders = new Set<string>();
    await this.makeFolders("output/", folders);
    for (const file of this.files) {
      await this.makeFolders(file.path, folders);
      this.next.set(file.path, await this.place(file));
    }
    for (const [path, entry] of this.next) {
      if (entry.kind === "file") continue;
      await this.makeFolders(entry.kind === "folder" ? `${path}/` : path, folders);
      if (entry.kind === "link") await this.makeLink(path, entry.target);
      else await chmod(localPathIn(this.folder, path), entry.mode | OWNER_MODE);
    }
    const entries = Object.fromEntries(this.next);
    const retained = isComplete && {
      preserved: [...preserved].filter((path) => !path.startsWith(OUTPUT_PREFIX)),
    };
    this.state = { ...this.state, salt: this.salt, entries, starts: [...this.starts], ...retained };
    await writeState(this.folder, this.state, this.metadata);
    await rm(this.incoming, { recursive: true, force: true });
  }

  /** If this commit would change the result of a success, marks its files, so that each is moved before it is overwritten. */
  private async retainSuccess(): Promise<void> {
    const { state } = this;
    // Only a result has a log. A snapshot does not.
    if (state?.entries[logPath(0)] === undefined) return;
    const next = new Map(this.files.map(({ path, content }) => [path, content]));
    const files = Object.entries(state.entries).flatMap(([path, entry]) =>
      entry.kind === "file" && !path.startsWith(METADATA_FOLDER) ? { path, content: entry.content } : [],
    );
    const isChanged = files.some(({ path, content }) => next.get(path) !== content);
    if (!isChanged || !(await mayHoldSuccess(this.folder))) return;
    const earlier = { ...state.earlier };
    // The start of the later run's pod may have chosen a subfolder for the log already.
    const chosen = earlier[logPath(0)];
    const aside =
      chosen && (await tryLstat(join(this.folder, chosen))) === undefined ? chosen : this.freeName();
    for (const { path } of files) earlier[path] ??= aside;
    this.state = { ...state, earlier };
    await writeState(this.folder, this.state, this.metadata);
    await setCheckpointAside(this.folder, aside);
  }

  async preserve(start?: NewPodStart): Promise<void> {
    if (start !== undefined && this.starts.includes(start.id)) return;
    if (start === undefined) this.isPartial = true;
    else this.starts.push(start.id);
    if (this.state === undefined) return;
    // A receipt must not outlive the version that it describes.
    const entries = Object.entries(this.state.entries).filter(
      ([path, { kind }]) => kind !== "link" && path !== RECEIPT_PATH,
    );
    const earlier = { ...this.state.earlier };
    const aside = this.freeName();
    for (const [path, entry] of start === undefined ? [] : entries) {
      if (entry.kind !== "file" || path.startsWith(METADATA_FOLDER)) continue;
      // A file that the user edited is never restored to the worker, and a log always starts afresh.
      const isSent =
        start?.isRestored === true &&
        [OUTPUT_PREFIX, PRIVATE_PREFIX].some((prefix) => path.startsWith(prefix));
      const isBack = isSent && (await this.isInPlace({ ...entry, path }));
      if (!isBack) earlier[path] ??= aside;
    }
    const preserved = entries.map(([path]) => path);
    this.state = { ...this.state, preserved, earlier, starts: [...this.starts] };
    await writeState(this.folder, this.state, this.metadata);
  }

  copy(): Promise<OutputCopy | undefined> {
    return readOutputCopy(this.folder);
  }

  async abort(): Promise<void> {
    await rm(this.incoming, { recursive: true, force: true });
    if (this.state !== undefined) return;
    await unhideFromGit(this.folder);
    await rmdir(join(this.folder, METADATA_FOLDER)).catch(() => undefined);
    await rmdir(this.folder).catch(() => undefined);
  }

  private need(bytes: number): SpaceRequirement {
    const hint = msg`Free some space there, or give a folder on another disk with ${option("to")}.`;
    return { folder: this.folder, what: "The download", bytes, hint };
  }

  /** @internal */
  protected readonly failed = (error: unknown): never => {
    throw translateDiskError(error, this.need(this.expected));
  };

  /** @internal Returns where a file that the sink has is, before `commit`. */
  protected async locate(file: ResultFile): Promise<string> {
    return (await this.isInPlace(file)) ? localPathIn(this.folder, file.path) : this.placeOf(file);
  }

  /** @internal Returns the temporary path of a file before `commit`. */
  protected placeOf({ path, content }: ResultFile): string {
    return join(this.incoming, digestOf(stringToBytes(`${content} ${path}`)));
  }

  /**
   * Copies a snapshot file from the identical output file instead of downloading it. The last good snapshot shares most
   * files with either the incoming output or the output already on disk.
   */
  private async cloneOutput(file: ResultFile): Promise<boolean> {
    const [from, to] = file.path.startsWith(PRIVATE_PREFIX)
      ? [PRIVATE_PREFIX + SNAPSHOT_PREFIX, PRIVATE_PREFIX]
      : [SNAPSHOT_PREFIX, OUTPUT_PREFIX];
    if (!file.path.startsWith(from)) return false;
    const source = await this.locate({ ...file, path: to + file.path.slice(from.length) });
    const place = this.placeOf(file);
    this.quota.add(ENTRY_BYTES + (file.size ?? 0));
    return copyFile(source, `${place}.part`, constants.COPYFILE_FICLONE)
      .then(() => rename(`${place}.part`, place))
      .then(
        () => true,
        () => false,
      );
  }

  private async isInPlace({ path, content }: Pick<ResultFile, "path" | "content">): Promise<boolean> {
    const known = this.state?.entries[path];
    if (known?.kind !== "file" || known.content !== content) return false;
    const facts = await tryLstat(localPathIn(this.folder, path));
    return facts !== undefined && isUnchanged(known, facts);
  }

  private async place(file: ResultFile): Promise<FileEntry> {
    const { path, content, mode, mtime, origin } = file;
    const absolute = localPathIn(this.folder, path);
    const known = this.state?.entries[path];
    const isNew = !(await this.isInPlace(file));
    if (isNew) await this.setAside(path);
    if (isNew && (await this.isUsers(path)) && !(await haveSameBytes(absolute, this.placeOf(file))))
      await this.spare(path);
    if (isNew)
      await rename(this.placeOf(file), absolute).catch((cause) => throwPathConflict(absolute, cause));
    if (isNew || known?.kind !== "file" || known.mode !== mode || known.mtime !== mtime) {
      await chmod(absolute, mode);
      if (mtime > 0) await utimes(absolute, mtime / 1000, mtime / 1000);
    }
    const { size, mtimeMs } = await lstat(absolute);
    return { kind: "file", content, mode, mtime, onDisk: { size, mtimeMs }, origin };
  }

  private freeName(): string {
    return freeEarlierName(this.folder, [...new Set(Object.values(this.state?.earlier ?? {}))]);
  }

  /** Moves a file that `preserve` has marked into its `earlier-N` folder, at most once. */
  private async setAside(path: string): Promise<void> {
    const folder = this.state?.earlier?.[path];
    if (folder === undefined) return;
    const [from, to] = [localPathIn(this.folder, path), localPathIn(this.folder, `${folder}/${path}`)];
    // If the target exists, an interrupted commit has already moved the file.
    if ((await tryLstat(from))?.isFile() && (await tryLstat(to)) === undefined) {
      if (path === logPath(0)) await setRecordAside(this.folder, folder);
      await this.moveInto(folder, path);
    }
    delete this.state?.earlier?.[path];
  }

  /** Tells whether a path has a file or a symlink that is not as a commit left it. */
  private async isUsers(path: string): Promise<boolean> {
    const absolute = localPathIn(this.folder, path);
    const [known, facts] = [this.state?.entries[path], await tryLstat(absolute)];
    if (facts === undefined || facts.isDirectory() || path.startsWith(`${METADATA_FOLDER}/`)) return false;
    if (known?.kind === "link" && facts.isSymbolicLink())
      return (await readlink(absolute)) !== localSymlinkTarget(known.target);
    return known?.kind !== "file" || !isUnchanged(known, facts);
  }

  private async spare(path: string): Promise<void> {
    this.spared.push(await this.moveAside(path));
  }

  /** Moves a file into this commit's `earlier-N` folder, and returns its new path. */
  private async moveAside(path: string): Promise<string> {
    this.aside ??= this.freeName();
    await this.moveInto(this.aside, path);
    return `${this.aside}/${path}`;
  }

  private async moveInto(subfolder: string, path: string): Promise<void> {
    const to = localPathIn(this.folder, `${subfolder}/${path}`);
    await mkdir(dirname(to), { recursive: true, mode: path.startsWith(PRIVATE_PREFIX) ? OWNER_MODE : 0o777 });
    await rename(localPathIn(this.folder, path), to);
  }

  /** Creates the parent folders of a path. None of them may be a symlink, which could lead anywhere. */
  private async makeFolders(path: string, made: Set<string>): Promise<void> {
    for (const parent of parentsOf(path)) {
      if (made.has(parent)) continue;
      const absolute = localPathIn(this.folder, parent);
      const facts = await tryLstat(absolute);
      if (facts === undefined)
        await mkdir(absolute, `${parent}/` === PRIVATE_PREFIX ? OWNER_MODE : undefined);
      else if (!facts.isDirectory()) throwPathConflict(absolute);
      made.add(parent);
    }
  }

  private async makeLink(path: string, target: string): Promise<void> {
    const absolute = localPathIn(this.folder, path);
    const found = await readlink(absolute).catch(() => undefined);
    if (found === localSymlinkTarget(target)) return;
    if (await this.isUsers(path)) await this.spare(path);
    else if (found !== undefined) await rm(absolute);
    await symlink(localSymlinkTarget(target), absolute).catch((cause) => {
      // On Windows, only some users can create symlinks.
      if (process.platform !== "win32" || cause.code !== "EPERM") throwPathConflict(absolute, cause);
    });
  }

  /**
   * Removes an entry that an earlier commit wrote, and any parent folders that become empty. A file that `isPreserved` or
   * that the user has edited is moved instead.
   */
  private async remove(path: string, isPreserved = false): Promise<void> {
    const absolute = localPathIn(this.folder, path);
    await this.setAside(path);
    if (isPreserved && (await tryLstat(absolute))?.isDirectory() === false) await this.moveAside(path);
    else if (await this.isUsers(path)) await this.spare(path);
    if ((await tryLstat(absolute))?.isDirectory()) await rmdir(absolute).catch(() => undefined);
    else await rm(absolute, { force: true }).catch(() => undefined);
    for (const parent of parentsOf(path).reverse())
      await rmdir(localPathIn(this.folder, parent)).catch(() => undefined);
  }
}

const tryLstat = (path: string) => lstat(path).catch(() => undefined);

function throwPathConflict(path: string, cause?: unknown): never {
  if (isDiskFullError(cause)) throw cause;
  throw new DekuperError("PATH_INVALID", `${path} is in the way of the run's output.`, {
    details: { path },
    hint: "Move it away, and fetch the result again.",
    cause,
  });
}
