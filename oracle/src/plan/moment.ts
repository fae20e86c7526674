import type { Moment } from "../cluster/driver.ts";

/** How long the first save waits for workers that have written nothing, in seconds. Often only the first worker saves. */
export const FIRST_SAVE_SECONDS = 5;
/** Workers that stay at different saves for this long, or while the slowest is seen to go on so often, do not save together. */
export const APART = { seconds: 600, saves: 5 } as const;

/** What earlier looks at an attempt's workers have shown. Times in seconds. */
export interface Looks {
  /** Since when some workers have saved, and others have not. */
  readonly firstAt?: number | undefined;
  /** Since when they are at different saves, the count of the slowest, and how often that has changed. */
  readonly apart?: { readonly since: number; readonly count: number; readonly changes: number } | undefined;
}

export interface Verdict {
  /** True if the workers' files are those of one save. */
  readonly isWhole: boolean;
  /** Numbered folders that some worker has not finished. */
  readonly heldBack: readonly string[];
  readonly looks: Looks;
}

/** Decides whether the checkpoint folders of all workers, frozen at the same time, make a checkpoint. */
export function judgeMoment(moments: readonly Moment[], before: Looks, now: number): Verdict {
  const looks = { firstAt: firstAtOf(moments, before, now), apart: apartOf(moments, before, now) };
  const { firstAt, apart } = looks;
  const heldBack = heldBackOf(moments);
  const isInStep = apart === undefined || now - apart.since >= APART.seconds || apart.changes >= APART.saves;
  const isEarly =
    firstAt !== undefined && now - firstAt < FIRST_SAVE_SECONDS && !moments.every(({ hasEnded }) => hasEnded);
  // An older copy of a half-written file belongs only to the files that have not changed since.
  const isMixed = moments.some(({ isRepaired, hasNews }) => isRepaired && (hasNews || moments.length > 1));
  const isEmptied = moments.some(({ numbered }) =>
    Object.values(numbered).some((folders) => folders.every((folder) => heldBack.includes(folder))),
  );
  const isWhole =
    !moments.some(({ isSaving }) => isSaving) &&
    !isMixed &&
    !isEmptied &&
    ((isInStep && !isEarly) || moments.every(({ isFinished }) => isFinished));
  return { isWhole, heldBack, looks };
}

const hasSaved = ({ saves, numbered }: Moment): boolean => Object.keys({ ...saves, ...numbered }).length > 0;

/** Tells whether a worker has a part in the checkpoint, beside logs. */
export const takesPart = (moment: Moment): boolean => hasSaved(moment) || moment.heldBack.length > 0;

function firstAtOf(moments: readonly Moment[], { firstAt }: Looks, now: number): number | undefined {
  if (moments.every(hasSaved)) return undefined;
  return firstAt ?? (moments.some(hasSaved) ? now : undefined);
}

/** Workers that save together have written each series of files that they share equally often. */
function apartOf(moments: readonly Moment[], { apart }: Looks, now: number): Looks["apart"] {
  const counts = Map.groupBy(
    moments.flatMap(({ saves }) => Object.entries(saves)),
    ([series]) => series,
  );
  const uneven = [...counts.values()]
    .map((entries) => entries.map(([, count]) => count))
    .filter((all) => Math.min(...all) < Math.max(...all));
  if (uneven.length === 0) return undefined;
  const count = Math.max(...uneven.map((all) => Math.min(...all)));
  const { since = now, changes = 0 } = apart ?? {};
  return { since, count, changes: changes + Number(apart !== undefined && count > apart.count) };
}

/** A folder is unfinished if a worker says so, or if a worker's newest folder is one that came before it. */
function heldBackOf(moments: readonly Moment[]): string[] {
  if (moments.every(({ isFinished }) => isFinished)) return [];
  const lacking = moments.flatMap(({ numbered }) =>
    Object.entries(numbered).flatMap(([series, folders]) =>
      moments.flatMap((other) =>
        folders.slice(0, Math.max(0, folders.indexOf(other.numbered[series]?.[0] ?? ""))),
      ),
    ),
  );
  return [...new Set([...moments.flatMap(({ heldBack }) => heldBack.map(({ path }) => path)), ...lacking])];
}
