import { KEPT_FETCHED_SECONDS, KEPT_SECONDS, type RunStatus } from "@dekuper/protocol";

type Sites = readonly (Pick<RunStatus, "deletesAt" | "result"> | undefined)[];

/** Returns when the first provider deletes a run's files. One up to release 0.2.0 names no time: then it is `seconds` after the end. */
function firstOf(sites: Sites, seconds: number): number {
  const times = sites.flatMap(
    (site) => site?.deletesAt ?? (site?.result ? site.result.statement.endedAt + seconds : []),
  );
  return Math.min(...times);
}

/** `now` is Unix time. */
export const mayBeDeleted = (sites: Sites, now: number): boolean =>
  firstOf(sites, KEPT_FETCHED_SECONDS) <= now;

/** Says until when the providers keep a run's files. Undefined if they have not said that it is over. */
export function describeDeletion(sites: Sites, now: number, hasCopy = false): string | undefined {
  const at = firstOf(sites, KEPT_SECONDS);
  if (!Number.isFinite(at)) return undefined;
  if (at <= now) return `The provider has deleted the files${hasCopy ? ", but this browser has them" : ""}.`;
  const date = new Date(at * 1000).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
  const isLatest = sites.some((site) => site?.result && site.deletesAt === undefined);
  const mayBeSooner = isLatest || (at > now + KEPT_FETCHED_SECONDS && sites.some((site) => site?.result));
  return `The provider deletes the files on ${date}${mayBeSooner ? ", or one day after they are all downloaded" : ""}.`;
}
