/**
 * Walks one input and decides which of its entries to upload.
 *
 * The CLI and the web app both use this walker through a `ProjectFileSystem`, so a file that stays private in one stays
 * private in the other. Everything it excludes is reported in `leftOut`. Entries are sorted, because the same files must
 * always produce the same digest.
 */

import { baseNameOf, below } from "@dekuper/project/files";
import { BACKUP_SIGNATURE, holdsKey, isKeyPath, mayBeBackup, mayHoldKey } from "@dekuper/project/secrets";
import { DekuperError, decodeText, msg, pathProblem, staysInside, subject } from "@dekuper/protocol";
import { METADATA_FOLDER } from "../../data/sink.ts";
import { type FileInfo, folderContains, type ProjectFileSystem, relativePosixPath } from "./file-system.ts";
import type { FolderRules } from "./ignore-rules.ts";
import type { InputEntry } from "./layout.ts";
import { isLfsPointer, mayBeLfsPointer } from "./lfs.ts";

/** The default folder mode. A non-empty folder with this mode needs no entry of its own in the uploaded tree. */
const FOLDER_MODE = 0o755;
/** Version control data and installed packages, which are uploaded only if the task file lists them explicitly. */
const TOOL_FOLDERS = [".git", "node_modules", METADATA_FOLDER];
/** Files that identify a virtual environment or the result of an earlier run. */
const GENERATED_FOLDER_MARKERS = ["pyvenv.cfg", "conda-meta", METADATA_FOLDER];
const BATCH_SIZE = 4_096;
const RENAME_HINT = "Rename it, or name it in .dekuperignore.";

/** An entry that is excluded from the upload. */
export interface ExcludedEntry {
  /** The path under /input at which the task would have seen the entry. */
  readonly path: string;
  readonly absolute: string;
  readonly isLink?: boolean;
  readonly isFolder?: boolean;
  /** True if only git's rules exclude it. */
  readonly isIgnored?: boolean | undefined;
}

/** The result of walking one input. */
export interface WalkResult extends InputRoot {
  /** Each folder comes before its entries. */
  readonly entries: readonly InputEntry[];
  readonly leftOut: readonly ExcludedEntry[];
  /** The paths under /input of any Git LFS pointer files. */
  readonly pointers: readonly string[];
  /** True if the input itself seems to hold credentials, so that only its name in the task file gets it uploaded. */
  readonly isCredential?: boolean;
  /** The real paths of the files that are excluded because they hold credentials. */
  readonly keyFiles?: readonly string[];
}

export interface WalkContext {
  readonly fs: ProjectFileSystem;
  /** The real path of the task file's folder. */
  readonly project: string;
  /** The task file, which is not uploaded with its folder. */
  readonly taskFile?: string | undefined;
  /** The real paths of files that are never uploaded, however an input reaches them. */
  readonly withheld?: ReadonlySet<string> | undefined;
  /** The words of the task's command. */
  readonly command: ReadonlySet<string>;
  /** Returns the ignore rules for the root of an input, or for a folder reached through one of its symlinks. */
  rulesAt(folder: string, kind: InputRoot["kind"], isLinked: boolean): Promise<FolderRules>;
  /** Returns true if the pod will get the symlink at `absolute` as the link `path`, so that its target needs no upload. */
  keepsLink?(absolute: string, path: string): Promise<boolean>;
  /** Called periodically with the number of entries found so far. It may throw to abort the walk. */
  onProgress?(entries: number): void;
  readonly signal?: AbortSignal | undefined;
}

/** The state of the walk in the current folder. */
interface WalkState extends FolderRules {
  /** The folders whose symlinks were followed on the way here, to detect loops. */
  readonly above: readonly string[];
}

/** Lists the files, symlinks and folders of an input. Throws `PATH_INVALID`. */
export function walk(input: InputRoot, context: WalkContext): Promise<WalkResult> {
  return new InputWalker(input, context).run();
}

