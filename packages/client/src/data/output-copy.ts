import {
  FolderTree,
  openIndex,
  openRoot,
  partOf,
  type SealPieces,
  type SourceFile,
  sealIndex,
  type TaskKey,
  type TreeIndex,
  type TreePart,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import type { SavedTree, SavedTrees } from "./saved-tree.ts";

/** Who wrote an entry of a result, and where. */
export interface Origin {
  readonly rank: number;
  /** True: into the working folder. Missing: into /output, or the pod's agent does not say. */
  readonly work?: true | undefined;
  /** True if the working folder and /output have the same file. */
  readonly isTwice?: true | undefined;
  /** True if a command had the file open for writing when it was copied. */
  readonly unfinished?: true | undefined;
}

/** Copies that release 0.1.0 made have no origin. */
type Copied<Entry> = Entry & { readonly origin?: Origin | undefined };

/** The last state of a run's output that a sink has. Paths are below `output/`. */
export interface OutputCopy {
  /** Of the run's data. */
  readonly salt: Hex;
  readonly files: readonly Copied<SourceFile>[];
  /** Files of the working folder whose path /output has too. */
  readonly shadowed: readonly Copied<SourceFile>[];
  readonly links: readonly Copied<TreeIndex["links"][number]>[];
  readonly folders: readonly Copied<TreeIndex["folders"][number]>[];
  /** Files that were changed or deleted on this machine. They are not in `files`, because the run did not write them so. */
  readonly edited: readonly string[];
  /** Seals the files. Default: this thread. */
  readonly sealer?: ((key: TaskKey) => SealPieces) | undefined;
}

/**
 * Turns a copy into the trees of these workers again. It reads each file now to name its parts, and again when they are
 * sent, so it needs no space. `workers`: number of all the run's workers.
 */
export async function sealCopy(
  key: TaskKey,
  copy: OutputCopy,
  { workers, isWanted }: { readonly workers: number; isWanted(rank: number): boolean },
  signal?: AbortSignal,
): Promise<SavedTrees> {
  const byRank = <Entry extends Copied<{ readonly path: string }>>(entries: readonly Entry[]) =>
    Map.groupBy(
      entries.map((entry) => placed(entry, workers)),
      ({ rank }) => rank,
    );
  const [files, links, folders] = [byRank(copy.files), byRank(copy.links), byRank(copy.folders)];
  const twice = copy.files.filter(({ origin }) => origin?.isTwice);
  const shadowed = byRank([...copy.shadowed, ...twice]);
  const trees: (SavedTree | undefined)[] = [];
  for (const rank of new Set([...files.keys(), ...links.keys(), ...folders.keys()])) {
    if (!isWanted(rank)) continue;
    const hidden = new Set<SourceFile>(shadowed.get(rank)?.map((file) => ({ ...file, work: true })));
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
    const index = {
      ...all,
      files: filesOf(false),
      ...(hidden.size > 0 && { shadowed: { files: filesOf(true), links: [], folders: [] } }),
    };
    const sealed = await sealIndex(key, index);
    trees[rank] = {
      root: sealed.root,
      index,
      parts: [...parts.slice(0, -ends.length), ...sealed.parts.map(partOf)],
    };
  }
  return Array.from(trees);
}

/** Returns an entry as its worker had it: see `layoutOf`. */
function placed<Entry extends Copied<{ readonly path: string }>>(entry: Entry, workers: number) {
  const named = Number(/^worker-([1-9]\d*)\//.exec(entry.path)?.[1] ?? 0);
  const { rank, work, unfinished }: Origin = entry.origin ?? { rank: named < workers ? named : 0 };
  return {
    ...entry,
    rank,
    work,
    unfinished,
    path: entry.path.slice(rank === 0 ? 0 : `worker-${rank}/`.length),
  };
}
