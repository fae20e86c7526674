import { existsSync, type Stats } from "node:fs";
import { lstat, readdir, readlink, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, relative, sep } from "node:path";
import { getHeapStatistics } from "node:v8";
import { DekuperError, formatBytes, pathProblem, staysInside } from "@dekuper/protocol";
import { below } from "../../base/paths.ts";
import { isKeyPath } from "../../task/inputs/key-files.ts";
import type { Entry } from "../../task/inputs/layout.ts";
import { OWN_FOLDER } from "../folder-state.ts";
import { fileOn, scriptMode } from "../source-file.ts";
import { isKeyFile, isPointerFile } from "./contents.ts";
import { type GitContext, type GitRules, gitRulesOf } from "./git-rules.ts";
import type { Named } from "./named.ts";
import { foldersAbove, isWithin, RuleFiles } from "./rule-files.ts";
import { type OwnRules, toolRulesOf } from "./tool-rules.ts";

/** Mode of folders that the tree does not list, because they are not empty. */
const FOLDER_MODE = 0o755;
/** Version control data and installed packages, which are sent only if the task file names them. */
const TOOLS = [".git", "node_modules", OWN_FOLDER];
/** Files that identify a virtual environment or the result of an earlier run. */
const MADE_HERE = ["pyvenv.cfg", "conda-meta", OWN_FOLDER];
const BATCH = 4_096;
/** What listing, sealing and sending an entry may take of the heap, in bytes. */
const ENTRY_HEAP_BYTES = 1_536;
const RENAME = "Rename it, or name it in .dekuperignore.";

/** An entry that is not sent. */
export interface LeftOut {
  /** Its path below /input, as the task would see it. */
  readonly path: string;
  readonly absolute: string;
  readonly isLink?: boolean;
  /** True for a folder or a link that only git's rules leave out. */
  readonly isIgnored?: boolean | undefined;
}

/** What was found in one input. */
export interface Walked extends Named {
  /** Each folder comes before its entries. */
  readonly entries: readonly Entry[];
  readonly leftOut: readonly LeftOut[];
  /** Paths below /input of files that are pointers of Git LFS. */
  readonly pointers: readonly string[];
}

export interface WalkContext extends GitContext {
  /** The task file's folder, without links. */
  readonly project: string;
  /** The task file, which is not sent with its folder. */
  readonly taskFile: string | undefined;
  /** The tool whose task file it is, if that is not Dekuper. */
  readonly tool?: string | undefined;
  /** Words of the command. */
  readonly command: ReadonlySet<string>;
}

/** Position in the folder tree. */
interface Position {
  /** Folders that were entered through links on the way here. */
  readonly above: readonly string[];
  /** The rules of .dekuperignore, and of another tool's like it. Undefined in a repository's checkout. */
  readonly own?: OwnRules | undefined;
  /** Undefined below a path that the task file names. */
  readonly git?: GitRules | undefined;
}

/** Finds the files, links and folders of an input. Throws `PATH_INVALID`. */
export function walk(input: Named, context: WalkContext): Promise<Walked> {
  return new Walk(input, context).run();
}

class Walk {
  private readonly input: Named;
  private readonly context: WalkContext;
  private readonly entries: Entry[] = [];
  private readonly leftOut: LeftOut[] = [];
  private readonly pointers: string[] = [];
  /** Virtual environments, results of earlier runs and links that are left out. */
  private readonly madeHere = new Set<string>();

  constructor(input: Named, context: WalkContext) {
    this.input = input;
    this.context = context;
  }

  async run(): Promise<Walked> {
    const { input, entries, leftOut, pointers } = this;
    const { root, kind } = input;
    const facts = await lstat(root);
    const matched = join(dirname(root), basename(input.place));
    const isOut =
      kind === "pattern" && (this.hasKeys(root, facts) || isKeyPath(matched, facts.isDirectory()));
    if (isOut) leftOut.push({ path: this.shown(""), absolute: root });
    else await this.entry(root, "", facts, () => this.start(root, []));
    return { ...input, entries, leftOut, pointers };
  }

  /** Returns the rules for the entries of the input, or of a folder that a link leads to. */
  private async start(folder: string, above: readonly string[]): Promise<Position> {
    const { kind } = this.input;
    if (kind === "repository") return { above };
    const isLinked = above.length > 0;
    let own = new RuleFiles(".dekuperignore", true);
    for (const holder of isLinked ? [] : foldersAbove(folder, this.context.project))
      own = await own.enter(holder);
    // A rule such as `data/*` must not empty a folder that the task file names.
    own = await own.without(join(folder, "any name"), false).enter(folder);
    const { tool } = this.context;
    if (tool !== undefined) return { above, ...(await toolRulesOf(tool, folder, own, this.context)) };
    const warn: GitContext["warn"] = (warning) => {
      if (!isLinked || warning.kind !== "folder-ignored") this.context.warn(warning);
    };
    return {
      above,
      own,
      git: kind === "project" ? await gitRulesOf(folder, { ...this.context, warn }) : undefined,
    };
  }