class InputWalker {
  private readonly input: InputRoot;
  private readonly context: WalkContext;
  private readonly fs: ProjectFileSystem;
  private readonly entries: InputEntry[] = [];
  private readonly leftOut: ExcludedEntry[] = [];
  private readonly pointers: string[] = [];
  private readonly keyFiles: string[] = [];
  /** The absolute paths of excluded virtual environments, earlier results and symlinks. */
  private readonly madeHere = new Set<string>();

  constructor(input: InputRoot, context: WalkContext) {
    this.input = input;
    this.context = context;
    this.fs = context.fs;
  }

  async run(): Promise<WalkResult> {
    const { input, entries, leftOut, pointers } = this;
    const { root, kind } = input;
    const { join, dirname, basename } = this.fs.path;
    const info = await this.fs.stat(root);
    const matched = join(dirname(root), basename(input.place));
    const isOut =
      kind === "pattern" &&
      ((await this.excludesAsKey(root, info)) || isKeyPath(matched, info.isDirectory()));
    if (isOut) leftOut.push({ path: this.shown(""), absolute: root });
    else await this.entry(root, "", info, () => this.start(root, []));
    const isCredential =
      kind === "path" && (isKeyPath(root, info.isDirectory()) || (await this.hasKeys(root, info)));
    return { ...input, entries, leftOut, pointers, isCredential, keyFiles: this.keyFiles };
  }

  private async start(folder: string, above: readonly string[]): Promise<WalkState> {
    return { above, ...(await this.context.rulesAt(folder, this.input.kind, above.length > 0)) };
  }

  /** Adds an entry that no rule excludes. For a folder, `inside` returns the state with which to walk its contents. */
  private async entry(
    absolute: string,
    path: string,
    info: FileInfo,
    inside: () => Promise<WalkState>,
  ): Promise<void> {
    const shown = this.shown(path);
    if ((!info.isFile() && !info.isDirectory()) || this.context.withheld?.has(absolute))
      return void this.leftOut.push({ path: shown, absolute });
    requireUploadablePath(absolute, shown);
    if (info.isDirectory()) return this.folder(absolute, path, info, inside);
    if (mayBeLfsPointer(info.size) && isLfsPointer(await this.readText(absolute, info)))
      this.pointers.push(shown);
    const isNamed = this.context.command.has(baseNameOf(shown));
    const file = await this.fs.open(absolute, path, info, isNamed);
    this.entries.push({ kind: "file", path, source: absolute, file });
  }

  private async folder(
    absolute: string,
    path: string,
    { mode }: FileInfo,
    inside: () => Promise<WalkState>,
  ): Promise<void> {
    this.context.signal?.throwIfAborted();
    const { join, sep } = this.fs.path;
    const names = await this.fs
      .list(absolute)
      .catch((cause: unknown) => Promise.reject(unreadableError(absolute, cause)));
    const isCheckout = this.input.kind === "repository";
    const mayStay = path !== "" && !isCheckout;
    if (mayStay && names.some((name) => GENERATED_FOLDER_MARKERS.includes(name)))
      return this.leave(absolute, path);
    if (isCheckout && names.length === 0) return this.leave(absolute, path); // git's only empty folders are submodules
    const position = await inside();
    const folder = { kind: "folder" as const, path, source: absolute, mode: mode & 0o777, isListed: false };
    const [entries, leftOut] = [this.entries.push(folder), this.leftOut.length];
    const results = isCheckout ? new Set<string>() : findResultFolders(this.fs, absolute, names);
    const others = names.sort().filter((name) => !results.has(name));
    for await (const children of childrenOf(this.fs, absolute, others, position)) {
      this.context.onProgress?.(this.entries.length);
      for (const { name, info, isFolder, isIgnored } of children) {
        const [child, place] = [join(absolute, name), below(path, name)];
        const verdict = position.own?.ignores(child, isFolder);
        const isLink = info.isSymbolicLink();
        const isByGit = verdict === undefined && isIgnored;
        const isOwnLink = isLink && verdict !== true && this.input.kind !== "repository";
        if (isOwnLink && (await this.context.keepsLink?.(child, this.shown(place)))) continue;
        if ((verdict ?? isIgnored) || this.isOnlyByName(child) || (await this.excludesAsKey(child, info)))
          this.leftOut.push({
            path: this.shown(place),
            absolute: child,
            isLink,
            isFolder,
            isIgnored: isByGit,
          });
        else if (isLink) await this.link(child, place, position);
        else
          await this.entry(child, place, info, async () => ({
            above: position.above,
            own: await position.own?.enter(child),
            git: await position.git?.enter(child, verdict === false),
          }));
      }
    }
    for (const name of results) this.leave(`${absolute}${sep}${name}`, below(path, name));
    folder.isListed = this.entries.length === entries || folder.mode !== FOLDER_MODE;
    // Exclude folders that contain only results of earlier runs, so that downloading a result does not change the inputs.
    if (mayStay && names.length > 0 && names.every((name) => this.madeHere.has(join(absolute, name)))) {
      this.entries.length = entries - 1;
      this.leftOut.length = leftOut;
      this.leave(absolute, path);
    }
  }

