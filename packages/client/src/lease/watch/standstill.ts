import { isAbsent, loadingSeconds, type RunPhase, type RunStatus } from "@dekuper/protocol";

/** Time limit for a command to start, in seconds. */
const START_TIMEOUT_SECONDS = 180;
/** Extra time for a private image, which a node can pull only after the order. It matches the node's own timeout. */
const IMAGE_PULL_SECONDS = 420;

/** Checks whether the command has started. Unknown phases from newer releases count as started, so they never cause a stop. */
export const hasCommandStarted = (phase: RunPhase) => phase !== "waiting" && phase !== "starting";

/** Returns why the client should stop a run, or undefined if the run makes progress. */
export function stallReasonOf(
  phase: RunPhase,
  run: {
    /** How long no command has been running, in seconds. */
    readonly waitingFor: number;
    /** Time since the last output in the log, in seconds. */
    readonly silentFor: number;
    /** The size of the inputs and saved files that the node must first load into the pods. */
    readonly inputBytes: number;
    readonly isPrivate?: boolean | undefined;
    /** How long the spec allows the log to be silent, in seconds, or 0 for no limit. */
    readonly idle: number;
  },
): "never-started" | "stands-still" | undefined {
  const patience =
    START_TIMEOUT_SECONDS + (run.isPrivate ? IMAGE_PULL_SECONDS : 0) + loadingSeconds(run.inputBytes);
  if (!hasCommandStarted(phase) && run.waitingFor > patience) return "never-started";
  return phase === "running" && run.idle > 0 && run.silentFor > run.idle ? "stands-still" : undefined;
}

type ReadinessStatus = Pick<RunStatus, "phase" | "workers" | "links"> | undefined;

/**
 * Checks whether a site's workers are ready, but must wait for another site before the command can start. If all sites are
 * ready but some cannot reach each other, the one with the most broken connections is blamed (the last one, in a tie), and
 * the others count as waiting.
 */
export function isWaitingForOtherSite(statuses: readonly ReadinessStatus[], site: number): boolean {
  const isReady = (status: ReadinessStatus) =>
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
