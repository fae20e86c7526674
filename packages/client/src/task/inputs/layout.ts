/**
 * Decides where each input appears under /input in the pod. An input such as `data/text` is available at two paths: its
 * "own" path in the project (`data/text`) and a "short" path, which is its base name (`text`). The files are stored once,
 * at the path that the task appears to use, and the other path gets symlinks.
 */

import { below, normalizePath, parentsOf } from "@dekuper/project/files";
import type { SourceFile, SourceFolder, TaskWarning } from "@dekuper/protocol";

/** One item in an input. `path` is relative to the input. Entries with the same `source` refer to the same local file. */
export type InputEntry = { readonly path: string; readonly source: string } & (
  | { readonly kind: "file"; readonly file: SourceFile }
  | { readonly kind: "link"; readonly target: string }
  | { readonly kind: "folder"; readonly mode: number; readonly isListed: boolean }
  | { readonly kind: "remote" }
);

/** An input and its two paths under /input: `own` is its project path (`data/text`) and `place` its short path (`text`). */
export interface LocalInput {
  /** The input's base name, or the destination given by `to`. */
  readonly place: string;
  readonly own?: string | undefined;
  readonly entries: readonly InputEntry[];
  /** The task file entry that splits this input among the workers. All matches of one glob share the same entry. */
  readonly split?: { readonly from: string } | undefined;
}

/**
 * Which of an input's two paths the task uses. `moves` means that the task itself moves or copies the input from the short
 * path to the project path.
 */
export type PathUsage = "own" | "short" | "moves";

export interface InputLayout extends Required<Omit<SourceFolder, "metadata">> {
  readonly warnings: readonly TaskWarning[];
  /** The tokens in the files. */
  readonly tokens?: readonly string[];
}

/** A larger folder is aliased by one symlink instead of one per file, because each symlink uses a block of the worker's disk. */
export const MAX_LINKED_ENTRIES = 10_000;
/** Maximum number of symlinks to follow when resolving a path, as in Linux. */
const MAX_SYMLINK_HOPS = 40;

/**
 * Places each input at both its project path and its short path, unless another input is already there. The files are
 * stored at the path that the task uses. The other path gets real folders with one symlink per file, so new files stay
 * where a script writes them. Collisions that cannot be resolved remain in the result, and `prepareTask` rejects them.
 * @param remote the destination paths of the inputs that the provider downloads
 * @param ranks for each file of a split input, by `source`, the one worker that gets the file and its symlinks
 */
export function layOutInputs(
  local: readonly LocalInput[],
  remote: readonly string[],
  useOf: (own: string, short: string) => PathUsage,
  ranks: ReadonlyMap<string, number> = new Map(),
): InputLayout {
  const inputs = resolveInputSymlinks(local);
  const fetched = remote.map(
    (place): LocalInput => ({ place, entries: [{ kind: "remote", path: "", source: place }] }),
  );
  const all = [...fetched, ...inputs];
  const short = new LayoutTree();
  for (const input of all) short.add(input, input.place);
  const movable = inputs.filter(
    (input): input is InputWithTwoPaths => input.own !== undefined && input.own !== input.place,
  );
  if (movable.length === 0) return { ...short.folder(ranks), warnings: [] };

  const isMovable = new Set<LocalInput>(movable);
  const fixed = all.filter((input) => !isMovable.has(input));
  const uses = new Map(movable.map((input) => [input, useOf(input.own, input.place)]));
  const claims = new LayoutTree();
  for (const input of fixed) claims.add(input, input.place);
  const claim = (some: readonly InputWithTwoPaths[], key: "own" | "place"): Set<LocalInput> => {
    const placed = new Set<LocalInput>();
    const rivals: LocalInput[] = [];
    for (const input of some) {
      const rival = claims.rivalOf(input, input[key]);
      // If two inputs have the same short path, neither gets it.
      if (rival !== undefined && placed.has(rival) && key === "place") rivals.push(rival);
      if (rival !== undefined) continue;
      claims.add(input, input[key]);
      placed.add(input);
    }
    for (const rival of rivals) placed.delete(rival);
    return placed;
  };
  // If no short paths collide, the task file may rely on them, so they take priority.
  const first = short.hasCollisions ? undefined : claim(movable, "place");
  const atOwn = claim(
    movable.filter((input) => first === undefined || uses.get(input) !== "moves"),
    "own",
  );
  const atShort = first ?? claim(movable, "place");

  const tree = new LayoutTree();
  for (const input of fixed) tree.add(input, input.place);
  const warnings: TaskWarning[] = [];
  const seconds: { readonly input: LocalInput; readonly real: string; readonly second: string }[] = [];
  for (const input of movable) {
    const { own, place } = input;
    const isShort = atShort.has(input) && (!atOwn.has(input) || uses.get(input) !== "own");
    const [real, second] = isShort ? [place, own] : [own, place];
    tree.add(input, real);
    if (atOwn.has(input) && atShort.has(input)) seconds.push({ input, real, second });
    else if (isShort && uses.get(input) !== "moves")
      warnings.push({
        kind: "input-path-taken",
        message: `${own} arrives only as ./${place}, because another input takes its own path. { from: ..., to: ... } gives either another place.`,
      });
  }
  seconds.sort((one, other) => one.input.entries.length - other.input.entries.length);
  for (const { input, real, second } of seconds) {
    const isOneLink = input.entries.length > MAX_LINKED_ENTRIES && !tree.has(second);
    const entries = (isOneLink ? input.entries.slice(0, 1) : input.entries).map((entry): InputEntry => {
      const { kind, path, source } = entry;
      if (kind !== "file" && !isOneLink) return entry;
      return {
        kind: "link",
        path,
        source,
        target: relativeSymlinkTarget(below(second, path), below(real, path)),
      };
    });
    tree.add({ place: second, entries }, second);
  }
  return { ...tree.folder(ranks), warnings };
}