  /**
   * Keeps a symlink that points inside its input. Any other symlink is replaced by its target's content, such as a blob in
   * a model cache. Symlinks to credentials are excluded, as are those that leave a cloned repository, which may be
   * untrusted.
   */
  private async link(absolute: string, path: string, { above }: WalkState): Promise<void> {
    const { root, kind } = this.input;
    const { dirname, basename } = this.fs.path;
    const { target = "", realPath: source } = (await this.fs.readLink?.(absolute)) ?? {};
    if (above.length === 0 && staysInside(relativePosixPath(this.fs, root, absolute), target)) {
      requireUploadablePath(absolute, this.shown(path));
      return void this.entries.push({ kind: "link", path, source: source ?? absolute, target });
    }
    if (kind === "repository") return this.leave(absolute, path);
    if (source === undefined) {
      const hint = "Restore what it points at, or name the link in .dekuperignore.";
      throw invalidPathError(absolute, `is a link to ${target}, which does not exist`, hint);
    }
    const info = await this.fs.stat(source);
    const holders = [dirname(absolute), ...above];
    if (await this.excludesAsKey(source, info, basename(absolute))) return this.leave(absolute, path, true);
    if (holders.some((holder) => folderContains(this.fs, source, holder)))
      throw invalidPathError(
        absolute,
        `is a link to ${target}, which holds it`,
        "Name the link in .dekuperignore.",
      );
    await this.entry(source, path, info, () => this.start(source, holders));
  }

  /** Returns true if an entry is uploaded only when the task file lists it explicitly. */
  private isOnlyByName(absolute: string): boolean {
    const { kind } = this.input;
    if (kind === "repository") return false;
    const name = this.fs.path.basename(absolute);
    // Every local run rewrites `__pycache__`, and .gitignore does not apply to every folder that is listed explicitly.
    return (
      absolute === this.context.taskFile ||
      TOOL_FOLDERS.includes(name) ||
      (kind !== "project" && name === "__pycache__")
    );
  }

  private async excludesAsKey(absolute: string, info: FileInfo, linkName?: string): Promise<boolean> {
    const isKey = await this.hasKeys(absolute, info, linkName);
    if (isKey && info.isFile()) this.keyFiles.push(absolute);
    return isKey;
  }

