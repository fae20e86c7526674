/**
 * Merges the heads (newest snapshots) of a volume entry by entry, using only their indexes. Each entry has a version
 * stamp, `by`, that identifies the snapshot that last changed it. If a head descends from that snapshot but lacks the
 * entry, it must have changed or deleted the entry since. This gives a three-way merge without the common ancestor's
 * index.
 */
import {
  type Digest,
  hasStamp,
  joinLineages,
  type Lineage,
  lineageOf,
  stampOf,
  type TreeFile,
  type TreeIndex,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import type { TreeEntry } from "../saved-tree.ts";
import { conflictName } from "./conflicts.ts";
import type { VolumeSnapshot } from "./history.ts";

/** One head's version of an entry. */
interface EntryVersion {
  readonly entry: TreeEntry;
  readonly by: string;
  readonly taskId: Hex;
  /** The snapshot that stores the entry's content. A file's chunk numbers are indexes into `parts`. */
  readonly save: VolumeSnapshot;
  readonly parts: readonly Digest[];
}

export interface MergedTree {
  readonly index: TreeIndex;
  /** For each chunk in the index, a snapshot that stores it. */
  readonly sources: readonly VolumeSnapshot[];
}

const isFile = (entry: TreeEntry): entry is TreeFile => "size" in entry;
const isLink = (entry: TreeEntry): entry is TreeIndex["links"][number] => "target" in entry;
const isFolder = ({ entry }: EntryVersion): boolean => !isFile(entry) && !isLink(entry);
const mtimeOf = ({ entry }: EntryVersion): number => (isFile(entry) ? entry.mtime : 0);

function* versionsOf(
  save: VolumeSnapshot,
  { files, links, folders, parts }: TreeIndex,
): Iterable<EntryVersion> {
  const own = stampOf(save);
  for (const entries of [files, links, folders])
    for (const entry of entries) yield { entry, by: entry.by ?? own, taskId: save.taskId, save, parts };
}

/** Merges heads one at a time, so that only the result and one other index are in memory. */
export class VolumeMerger {
  /** The heads that are identical to the merged result. */
  equals: readonly VolumeSnapshot[] = [];
  #versions = new Map<string, readonly EntryVersion[]>();
  #lineage: Lineage = {};

  add(save: VolumeSnapshot, index: TreeIndex): void {
    const lineage = lineageOf(save);
    const merged = new Map<string, readonly EntryVersion[]>();
    let [isAsBefore, isAsSide] = [true, true];
    const settle = (path: string, before: readonly EntryVersion[], own?: EntryVersion): void => {
      const isShared = before.some(({ by }) => by === own?.by);
      const staying = before.filter(({ by }) => by === own?.by || !hasStamp(lineage, by));
      const isKept = staying.length === before.length;
      const isAdded = own && !isShared && !hasStamp(this.#lineage, own.by);
      if (isAdded) staying.push(own);
      if (staying.length > 0) merged.set(path, staying);
      isAsBefore &&= isKept && !isAdded;
      isAsSide &&= own ? staying.length === 1 && staying[0]?.by === own.by : staying.length === 0;
    };
    for (const own of versionsOf(save, index)) {
      settle(own.entry.path, this.#versions.get(own.entry.path) ?? [], own);
      this.#versions.delete(own.entry.path);
    }
    for (const [path, before] of this.#versions) settle(path, before);
    this.equals = [...(isAsBefore ? this.equals : []), ...(isAsSide ? [save] : [])];
    this.#versions = merged;
    this.#lineage = joinLineages([this.#lineage, lineage]);
  }

  /** Points unchanged files at the chunks of an older snapshot, so that its node does not have to fetch them again. */
  borrow(save: VolumeSnapshot, index: TreeIndex): void {
    for (const old of versionsOf(save, index)) {
      const { entry } = old;
      const versions = this.#versions.get(entry.path);
      if (versions === undefined || !isFile(entry)) continue;
      const lent = (now: EntryVersion): EntryVersion =>
        now.by === old.by && isFile(now.entry) && now.entry.size === entry.size
          ? { ...now, save, parts: old.parts, entry: { ...now.entry, parts: entry.parts } }
          : now;
      this.#versions.set(entry.path, versions.map(lent));
    }
  }

  /** Builds the merged tree. In a conflict, a folder keeps the path, or else the newest file does. The others are renamed. */
  tree(): MergedTree {
    const folders = parentFoldersOf(this.#versions.keys());
    const copies = new Set<string>();
    const isTaken = (path: string) => this.#versions.has(path) || folders.has(path) || copies.has(path);
    const tree = new TreeBuilder();
    for (const [path, all] of this.#versions) {
      for (const [at, version] of distinctVersions(all).entries()) {
        if (at === 0 && (isFolder(version) || !folders.has(path))) {
          tree.add(version, { path, by: version.by });
          continue;
        }
        const copy = conflictName(path, version.taskId, isTaken);
        copies.add(copy);
        // No snapshot has the file under this name, so omit the stamp. It then counts as written by the run that starts from
        // the merge.
        tree.add(version, { path: copy, by: undefined });
      }
    }
    return tree.finish();
  }
}

/**
 * Removes versions with duplicate content, and puts the one that keeps the path first. The choice among duplicates is
 * deterministic, because otherwise two merges could each drop the version that the other kept.
 */
function distinctVersions(versions: readonly EntryVersion[]): readonly EntryVersion[] {
  if (versions.length === 1) return versions;
  const sorted = versions.toSorted((one, other) => (one.by < other.by ? 1 : -1));
  return sorted
    .filter((one, at) => sorted.findIndex(({ entry }) => hasSameContent(entry, one.entry)) === at)
    .sort((one, other) => Number(isFolder(other)) - Number(isFolder(one)) || mtimeOf(other) - mtimeOf(one));
}

function hasSameContent(one: TreeEntry, other: TreeEntry): boolean {
  if (isFile(one) && isFile(other)) {
    const isEqual = one.sum && other.sum ? one.sum === other.sum : one.mtime === other.mtime;
    return one.size === other.size && (one.size === 0 || isEqual);
  }
  if (isLink(one) && isLink(other)) return one.target === other.target;
  return ![one, other].some((entry) => isFile(entry) || isLink(entry));
}

function parentFoldersOf(paths: Iterable<string>): Set<string> {
  const folders = new Set<string>();
  for (const path of paths)
    for (let end = path.lastIndexOf("/"); end > 0; end = path.lastIndexOf("/", end - 1)) {
      if (folders.has(path.slice(0, end))) break;
      folders.add(path.slice(0, end));
    }
  return folders;
}

class TreeBuilder {
  readonly #entries: Pick<TreeIndex, "files" | "links" | "folders"> = { files: [], links: [], folders: [] };
  readonly #numbers = new Map<Digest, number>();
  readonly #sources: VolumeSnapshot[] = [];

  add({ entry, save, parts: names }: EntryVersion, place: Pick<TreeEntry, "path" | "by">): void {
    const { files, links, folders } = this.#entries;
    if (isLink(entry)) links.push({ ...entry, ...place });
    else if (!isFile(entry)) folders.push({ ...entry, ...place });
    else {
      const parts = entry.parts.map(([part, offset, length]): TreeFile["parts"][number] => {
        const name = names[part] as Digest;
        if (!this.#numbers.has(name)) this.#numbers.set(name, this.#sources.push(save) - 1);
        return [this.#numbers.get(name) as number, offset, length];
      });
      files.push({ ...entry, ...place, parts });
    }
  }

  finish(): MergedTree {
    const parts = [...this.#numbers.keys()];
    return {
      index: { version: 1, parts, ...this.#entries, skipped: [], unnamed: 0 },
      sources: this.#sources,
    };
  }
}
