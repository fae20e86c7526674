import { isAbsent, type RunStatus } from "@dekuper/protocol";

type Seen = Pick<RunStatus, "phase" | "workers" | "links"> | undefined;

/**
 * Tells whether a site has its workers, but waits for another site before the command can start. If all have their workers
 * and some do not reach each other, one site is the reason: the one with the most broken links, or the last such one.
 */
export function isHeldUp(statuses: readonly Seen[], site: number): boolean {
  const isReady = (status: Seen) =>
    status?.phase !== "over" && status?.workers.every((state) => !isAbsent({ state })) === true;
  if (!isReady(statuses[site])) return false;
  if (!statuses.every(isReady)) return true;
  const reaches = (from: number, to: number) =>
    statuses[from]?.links?.some((link) => link.site === to && link.isUp) === true;
  const sites = [...statuses.keys()];
  const broken = sites.map(
    (one) => sites.filter((other) => other !== one && !(reaches(one, other) && reaches(other, one))).length,
  );
  const most = Math.max(...broken);
  return most > 0 && broken.lastIndexOf(most) !== site;
}
