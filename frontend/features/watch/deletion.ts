import { KEPT_FETCHED_SECONDS, KEPT_SECONDS, type RunStatus } from "@dekuper/protocol";
import { formatTime } from "../../ui/format-time.ts";

type SiteStatuses = readonly (Pick<RunStatus, "deletesAt" | "result"> | undefined)[];

/**
 * Returns the earliest time at which a provider deletes a run's files. A cached status may lack that time, which
 * is then assumed to be `seconds` after the run ended.
 */
function earliestDeletionTime(sites: SiteStatuses, seconds: number): number {
  const times = sites.flatMap(
    (site) => site?.deletesAt ?? (site?.result ? site.result.statement.endedAt + seconds : []),
  );
  return Math.min(...times);
}

/** Tells whether a provider may already have deleted the run's files. `now` is Unix time. */
export const mayBeDeleted = (sites: SiteStatuses, now: number): boolean =>
  earliestDeletionTime(sites, KEPT_FETCHED_SECONDS) <= now;

/** Describes how long the providers retain a run's files. Undefined if none of them has reported that the run is over. */
export function describeDeletion(sites: SiteStatuses, now: number, hasCopy = false): string | undefined {
  const at = earliestDeletionTime(sites, KEPT_SECONDS);
  if (!Number.isFinite(at)) return undefined;
  if (at <= now) return `The provider has deleted the files${hasCopy ? ", but this browser has them" : ""}.`;
  const date = formatTime(at);
  const isLatest = sites.some((site) => site?.result && site.deletesAt === undefined);
  const mayBeSooner = isLatest || (at > now + KEPT_FETCHED_SECONDS && sites.some((site) => site?.result));
  return `The provider deletes the files on ${date}${mayBeSooner ? ", or one day after they are all downloaded" : ""}.`;
}