  /** Adds an entry that no rule leaves out. `inside` gives the position in it, if it is a folder. */
  private async entry(
    absolute: string,
    path: string,
    facts: Stats,
    inside: () => Promise<Position>,
  ): Promise<void> {
    const shown = this.shown(path);
    if (!facts.isFile() && !facts.isDirectory()) return void this.leftOut.push({ path: shown, absolute });
    requireSendable(absolute, shown);
    if (facts.isDirectory()) return this.folder(absolute, path, facts, inside);
    if (reading(absolute, () => isPointerFile(absolute, facts.size))) this.pointers.push(shown);
    const isNamed = this.context.command.has(basename(shown));
    const file = fileOn(absolute, path, { ...facts, mode: await scriptMode(absolute, facts, isNamed) });
    this.entries.push({ kind: "file", path, source: absolute, file });
  }

  private async folder(
    absolute: string,
    path: string,
    { mode }: Stats,
    inside: () => Promise<Position>,
  ): Promise<void> {
    this.context.signal?.throwIfAborted();
    const names = await readdir(absolute).catch((cause: unknown) =>
      Promise.reject(unreadable(absolute, cause)),
    );
    const isCheckout = this.input.kind === "repository";
    const mayStay = path !== "" && !isCheckout;
    if (mayStay && names.some((name) => MADE_HERE.includes(name))) return this.leave(absolute, path);
    if (isCheckout && names.length === 0) return this.leave(absolute, path); // git's only empty folders are submodules
    const position = await inside();
    const folder = { kind: "folder" as const, path, source: absolute, mode: mode & 0o777, isListed: false };
    const [entries, leftOut] = [this.entries.push(folder), this.leftOut.length];
    const results = isCheckout ? new Set<string>() : resultsAmong(absolute, names);
    const others = names.sort().filter((name) => !results.has(name));
    for await (const children of childrenOf(absolute, others, position)) {
      requireHeap(this.entries.length);
      for (const { name, facts, isFolder, isIgnored } of children) {
        const [child, place] = [join(absolute, name), below(path, name)];
        const verdict = position.own?.ignores(child, isFolder);
        const isLink = facts.isSymbolicLink();
        const isByGit = verdict === undefined && isIgnored && (isFolder || isLink);
        if ((verdict ?? isIgnored) || this.isPrivate(child, facts))
          this.leftOut.push({ path: this.shown(place), absolute: child, isLink, isIgnored: isByGit });
        else if (isLink) await this.link(child, place, position);
        else
          await this.entry(child, place, facts, async () => ({
            above: position.above,
            own: await position.own?.enter(child),
            git: await position.git?.enter(child, verdict === false),
          }));
      }
    }
    for (const name of results) this.leave(`${absolute}${sep}${name}`, below(path, name));
    folder.isListed = this.entries.length === entries || folder.mode !== FOLDER_MODE;
    // Leaves out folders that contain only results of earlier runs, so that these do not change the inputs.
    if (mayStay && names.length > 0 && names.every((name) => this.madeHere.has(join(absolute, name)))) {
      this.entries.length = entries - 1;
      this.leftOut.length = leftOut;
      this.leave(absolute, path);
    }
  }

  /**
   * Adds a link that stays within its input. Otherwise adds the content behind the link, for example from the
   * blobs of a model cache. Leaves out links to keys, and those out of a repository, whose author may be a stranger.
   */
  private async link(absolute: string, path: string, { above }: Position): Promise<void> {
    const { root, kind } = this.input;
    const target = await readlink(absolute);
    const source = await realpath(absolute).catch(() => undefined);
    if (above.length === 0 && staysInside(relative(root, absolute).split(sep).join("/"), target)) {
      requireSendable(absolute, this.shown(path));
      return void this.entries.push({ kind: "link", path, source: source ?? absolute, target });
    }
    if (kind === "repository") return this.leave(absolute, path);
    if (source === undefined) {
      const hint = "Restore what it points at, or name the link in .dekuperignore.";
      throw refused(absolute, `is a link to ${target}, which does not exist`, hint);
    }
    const facts = await stat(source);
    const holders = [dirname(absolute), ...above];
    if (this.hasKeys(source, facts, basename(absolute))) return this.leave(absolute, path, true);
    if (holders.some((holder) => isWithin(holder, source)))
      throw refused(absolute, `is a link to ${target}, which holds it`, "Name the link in .dekuperignore.");
    if (this.context.tool !== undefined && facts.isDirectory())
      this.context.warn({
        kind: "link-followed",
        message: `The folder behind the link ${this.shown(path)} is uploaded, unlike with ${this.context.tool}. To exclude it, name it in .dekuperignore.`,
      });
    await this.entry(source, path, facts, () => this.start(source, holders));
  }

