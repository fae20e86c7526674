import {
  decodeIndex,
  FolderTree,
  openIndex,
  openRoot,
  partOf,
  type SealPieces,
  type SourceFile,
  sealIndex,
  type TaskKey,
  type TreeFile,
  type TreeIndex,
  type TreePart,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { applyIndexCopy, INDEX_COPY_PATH } from "./index-copy.ts";
import type { SavedTree, SavedTrees } from "./saved-tree.ts";

/** Which worker wrote an entry of a result, and to which folder. */
export interface EntryOrigin {
  readonly rank: number;
  /** True for the working folder. Omitted for /output, or if the pod's agent does not record the folder. */
  readonly work?: true | undefined;
  /** True if the working folder and /output have the same file. */
  readonly isTwice?: true | undefined;
  /** True if a command had the file open for writing when it was copied. */
  readonly unfinished?: true | undefined;
}

/** The origin is optional, because copies made by release 0.1.0 do not record it. */
type WithOrigin<Entry> = Entry & { readonly origin?: EntryOrigin | undefined };

/** A sink's latest copy of a run's output. Paths are relative to `output/`. */
export interface OutputCopy {
  /** The salt of the key that encrypts the run's data. */
  readonly salt: Hex;
  readonly files: readonly WithOrigin<SourceFile>[];
  /** Working-folder files whose path also exists in /output, and those of the home and temporary folders. */
  readonly shadowed: readonly WithOrigin<SourceFile>[];
  readonly links: readonly WithOrigin<TreeIndex["links"][number]>[];
  /** @internal The links among those. */
  readonly shadowedLinks?: OutputCopy["links"];
  readonly folders: readonly WithOrigin<TreeIndex["folders"][number]>[];
  /** Files that were changed or deleted locally. `files` omits them, because they differ from what the run wrote. */
  readonly edited: readonly string[];
  /** Encrypts the files. By default, they are encrypted on the current thread. */
  readonly sealer?: ((key: TaskKey) => SealPieces) | undefined;
}

/**
 * Rebuilds the encrypted trees of the wanted workers from a local copy. To avoid using disk space, each file is read
 * twice: here to compute its chunks' digests, and again for the upload. `workers` is the run's total number of workers.
 */
export async function encryptOutputCopy(
  key: TaskKey,
  copy: OutputCopy,
  { workers, isWanted }: { readonly workers: number; isWanted(rank: number): boolean },
  signal?: AbortSignal,
): Promise<SavedTrees> {
  const byRank = <Entry extends WithOrigin<{ readonly path: string }>>(entries: readonly Entry[]) =>
    groupByRank(entries, workers);
  const [files, links, folders] = [byRank(copy.files), byRank(copy.links), byRank(copy.folders)];
  const twice = copy.files.filter(({ origin }) => origin?.isTwice);
  const shadowed = byRank([...copy.shadowed, ...twice]);
  const shadowedLinks = byRank(copy.shadowedLinks ?? []);
  const trees: (SavedTree | undefined)[] = [];
  for (const rank of new Set([
    ...files.keys(),
    ...links.keys(),
    ...folders.keys(),
    ...shadowed.keys(),
    ...shadowedLinks.keys(),
  ])) {
    if (!isWanted(rank)) continue;
    const indexCopy = shadowed.get(rank)?.find(({ path }) => path === INDEX_COPY_PATH);
    const hidden = new Set<SourceFile>(
      shadowed
        .get(rank)
        ?.filter((file) => file !== indexCopy)
        .map((file) => ({ ...file, work: true })),
    );
    const folder = {
      files: [...(files.get(rank) ?? []), ...hidden],
      links: (links.get(rank) ?? []).map(({ path, target, work }) => ({ path, target, work })),
      folders: (folders.get(rank) ?? []).map(({ path, mode, work }) => ({ path, mode, work })),
    };
    const tree = new FolderTree(key, folder, copy.sealer?.(key));
    const { root, parts, ends } = await tree.sealed(signal);
    const read = (name: Hex) => (ends.find((part) => part.name === name) as TreePart).seal();
    const all = await openIndex(key, await openRoot(key, root, read), read);
    const filesOf = (isHidden: boolean) =>
      all.files.filter((_, at) => hidden.has(tree.files[at] as SourceFile) === isHidden);
    const hiddenLinks = (shadowedLinks.get(rank) ?? []).map(({ path, target, work }) => ({
      path,
      target,
      work,
    }));
    const rebuilt = {
      ...all,
      files: filesOf(false),
      ...(hidden.size + hiddenLinks.length > 0 && {
        shadowed: { files: filesOf(true), links: hiddenLinks, folders: [] },
      }),
    };
    const index = indexCopy ? await applyIndexCopy(indexCopy, rebuilt) : rebuilt;
    const sealed = await sealIndex(key, index);
    trees[rank] = {
      root: sealed.root,
      index,
      parts: [...parts.slice(0, -ends.length), ...sealed.parts.map(partOf)],
    };
  }
  return Array.from(trees);
}

/**
 * Returns the workers' indexes of a local copy, without reading the files. `sources` has the content of each file that is
 * still as the run wrote it.
 */
export async function listOutputCopy(
  copy: OutputCopy,
  workers: number,
): Promise<{
  readonly indexes: readonly (TreeIndex | undefined)[];
  readonly sources: ReadonlyMap<TreeFile, SourceFile>;
}> {
  const byRank = <Entry extends WithOrigin<{ readonly path: string }>>(entries: readonly Entry[]) =>
    groupByRank(entries, workers);
  const [files, links, folders] = [byRank(copy.files), byRank(copy.links), byRank(copy.folders)];
  const shadowed = byRank([...copy.shadowed, ...copy.files.filter(({ origin }) => origin?.isTwice)]);
  const edited = byRank(copy.edited.map((path) => ({ path, mode: 0, mtime: 0, size: 0 })));
  const describe = ({ path, mode, mtime, size, work }: Omit<TreeFile, "parts">): TreeFile => ({
    path,
    mode,
    mtime,
    size,
    work,
    parts: [],
  });
  const indexes: (TreeIndex | undefined)[] = [];
  const sources = new Map<TreeFile, SourceFile>();
  for (const rank of new Set(
    [files, links, folders, shadowed, edited].flatMap((group) => [...group.keys()]),
  )) {
    const [shown = [], hidden = []] = [files.get(rank), shadowed.get(rank)];
    const indexCopy = hidden.find(({ path }) => path === INDEX_COPY_PATH);
    const index: TreeIndex = indexCopy
      ? decodeIndex(await indexCopy.read(0, indexCopy.size))
      : {
          version: 1,
          parts: [],
          files: [...shown, ...(edited.get(rank) ?? [])].map(describe),
          links: (links.get(rank) ?? []).map(({ path, target, work }) => ({ path, target, work })),
          folders: (folders.get(rank) ?? []).map(({ path, mode, work }) => ({ path, mode, work })),
          shadowed: { files: hidden.map((file) => describe({ ...file, work: true })) },
          skipped: [],
          unnamed: 0,
        };
    for (const [listed = [], found] of [
      [index.files, shown],
      [index.shadowed?.files, hidden],
    ] as const) {
      const byPath = new Map(listed.map((file) => [file.path, file]));
      for (const { rank: _, ...source } of found) {
        const file = byPath.get(source.path);
        if (file !== undefined) sources.set(file, source);
      }
    }
    indexes[rank] = index;
  }
  return { indexes: Array.from(indexes), sources };
}

const groupByRank = <Entry extends WithOrigin<{ readonly path: string }>>(
  entries: readonly Entry[],
  workers: number,
) =>
  Map.groupBy(
    entries.map((entry) => toWorkerEntry(entry, workers)),
    ({ rank }) => rank,
  );

/** Reverses `layoutOf`: returns an entry with its worker's rank and the path that it had on that worker. */
function toWorkerEntry<Entry extends WithOrigin<{ readonly path: string }>>(entry: Entry, workers: number) {
  const named = Number(/^worker-([1-9]\d*)\//.exec(entry.path)?.[1] ?? 0);
  const { rank, work, unfinished }: EntryOrigin = entry.origin ?? { rank: named < workers ? named : 0 };
  return {
    ...entry,
    rank,
    work,
    unfinished,
    path: entry.path.slice(rank === 0 ? 0 : `worker-${rank}/`.length),
  };
}
