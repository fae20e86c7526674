import { isAbsent, loadingSeconds, type RunPhase, type RunStatus } from "@dekuper/protocol";

/** Time limit for a command to start, in seconds. */
const START_SECONDS = 180;
/** Added for a private image, which no node pulls before it is hired. The node gives up after as long, seconds. */
const PULL_SECONDS = 420;

/** Tells whether the command is running or has run. A phase of a newer release counts as that, so it stops nothing. */
export const hasBegun = (phase: RunPhase) => phase !== "waiting" && phase !== "starting";

/** Returns why the client should stop a run, or undefined if the run makes progress. */
export function standstillOf(
  phase: RunPhase,
  run: {
    /** Time without a running command, seconds. */
    readonly waitingFor: number;
    /** Time since the last output in the log, in seconds. */
    readonly silentFor: number;
    /** Bytes that the node puts into the pods first: inputs and saved files. */
    readonly inputBytes: number;
    readonly isPrivate?: boolean | undefined;
    /** Maximum silence that the spec allows, in seconds. 0: no limit. */
    readonly idle: number;
  },
): "never-started" | "stands-still" | undefined {
  const patience = START_SECONDS + (run.isPrivate ? PULL_SECONDS : 0) + loadingSeconds(run.inputBytes);
  if (!hasBegun(phase) && run.waitingFor > patience) return "never-started";
  return phase === "running" && run.idle > 0 && run.silentFor > run.idle ? "stands-still" : undefined;
}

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