  /** Tells whether an entry holds credentials, judging by its path, by the name of the symlink to it, and by its content. */
  private async hasKeys(absolute: string, info: FileInfo, linkName?: string): Promise<boolean> {
    const { relative, basename } = this.fs.path;
    const { root, kind } = this.input;
    // If the listed input or the project is itself inside a credentials folder, check only the path below it.
    const base = kind === "pattern" ? this.context.project : root;
    const path = isKeyPath(base, true) ? relative(base, absolute) : absolute;
    if (isKeyPath(path, info.isDirectory())) return true;
    if (info.isFile() && mayBeBackup(info.size)) {
      const start = await this.readText(absolute, { size: BACKUP_SIGNATURE.length });
      if (start === BACKUP_SIGNATURE) return true;
    }
    const names = [linkName ?? [], basename(absolute)].flat().filter((name) => mayHoldKey(name, info.size));
    if (!info.isFile() || names.length === 0) return false;
    // A key is ASCII, so without the NULs it shows in any wide encoding.
    const text = (await this.readText(absolute, info)).replaceAll("\0", "");
    return names.some((name) => holdsKey(name, text));
  }

  private async readText(absolute: string, { size }: Pick<FileInfo, "size">): Promise<string> {
    const bytes = await this.fs
      .read(absolute, size)
      .catch((cause: unknown) => Promise.reject(unreadableError(absolute, cause)));
    return bytes === undefined ? "" : decodeText(bytes);
  }

  private leave(absolute: string, path: string, isLink = false): void {
    this.madeHere.add(absolute);
    this.leftOut.push({ path: this.shown(path), absolute, isLink });
  }

  private shown(path: string): string {
    return below(this.input.own ?? this.input.place, path);
  }
}

/** Finds result folders by their default names without listing them, because a project accumulates one for every run. */
function findResultFolders(fs: ProjectFileSystem, folder: string, names: readonly string[]): Set<string> {
  const named = names.filter((name) => /-[0-9a-f]{8}(-\d+)?$/.test(name));
  return new Set(named.filter((name) => fs.exists?.(`${folder}/${name}/${METADATA_FOLDER}`)).sort());
}

/** Yields a folder's entries in batches, because a folder may have millions. */
async function* childrenOf(
  fs: ProjectFileSystem,
  folder: string,
  names: readonly string[],
  { git }: WalkState,
) {
  for (let at = 0; at < names.length; at += BATCH_SIZE) {
    const children = await Promise.all(
      names.slice(at, at + BATCH_SIZE).map(async (name) => {
        const info = await fs.stat(fs.path.join(folder, name));
        return { name, info, isFolder: info.isDirectory() };
      }),
    );
    const ignored = await git?.ignored(children.filter(({ name }) => !TOOL_FOLDERS.includes(name)));
    yield children.map((child) => ({ ...child, isIgnored: ignored?.has(child.name) }));
  }
}

function requireUploadablePath(absolute: string, path: string): void {
  const problem = path === "" ? undefined : pathProblem(path);
  if (problem !== undefined)
    throw invalidPathError(JSON.stringify(absolute), `cannot be uploaded: ${problem}`, RENAME_HINT);
}

const unreadableError = (absolute: string, cause: unknown): DekuperError =>
  invalidPathError(
    absolute,
    "cannot be read",
    "Change its permissions, or name it in .dekuperignore.",
    cause,
  );

function invalidPathError(path: string, why: string, hint: string, cause?: unknown): DekuperError {
  return new DekuperError("PATH_INVALID", msg`${subject("inputs")}${path} ${why}.`, {
    details: { field: "inputs", path },
    hint,
    cause,
  });
}

/** A local file or folder that the task file lists as an input. */
export interface InputRoot {
  /** The absolute path, with symlinks resolved. */
  readonly root: string;
  /** The destination under /input: `to`, or else the base name. If empty, the folder's entries go directly into /input. */
  readonly place: string;
  /** The path relative to the task file's folder. Undefined if the input is outside that folder or has a `to`. */
  readonly own?: string | undefined;
  /**
   * How the input was specified: `project` for the task file's folder or a parent of it, `path` for a literal path,
   * `pattern` for a glob match, and `repository` for the checkout of a git URL.
   */
  readonly kind: "project" | "path" | "pattern" | "repository";
}