  /** Tells whether an entry is sent only if the task file names it. */
  private isPrivate(absolute: string, facts: Stats): boolean {
    const { kind } = this.input;
    if (this.hasKeys(absolute, facts)) return true;
    if (kind === "repository") return false;
    const name = basename(absolute);
    // Each local run rewrites Python's cache, and git's rules do not keep it out of a named folder.
    return (
      absolute === this.context.taskFile ||
      TOOLS.includes(name) ||
      (kind !== "project" && name === "__pycache__")
    );
  }

  /** `name`: that of the link which leads here. */
  private hasKeys(absolute: string, facts: Stats, name = basename(absolute)): boolean {
    const { root, kind } = this.input;
    // In a folder of keys that the task file names, or that holds the project, only the names below it count.
    const base = kind === "pattern" ? this.context.project : root;
    const path = isKeyPath(base, true) ? relative(base, absolute) : absolute;
    if (isKeyPath(path, facts.isDirectory())) return true;
    const names = facts.isFile() ? [...new Set([name, basename(absolute)])] : [];
    return names.some((one) => reading(absolute, () => isKeyFile(absolute, one, facts.size)));
  }

  private leave(absolute: string, path: string, isLink = false): void {
    this.madeHere.add(absolute);
    this.leftOut.push({ path: this.shown(path), absolute, isLink });
  }

  private shown(path: string): string {
    return below(this.input.own ?? this.input.place, path);
  }
}

/** Finds the results that have their default names, with one look at each: a project collects one for every run. */
function resultsAmong(folder: string, names: readonly string[]): Set<string> {
  const named = names.filter((name) => /-[0-9a-f]{8}(-\d+)?$/.test(name));
  return new Set(named.filter((name) => existsSync(`${folder}/${name}/${OWN_FOLDER}`)).sort());
}

/** Yields a folder's entries in batches, because a folder may have millions. */
async function* childrenOf(folder: string, names: readonly string[], { git }: Position) {
  for (let at = 0; at < names.length; at += BATCH) {
    const children = await Promise.all(
      names.slice(at, at + BATCH).map(async (name) => {
        const facts = await lstat(join(folder, name));
        return { name, facts, isFolder: facts.isDirectory() };
      }),
    );
    const ignored = await git?.ignored(children.filter(({ name }) => !TOOLS.includes(name)));
    yield children.map((child) => ({ ...child, isIgnored: ignored?.has(child.name) }));
  }
}

/** Node ends a process that outgrows its heap, with a message that names no cause. */
function requireHeap(entries: number): void {
  const { heap_size_limit: has } = getHeapStatistics();
  if (entries * ENTRY_HEAP_BYTES <= has) return;
  const most = Math.floor(has / ENTRY_HEAP_BYTES).toLocaleString("en");
  throw new DekuperError(
    "PATH_INVALID",
    `inputs: there are more than ${most} files, for which Node's ${formatBytes(has)} of memory are too little.`,
    {
      details: { field: "inputs" },
      hint: "Set NODE_OPTIONS=--max-old-space-size=8192, or pack the files into archives.",
    },
  );
}

function requireSendable(absolute: string, path: string): void {
  const problem = path === "" ? undefined : pathProblem(path);
  if (problem !== undefined)
    throw refused(JSON.stringify(absolute), `cannot be uploaded: ${problem}`, RENAME);
}

function reading(absolute: string, read: () => boolean): boolean {
  try {
    return read();
  } catch (cause) {
    throw unreadable(absolute, cause);
  }
}

const unreadable = (absolute: string, cause: unknown): DekuperError =>
  refused(absolute, "cannot be read", "Change its permissions, or name it in .dekuperignore.", cause);

function refused(path: string, why: string, hint: string, cause?: unknown): DekuperError {
  return new DekuperError("PATH_INVALID", `inputs: ${path} ${why}.`, {
    details: { field: "inputs", path },
    hint,
    cause,
  });
}
