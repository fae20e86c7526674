/**
 * Counts the members that wait on another machine. They have no order and no note, so all that shows of them is the number
 * in the notes of those that have started.
 */

import { formatCount } from "../../task/trials.ts";
import type { InternalOverview } from "../overview.ts";
import type { RecordHead, Trial } from "../record.ts";

/** The members of another machine's group that no provider knows. */
export interface NotStarted {
  readonly count: number;
  /** True if the group has been stopped, so that they never will start. */
  readonly isStopped: boolean;
  /** @internal The newest submission that this machine knows of. Missing if it has launched the group itself. */
  readonly submission?: Trial["submission"];
}

type Member = Pick<RecordHead, "name" | "createdAt"> & {
  readonly trial?: Pick<Trial, "submission"> | undefined;
};

/** `members` must include the deleted ones, which keep the time of their submission. */
export function notStartedIn(members: readonly Member[]): NotStarted {
  const submissions = members.flatMap(({ trial }) => trial?.submission ?? []);
  const submission = submissions.reduce<Trial["submission"]>(
    (newest, one) => (newest === undefined || one.at > newest.at ? one : newest),
    undefined,
  );
  if (submission === undefined) return { count: 0, isStopped: false };
  const { at, launches } = submission;
  const started = new Set(members.flatMap(({ name, createdAt }) => (createdAt === at ? name : [])));
  const isStopped = submissions.some((one) => one.at === at && one.isStopped);
  return { count: Math.max(0, launches - started.size), isStopped, submission };
}

/** `listed` may have the runs of any group, and must include the deleted ones. */
export const notStartedOf = (listed: readonly InternalOverview[], groupId: string): NotStarted =>
  notStartedIn(
    listed.flatMap(({ record }) =>
      record && (record.trial?.sweepId ?? record.deletion?.groupId) === groupId ? record : [],
    ),
  );

/** Tells whether another machine may still start members, so that the group can be stopped. */
export const mayStartMore = ({ count, isStopped }: NotStarted): boolean => count > 0 && !isStopped;

/** Says what becomes of the members that have not started, if there are any. `noun` is `job` or `trial`. */
export function describeNotStarted({ count, isStopped }: NotStarted, noun: string): string | undefined {
  if (count === 0) return undefined;
  const subject = `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
  return isStopped
    ? `${subject} ${count === 1 ? "was" : "were"} cancelled by the stop.`
    : `${subject} ${count === 1 ? "has" : "have"} not started, as far as the providers know. Only the machine that submitted ${count === 1 ? "it" : "them"} can launch ${count === 1 ? "it" : "them"}.`;
}