interface InputWithTwoPaths extends LocalInput {
  readonly own: string;
}

function relativeSymlinkTarget(link: string, path: string): string {
  const [from, to] = [link.split("/").slice(0, -1), path.split("/")];
  let shared = 0;
  while (shared < from.length && from[shared] === to[shared]) shared++;
  return [...from.slice(shared).fill(".."), ...to.slice(shared)].join("/");
}

/** If an input's project path passes through a symlink uploaded by another input, moves the input to the symlink's target. */
function resolveInputSymlinks(inputs: readonly LocalInput[]): LocalInput[] {
  const links = new Map<string, string>();
  for (const { own, place, entries } of inputs)
    if (own !== undefined || place === "")
      for (const entry of entries)
        if (entry.kind === "link") links.set(below(own ?? "", entry.path), entry.target);
  return inputs.map((input) => {
    let { own } = input;
    for (let hops = 0; own !== undefined && hops < MAX_SYMLINK_HOPS; hops++) {
      const link: string | undefined = [...parentsOf(own), own].find((path) => links.has(path));
      if (link === undefined) break;
      const behind: string = `${link}/../${links.get(link)}/${own.slice(link.length)}`;
      own = normalizePath(behind);
    }
    return { ...input, own, place: input.own === input.place ? (own ?? "") : input.place };
  });
}

interface PlacedEntry {
  readonly entry: InputEntry;
  readonly input: LocalInput;
}

/** The entries under /input, keyed by path. */
class LayoutTree {
  private readonly placed = new Map<string, PlacedEntry>();
  /** Entries whose path was already taken. */
  private readonly colliding: [string, PlacedEntry][] = [];

  get hasCollisions(): boolean {
    return this.colliding.length > 0;
  }

  get size(): number {
    return this.placed.size;
  }

  has(path: string): boolean {
    return this.placed.has(path);
  }

  /** Returns an existing input that `input` would collide with at the path `place`. */
  rivalOf(input: LocalInput, place: string): LocalInput | undefined {
    for (const [path, entry] of entriesAt(input, place)) {
      const other = this.placed.get(path);
      if (other !== undefined && collide(entry, other.entry)) return other.input;
    }
    return undefined;
  }

  add(input: LocalInput, place: string): void {
    for (const [path, entry] of entriesAt(input, place)) {
      const other = this.placed.get(path)?.entry;
      if (other !== undefined && collide(entry, other)) this.colliding.push([path, { entry, input }]);
      else if (other === undefined || entryPriority(entry) > entryPriority(other))
        this.placed.set(path, { entry, input });
    }
  }

  folder(ranks: ReadonlyMap<string, number>): Required<Omit<SourceFolder, "metadata">> {
    const files: SourceFile[] = [];
    const links: InputLayout["links"] & object = [];
    const folders: InputLayout["folders"] & object = [];
    for (const entries of [this.placed, this.colliding])
      for (const [path, { entry }] of entries) {
        if (path === "") continue;
        const rank = ranks.get(entry.source);
        const only = rank !== undefined && { rank };
        if (entry.kind === "file") files.push({ ...entry.file, path, ...only });
        else if (entry.kind === "link") links.push({ path, target: entry.target, ...only });
        else if (entry.kind === "folder" && entry.isListed) folders.push({ path, mode: entry.mode });
      }
    // Each folder is listed after its subfolders.
    return { files, links, folders: folders.reverse() };
  }
}

/** Yields the parent folders of `place`, then the input's entries under that path. */
function* entriesAt({ entries }: LocalInput, place: string): Generator<readonly [string, InputEntry]> {
  if (entries.length === 0) return;
  for (const path of parentsOf(place))
    yield [path, { kind: "folder", path, source: "", mode: 0, isListed: false }];
  for (const entry of entries) yield [below(place, entry.path), entry];
}

/** Two entries at one path do not collide if both are folders, which merge, or if both are the same local file. */
const collide = (one: InputEntry, other: InputEntry): boolean =>
  one.source !== other.source && !(one.kind === "folder" && other.kind === "folder");

/** Ranks entries that share a path: content beats a symlink to it, and a folder with a mode beats one without. */
const entryPriority = (entry: InputEntry): number =>
  entry.kind === "link" ? 0 : entry.kind === "folder" && entry.isListed ? 2 : 1;
