/**
 * A script that numbers its saves, as in `checkpoint-200/` or `model_200.pt`, has its previous save in the same snapshot.
 * Going back to it means leaving out the newest, as its user would at home.
 */

import type { TaskKey, TreeFile } from "@dekuper/protocol";
import { LARGE_FILE_BYTES, lastWriteOf } from "@dekuper/protocol";
import { entriesOf, mapTreeEntries, type SavedTrees } from "../../data/saved-tree.ts";
import { filesIn, type SavedFolder, type SiteTrees, stateFilesIn, withoutNumbers } from "./saves.ts";

/** The newest of several numbered saves. */
export interface NumberedSave {
  readonly folder: SavedFolder;
  /** Its files or folders, each with the counterpart in the save before. */
  readonly paths: ReadonlyMap<string, string | undefined>;
  /** The files of the save before. */
  readonly before: readonly TreeFile[];
  /** The names of those that it lacks. */
  readonly missing: readonly string[];
}

/** Numbers that do not count saves: those of a save's shards, and metrics such as a loss. */
const OTHER_NUMBER = /(rank|shard|part|worker|chunk)[-_]?\d+|\d+-of-\d+|^__\d+_\d+|\d+\.\d+/gi;
const numerically = new Intl.Collator("en", { numeric: true });

/** A numbered file or folder, with the files at or below it. */
interface Member {
  readonly path: string;
  readonly parent: string;
  /** The path with a placeholder for each number in the last name. */
  readonly series: string;
  /** The numbers in that name, such as `3 1200` for an epoch and a step. */
  readonly numbers: string;
  readonly files: TreeFile[];
  readonly ranks: Set<number>;
}

/** The last two members of a series. */
interface Series {
  readonly newest: Member;
  readonly before: Member;
  readonly writtenAt: number;
}

/** Finds the numbered save that was written last, if there is one before it. */
export function newestNumberedSave(trees: SiteTrees): NumberedSave | undefined {
  // A script that uses CHECKPOINT_DIR has its saves there, and numbered files elsewhere are its results.
  const folder = stateFilesIn(trees.checkpoint).length > 0 ? "checkpoint" : "output";
  const state = new Set(stateFilesIn(trees[folder]));
  const members = numberedMembersOf(trees[folder]);
  const [last] = seriesOfSaves(members, state).sort(
    (one, other) => other.writtenAt - one.writtenAt || other.newest.path.length - one.newest.path.length,
  );
  if (last === undefined) return undefined;
  const saveOf = ({ parent, numbers }: Member): Member[] =>
    members.filter((member) => member.parent === parent && member.numbers === numbers);
  const [newest, before] = [saveOf(last.newest), saveOf(last.before)];
  const writtenAt = Math.max(last.writtenAt, lastWriteOf(newest.flatMap(({ files }) => files)));
  const own = contentsOf(newest);
  const missing = [...contentsOf(before)].flatMap(([shape, names]) =>
    names.slice(own.get(shape)?.length ?? 0),
  );
  // If the script has saved something else since, complete files are more likely a data set.
  const isSuperseded = [...state].some(({ size, mtime }) => size >= LARGE_FILE_BYTES && mtime > writtenAt);
  if (isSuperseded && missing.length === 0) return undefined;
  return {
    folder,
    paths: new Map(
      newest.map(({ path, series }) => [path, before.find((one) => one.series === series)?.path]),
    ),
    before: before.flatMap(({ files }) => files),
    missing,
  };
}

function seriesOfSaves(members: readonly Member[], state: ReadonlySet<TreeFile>): Series[] {
  const twinKeyOf = (member: Member): string => withoutNumbers(member.parent) + nameOf(member);
  const twins = Map.groupBy(members, twinKeyOf);
  return [...Map.groupBy(members, ({ series }) => series).values()].flatMap((series) => {
    const [newest] = series.sort((one, other) => numerically.compare(other.numbers, one.numbers));
    // Files of different workers are shards, not successive saves.
    const before = series.find(
      ({ numbers, ranks }) =>
        numbers !== newest?.numbers && [...ranks].some((rank) => newest?.ranks.has(rank)),
    );
    if (newest === undefined || !before?.files.some((file) => state.has(file))) return [];
    // So are files that recur in each folder of another series, such as `checkpoint-200/rng_1.pth`.
    if (newest.files[0]?.path === newest.path && twins.get(twinKeyOf(newest))?.length !== 1) return [];
    return { newest, before, writtenAt: lastWriteOf([...before.files, ...newest.files]) };
  });
}

const nameOf = ({ path }: { readonly path: string }): string => path.slice(path.lastIndexOf("/") + 1);

/** Groups the names of a save's files so that the groups of two saves can be compared. */
function contentsOf(save: readonly Member[]): Map<string, string[]> {
  const paths = new Set(save.flatMap(({ files }) => files.map(({ path }) => path)));
  const groups = [...Map.groupBy(paths, withoutNumbers)];
  return new Map(groups.map(([shape, group]) => [shape, group.map((path) => nameOf({ path }))]));
}

function numberedMembersOf(trees: SavedTrees): Member[] {
  const members = new Map<string, Member>();
  for (const [rank, tree] of trees.entries())
    for (const entry of tree ? entriesOf(tree.index) : []) {
      let parent = "";
      for (const name of entry.path.split("/")) {
        const path = parent + name;
        const numbers = !members.has(path) && name.replace(OTHER_NUMBER, "").match(/\d+/g)?.join(" ");
        if (numbers)
          members.set(path, {
            path,
            parent,
            series: parent + withoutNumbers(name),
            numbers,
            files: [],
            ranks: new Set(),
          });
        members.get(path)?.ranks.add(rank);
        if ("size" in entry) members.get(path)?.files.push(entry);
        parent = `${path}/`;
      }
    }
  return [...members.values()];
}

const isPartOf = ({ paths }: NumberedSave, path: string): boolean =>
  [...paths.keys()].some((own) => `${path}/`.startsWith(`${own}/`));

/** Tells whether a snapshot has all of the save before this one, and nothing of this one if that is incomplete. */
export function endsWithSaveBefore(trees: SiteTrees, save: NumberedSave): boolean {
  const sizes = new Set(filesIn(trees[save.folder]).map(({ path, size }) => `${size} ${path}`));
  const hasBegun = trees[save.folder].some(
    (tree) => tree && entriesOf(tree.index).some(({ path }) => isPartOf(save, path)),
  );
  return (
    save.before.every(({ path, size }) => sizes.has(`${size} ${path}`)) &&
    !(hasBegun && save.missing.length > 0)
  );
}

/** Leaves out a save. Symlinks to it, such as `latest`, then point to the save before. */
export async function withoutSave(key: TaskKey, trees: SiteTrees, save: NumberedSave): Promise<SiteTrees> {
  const renamed = new Map(
    [...save.paths].map(([path, before = path]) => [nameOf({ path }), nameOf({ path: before })]),
  );
  const edit = (folder: SavedFolder): Promise<SavedTrees> =>
    Promise.all(
      trees[folder].map(
        (tree) =>
          tree &&
          mapTreeEntries(key, tree, (entry) => {
            if (folder === save.folder && isPartOf(save, entry.path)) return undefined;
            if (!("target" in entry)) return entry;
            return { ...entry, target: entry.target.replace(/[^/]+/g, (name) => renamed.get(name) ?? name) };
          }),
      ),
    );
  return { checkpoint: await edit("checkpoint"), output: await edit("output") };
}
