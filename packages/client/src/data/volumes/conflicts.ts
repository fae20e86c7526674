/** The names under which a volume keeps both sides of a conflict, and the words that tell of them. */
import type { TreeIndex } from "@dekuper/protocol";
import type { Hex } from "viem";

/** Runs that did not know of each other have changed the same path of a volume. */
export interface VolumeConflict {
  /** It has what was written last. */
  readonly path: string;
  /** It has the other side, and its name ends with the id of that run. */
  readonly copy: string;
}

const COPY = /\.conflict-0x[0-9a-f]{8}(-\d+)?$/;
/** Limits of a file's name and of a tree's path, in bytes. */
const [MAX_NAME, MAX_PATH] = [255, 1_024];
/** Number of conflicts that a message names. */
const NAMED = 3;

const bytesOf = (text: string): number => new TextEncoder().encode(text).length;

/** Returns a free path for the side of a run. The mark comes last, so that a pattern such as `*.pt` does not find both. */
export function conflictName(path: string, taskId: Hex, isTaken: (path: string) => boolean): string {
  for (let number = 1; ; number++) {
    const mark = `.conflict-${taskId.slice(0, 10)}${number > 1 ? `-${number}` : ""}`;
    const letters = [...path];
    const fits = (copy: string) =>
      bytesOf(copy) <= MAX_PATH && bytesOf(copy.slice(copy.lastIndexOf("/") + 1)) <= MAX_NAME;
    while (!fits(letters.join("") + mark)) letters.pop();
    if (!isTaken(letters.join("") + mark)) return letters.join("") + mark;
  }
}

/** A conflict lasts until its copy is deleted or renamed. */
export function conflictsIn({ files, links }: Pick<TreeIndex, "files" | "links">): VolumeConflict[] {
  return [...files, ...links]
    .filter(({ path }) => COPY.test(path))
    .map(({ path }) => ({ path: path.replace(COPY, ""), copy: path }));
}

/** Says where both sides are. `folder`: where the task has the volume. */
export function describeConflict(
  volume: string,
  conflicts: readonly VolumeConflict[],
  folder?: string,
): string {
  const placed = (path: string) => (folder === undefined ? path : `${folder}/${path}`);
  const named = conflicts
    .slice(0, NAMED)
    .map(({ path, copy }) => `${placed(path)} has the later side, and ${placed(copy)} the earlier one.`);
  const more = conflicts.length - named.length;
  return [
    `Conflict in the volume ${volume}: runs have changed the same file at the same time.`,
    ...named,
    ...(more > 0 ? [`\`dekuper volume list --json\` names ${more} more.`] : []),
    "To settle it, delete or rename the copy in a run.",
  ].join(" ");
}
