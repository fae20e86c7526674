import type { Stats } from "node:fs";
import { glob, lstat, readdir, readlink, realpath, stat } from "node:fs/promises";
import { homedir } from "node:os";
import { basename, dirname, join, relative, resolve, sep } from "node:path";
import {
  DekuperError,
  isRemote,
  pathProblem,
  type SourceFile,
  type SourceFolder,
  staysInside,
  type TaskFile,
} from "@dekuper/protocol";
import type { InputFacts } from "../input-facts.ts";
import { checkOut, isRepository } from "./git-input.ts";
import { isMadeHere, isPrivate, isSecret, Rules } from "./left-out.ts";
import { fileOn, scriptMode } from "./source-file.ts";

/** The inputs of a task, and the files that are not sent. */
export interface FoundInputs extends SourceFolder, Pick<InputFacts, "leftOut" | "commits"> {}

/** Mode of folders that the tree does not list, because they are not empty. */
const FOLDER_MODE = 0o755;
const RENAME = "Rename it, or name it in .dekuperignore.";

type Found = { [Kind in "files" | "links" | "folders"]: NonNullable<SourceFolder[Kind]>[number][] } & {
  leftOut: string[];
};

/** An input of the task file. */
interface Named {
  /** Absolute path without links. */
  readonly root: string;
  /** Its path below /input. If empty, the folder's entries go directly into /input. */
  readonly place: string;
  /** Sends every file, whatever the rules say. */
  readonly isWhole?: boolean;
  /** Rules of the project's folders above it. */
  readonly around?: Rules | undefined;
}

/** Position in the folder tree. */
interface Way extends Omit<Named, "place"> {
  /** Folders that were entered through links on the way here. */
  readonly above: readonly string[];
  /** Rules for files to leave out. Undefined for the input itself, which is always sent. */
  readonly rules?: Rules | undefined;
}

/**
 * Finds the inputs of a task file, with their modes, dates and links. Files and folders keep their names,
 * unless `to` gives another. From folders it leaves out what `.gitignore` and `.dekuperignore` name, secrets,
 * version control data, virtual environments, results of earlier runs, and `own`, the task file. It replaces
 * a link that leads out of its input by the file or folder behind it.
 */
