/** Names the copies that preserve both versions of a conflicting file in a volume, and describes conflicts to the user. */
import type { TreeIndex } from "@dekuper/protocol";
import type { Hex } from "viem";

/** A path in a volume that several runs changed independently of each other. */
export interface VolumeConflict {
  /** The original path, which holds the most recently written version. */
  readonly path: string;
  /** The path of the other version. It ends with the id of the run that wrote it. */
  readonly copy: string;
}

const CONFLICT_SUFFIX = /\.conflict-0x[0-9a-f]{8}(-\d+)?$/;
/** The maximum lengths of a file name and of a path in a tree, in bytes. */
const [MAX_NAME, MAX_PATH] = [255, 1_024];
const MAX_LISTED_CONFLICTS = 3;

const utf8Length = (text: string): number => new TextEncoder().encode(text).length;

/** Returns an unused path for a run's version of a file. The suffix follows the extension, so `*.pt` does not match both. */
export function conflictName(path: string, taskId: Hex, isTaken: (path: string) => boolean): string {
  for (let number = 1; ; number++) {
    const mark = `.conflict-${taskId.slice(0, 10)}${number > 1 ? `-${number}` : ""}`;
    const letters = [...path];
    const fits = (copy: string) =>
      utf8Length(copy) <= MAX_PATH && utf8Length(copy.slice(copy.lastIndexOf("/") + 1)) <= MAX_NAME;
    while (!fits(letters.join("") + mark)) letters.pop();
    if (!isTaken(letters.join("") + mark)) return letters.join("") + mark;
  }
}

/** A conflict lasts until its copy is deleted or renamed. */
export function conflictsIn({ files, links }: Pick<TreeIndex, "files" | "links">): VolumeConflict[] {
  return [...files, ...links]
    .filter(({ path }) => CONFLICT_SUFFIX.test(path))
    .map(({ path }) => ({ path: path.replace(CONFLICT_SUFFIX, ""), copy: path }));
}

/** Tells the user where both versions of each file are. `folder` is the volume's mount path in the task. */
export function describeConflict(
  volume: string,
  conflicts: readonly VolumeConflict[],
  folder?: string,
): string {
  const placed = (path: string) => (folder === undefined ? path : `${folder}/${path}`);
  const named = conflicts
    .slice(0, MAX_LISTED_CONFLICTS)
    .map(({ path, copy }) => `${placed(path)} has the later side, and ${placed(copy)} the earlier one.`);
  const more = conflicts.length - named.length;
  return [
    `Conflict in the volume ${volume}: runs have changed the same file at the same time.`,
    ...named,
    ...(more > 0 ? [`\`dekuper volume list --json\` names ${more} more.`] : []),
    "To settle it, delete or rename the copy in a run.",
  ].join(" ");
}
