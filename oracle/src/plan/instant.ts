import type { Moment } from "../cluster/driver.ts";
import type { SnapshotKind } from "../journal/leases.ts";

/** A snapshot is forced after this wait, in seconds. The first one waits longer for a save of large files. */
export const FORCE_SECONDS = { usual: 60, large: 300 } as const;
/** Without a step after it, a save that no earlier one explains counts as complete after so many quiet seconds. */
export const QUIET_SECONDS = { alone: 2, usual: 4, large: 45 } as const;
/** Workers that stay at different saves for this long, or while the slowest is seen to go on so often, do not save together. */
export const APART = { seconds: 600, saves: 5 } as const;

/** Since when workers have been at different saves, the count of the slowest, and how often that has changed. */
export interface Apart {
  readonly since: number;
  readonly count: number;
  readonly changes: number;
}

/** Times are in Unix seconds. */
export interface Circumstances {
  readonly now: number;
  /** When the search for an instant began. */
  readonly since: number;
  /** When the log last named a new step. */
  readonly steppedAt?: number | undefined;
  /** The task's `grace`, which is about as long as its save. */
  readonly graceSeconds: number;
  /** The kind of the snapshot that a restart would take. */
  readonly current?: SnapshotKind | undefined;
  readonly apart?: Apart | undefined;
}

/** Returns the kind of a snapshot of these workers, or undefined if it should wait for a better instant. */
export function judgeInstant(moments: readonly Moment[], facts: Circumstances): SnapshotKind | undefined {
  const { now, since, steppedAt, graceSeconds, current, apart } = facts;
  const all = moments.map((moment) => activityOf(moment, moments));
  const has = (phase: string): boolean => all.some((one) => one.phase === phase);
  const isApart = apart !== undefined && now - apart.since < APART.seconds && apart.changes < APART.saves;

  if (moments.every(({ hasEnded }) => hasEnded)) {
    const end = current === "commit" ? current : "end"; // the next attempt waits for commits too
    if (all.every(({ phase }) => phase === "finished")) return end;
    if (has("starting")) return "unsaved";
    if (has("saving") || isApart) return "cut";
    const haveSaversFinished = moments.every(({ isFinished, saves }) => isFinished || isBlank(saves));
    if (has("finished") && !has("unsure") && haveSaversFinished) return end;
    if (current === "commit") return "unsaved";
    return has("unsure") ? "forced" : "preferred";
  }

  if (has("starting")) return undefined;
  if (moments.some(({ isCommitting }) => isCommitting)) return "commit";
  if (current === "commit") return undefined;
  const isAlone = moments.length === 1 && steppedAt === undefined;
  const isSettled = ({ phase, quietMs, isLarge }: Activity): boolean => {
    if (phase !== "unsure") return phase !== "saving";
    const patience = isLarge && steppedAt !== undefined ? "large" : isAlone ? "alone" : "usual";
    return (steppedAt ?? 0) > now - quietMs / 1000 || quietMs / 1000 >= QUIET_SECONDS[patience];
  };
  if (all.every(isSettled) && !isApart) return "preferred";
  const isLong = current !== "forced" && all.some(({ isLarge }) => isLarge);
  const patience = isLong ? Math.max(FORCE_SECONDS.large, graceSeconds) : FORCE_SECONDS.usual;
  return now - since >= patience ? "forced" : undefined;
}

/** Workers that save together have written each series of files that they share equally often. */
export function apartOf(
  moments: readonly Moment[],
  before: Apart | undefined,
  now: number,
): Apart | undefined {
  const counts = Map.groupBy(
    moments.flatMap(({ saves }) => Object.entries(saves)),
    ([series]) => series,
  );
  const uneven = [...counts.values()]
    .map((entries) => entries.map(([, count]) => count))
    .filter((all) => Math.min(...all) < Math.max(...all));
  if (uneven.length === 0) return undefined;
  const count = Math.max(...uneven.map((all) => Math.min(...all)));
  const { since = now, changes = 0 } = before ?? {};
  return { since, count, changes: changes + Number(before !== undefined && count > before.count) };
}

type Activity = NonNullable<Moment["activity"]>;

/** An agent of release 0.3.0 edits its copy during a save, so any sign of that counts as saving. */
function activityOf(moment: Moment, all: readonly Moment[]): Activity {
  const { activity, isSaving, isRepaired, isFinished, heldBack, numbered } = moment;
  if (activity !== undefined) return activity;
  const isAhead = Object.entries(numbered).some(([series, [newest]]) =>
    all.some((other) => (other.numbered[series]?.[0] ?? newest) !== newest),
  );
  const phase = isSaving || isRepaired || heldBack.length > 0 || isAhead ? "saving" : "calm";
  return { phase: isFinished ? "finished" : phase, quietMs: 0, isLarge: true, events: 0 };
}

const isBlank = (saves: Moment["saves"]): boolean => Object.keys(saves).length === 0;