export async function readInputs(
  file: TaskFile,
  folder: string,
  own?: string,
  signal?: AbortSignal,
): Promise<FoundInputs> {
  const found: Found = { files: [], links: [], folders: [], leftOut: [] };
  const words = [file.command ?? ""]
    .flat()
    .join(" ")
    .split(/[\s/"'=;&|()]+/);
  const walk = new Walk(found, new Set(words), own === undefined ? undefined : resolve(own));
  const project = await realpath(folder).catch(() => folder);
  for (const { from, to } of (file.inputs ?? []).filter((input) => !isRemote(input.from)))
    for (const named of await namedBy(from, to, folder))
      await walk.input({ ...named, around: await Rules.around(named.root, project) });
  const commits: string[] = [];
  for (const { from, to } of (file.inputs ?? []).filter((input) => isRepository(input.from))) {
    const { folder, name, commit } = await checkOut(from, signal);
    await walk.input({ root: folder, place: to || name, isWhole: true });
    commits.push(`${from.replace(/@[^/@]*$/, "")}@${commit}`);
  }
  return { ...found, leftOut: found.leftOut.filter((path) => !walk.seen.has(path)), commits };
}

/** Returns the paths that `from` stands for: one, or all matches of a pattern such as `*.py`. */
async function namedBy(from: string, to: string | undefined, folder: string): Promise<Named[]> {
  const path = from.replace(/^~(?=$|[/\\])/, homedir());
  const named = resolve(folder, path);
  const root = await realpath(named).catch(() => undefined);
  if (root !== undefined) {
    const isFile = (await stat(root)).isFile();
    const place = to === "" && isFile ? basename(named) : to;
    return [{ root, place: place ?? (named === resolve(folder) ? "" : basename(named)) }];
  }
  const matches: string[] = [];
  if (/[*?[{]/.test(path)) for await (const match of glob(path, { cwd: folder })) matches.push(match);
  if (matches.length === 0) {
    const names = await readdir(dirname(named)).catch(() => []);
    const volume = /^(.+):\/+(.+)$/.exec(from); // as Docker writes it
    const like = names.find((name) => name.toLowerCase() === basename(named).toLowerCase());
    throw new DekuperError("INPUT_MISSING", `inputs: ${from} does not exist (${named}).`, {
      details: { field: "inputs", from, path: named },
      ...(like && { hint: `There is ${like}: upper and lower case differ.` }),
      ...(volume && {
        hint: `Write { from: ${volume[1]}, to: ${volume[2]} }; the task finds it below /input.`,
      }),
    });
  }
  return Promise.all(
    matches.sort().map(async (match) => ({
      root: await realpath(resolve(folder, match)),
      place: [to, basename(match)].filter(Boolean).join("/"),
    })),
  );
}

/** Summarises the inputs for a plan. Returns undefined if the task has none. */
export function factsOf({ files, leftOut, commits }: FoundInputs): InputFacts | undefined {
  if (files.length + leftOut.length === 0) return undefined;
  const [largest] = files.toSorted((one, other) => other.size - one.size);
  return {
    files: files.length,
    bytes: files.reduce((sum, { size }) => sum + size, 0),
    largest: largest && { path: largest.path, size: largest.size },
    leftOut,
    commits,
  };
}

class Walk {
  private readonly found: Found;
  /** Words of the command. */
  private readonly command: ReadonlySet<string>;
  private readonly own: string | undefined;
  /** Paths found so far, so that an entry of two inputs is sent once. */
  readonly seen = new Map<string, string>();
  /** Virtual environments and results of earlier runs, which are left out. */
  private readonly madeHere = new Set<string>();

  constructor(found: Found, command: ReadonlySet<string>, own: string | undefined) {
    this.found = found;
    this.command = command;
    this.own = own;
  }

  async input(input: Named): Promise<void> {
    await this.entry(input.root, input.place, await lstat(input.root), { ...input, above: [] });
  }

  /** Adds the file or folder at `absolute`. Returns false if it is left out. */
  private async entry(absolute: string, path: string, facts: Stats, way: Way): Promise<boolean> {
    const { rules, root } = way;
    const isFolder = facts.isDirectory();
    const isOut =
      rules &&
      (absolute === this.own || isPrivate(root, absolute, isFolder) || rules.ignores(absolute, isFolder));
    if (isOut || !(facts.isFile() || facts.isDirectory() || facts.isSymbolicLink())) {
      this.found.leftOut.push(path);
      return false;
    }
    const problem = path === "" ? undefined : pathProblem(path);
    if (problem !== undefined) throw refused(JSON.stringify(absolute), `cannot be sent: ${problem}`, RENAME);
    if (this.seen.get(path) === absolute) return true;
    this.seen.set(path, absolute);
    if (isFolder) return this.folder(absolute, path, facts, way);
    if (facts.isFile()) this.found.files.push(await this.file(absolute, path, facts));
    else await this.link(absolute, path, way);
    return true;
  }

  private leave(absolute: string, path: string): false {
    this.madeHere.add(absolute);
    this.seen.delete(path);
    const { found } = this;
    found.leftOut = [...found.leftOut.filter((other) => !other.startsWith(`${path}/`)), path];
    return false;
  }

  private async folder(absolute: string, path: string, { mode }: Stats, way: Way): Promise<boolean> {
    const names = await readdir(absolute).catch((cause) => {
      throw refused(
        absolute,
        "cannot be read",
        "Change its permissions, or name it in .dekuperignore.",
        cause,
      );
    });
    if (way.rules !== undefined && isMadeHere(names)) return this.leave(absolute, path);
    if (way.isWhole && names.length === 0) return this.leave(absolute, path); // git's only empty folders are submodules
    const rules = way.isWhole ? undefined : await Rules.of(absolute, names, way.rules ?? way.around);
    const facts = await Promise.all(names.map((name) => lstat(join(absolute, name))));
    const entries = names.map((name, index) => ({ name, facts: facts[index] as Stats }));
    let isEmpty = true;
    for (const { name, facts } of entries.sort((one, other) => (one.name < other.name ? -1 : 1))) {
      const place = path === "" ? name : `${path}/${name}`;
      if (await this.entry(join(absolute, name), place, facts, { ...way, rules })) isEmpty = false;
    }
    // Leaves out folders that contain only results of earlier runs, so that these do not change the inputs.
    const hasOnlySuch = names.length > 0 && names.every((name) => this.madeHere.has(join(absolute, name)));
    if (way.rules !== undefined && hasOnlySuch) return this.leave(absolute, path);
    const rights = mode & 0o777;
    if (path !== "" && (isEmpty || rights !== FOLDER_MODE)) this.found.folders.push({ path, mode: rights });
    return true;
  }

  private async file(absolute: string, path: string, facts: Stats): Promise<SourceFile> {
    const isNamed = this.command.has(basename(path));
    return fileOn(absolute, path, { ...facts, mode: await scriptMode(absolute, facts, isNamed) });
  }

  /**
   * Adds a link that stays within its input. Otherwise adds the content behind the link, for example from the
   * blobs of a model cache. Leaves out links to secrets, and those out of a repository, whose author may be a stranger.
   */
  private async link(absolute: string, path: string, { root, above, isWhole }: Way): Promise<unknown> {
    const target = await readlink(absolute);
    if (above.length === 0 && staysInside(relative(root, absolute).split(sep).join("/"), target))
      return this.found.links.push({ path, target });
    if (isWhole) return this.leave(absolute, path);
    const real = await realpath(absolute).catch((cause) => {
      const hint = "Restore what it points at, or name the link in .dekuperignore.";
      throw refused(absolute, `is a link to ${target}, which does not exist`, hint, cause);
    });
    const facts = await stat(real);
    const holders = [dirname(absolute), ...above];
    if (isSecret(relative(root, real), facts.isDirectory())) return this.leave(absolute, path);
    if (facts.isFile()) return this.found.files.push(await this.file(real, path, facts));
    if (holders.some((holder) => `${holder}${sep}`.startsWith(`${real}${sep}`)))
      throw refused(absolute, `is a link to ${target}, which holds it`, "Name the link in .dekuperignore.");
    if (!facts.isDirectory()) return this.leave(absolute, path);
    return this.folder(real, path, facts, { root, above: holders, rules: await Rules.of(real, []) });
  }
}

function refused(path: string, why: string, hint: string, cause?: unknown): DekuperError {
  return new DekuperError("PATH_INVALID", `inputs: ${path} ${why}.`, {
    details: { field: "inputs", path },
    hint,
    cause,
  });
}
