import { joinAlerts, type Outcome, type ResultStatement, type RunStatus, runPhases } from "@dekuper/protocol";

/**
 * Outcomes in order of precedence: the first that any site reports is the run's outcome. An unknown outcome outranks them
 * all.
 */
const OUTCOME_PRECEDENCE: readonly Outcome[] = [
  "NonZeroExit",
  "OutOfMemory",
  "Diverged",
  "TimeLimit",
  "OutOfMoney",
  "CutOff",
  "Stopped",
  "Success",
];

/**
 * Merges the statuses of a run's sites into one. The phase is that of the least advanced site, and `decisive` picks the
 * result. Workers on nodes that have not responded yet are `pending`. Set `isEnded` if all leases are over, even if some
 * nodes have not reported that.
 */
export function mergeSiteStatuses(
  statuses: readonly (RunStatus | undefined)[],
  isEnded = false,
): RunStatus | undefined {
  const known = statuses.filter((status) => status !== undefined);
  const [first] = known;
  if (first === undefined || statuses.length === 1) return first;
  const phases = statuses.map((status) => {
    const { phase = "waiting" } = status ?? {};
    return runPhases.indexOf(phase === "unknown" ? "running" : phase);
  });
  const phase = isEnded ? "over" : (runPhases[Math.min(...phases)] ?? "waiting");
  const of = (field: "startedAt" | "lastLogAt" | "fundedUntil" | "drainAt") =>
    known.flatMap((status) => status[field] ?? []);
  const traffic = known.flatMap((status) => status.traffic ?? []);
  const results = known.flatMap((status) => status.result ?? []);
  const left = known.find((status) => status.left !== undefined)?.left;
  const ended = decidingStatusOf(known)?.ended;
  const alerts = joinAlerts(known.flatMap((status) => status.alerts ?? []));
  const isOver = phase === "over";
  return {
    phase,
    attempt: Math.max(...known.map(({ attempt }) => attempt)),
    workers: statuses.flatMap((status) => status?.workers ?? first.workers.map(() => "pending" as const)),
    ...(of("startedAt").length > 0 && { startedAt: Math.max(...of("startedAt")) }),
    ...(of("lastLogAt").length > 0 && { lastLogAt: Math.max(...of("lastLogAt")) }),
    ...(of("fundedUntil").length > 0 && { fundedUntil: Math.min(...of("fundedUntil")) }),
    ...(of("drainAt").length > 0 && { drainAt: Math.min(...of("drainAt")) }),
    ...(alerts.length > 0 && { alerts }),
    ...(traffic.length > 0 && {
      traffic: {
        sent: traffic.reduce((sum, { sent }) => sum + sent, 0),
        received: traffic.reduce((sum, { received }) => sum + received, 0),
      },
    }),
    ...(isOver &&
      results.length > 0 && {
        result: {
          ...decidingResultOf(results),
          deliveryBytes: results.reduce((sum, { deliveryBytes }) => sum + deliveryBytes, 0),
        },
      }),
    ...(isOver && left && { left }),
    ...(isOver && ended && { ended }),
  };
}

/** Returns the status of the site that decides how a run ended. One that only followed another's end comes last. */
function decidingStatusOf(all: readonly RunStatus[]): RunStatus | undefined {
  const follows = ({ ended }: RunStatus): number => Number(ended?.reason === "other-provider-ended");
  const statuses = all.toSorted((one, other) => follows(one) - follows(other));
  const results = statuses.flatMap((status) => (status.result ? { ...status.result, status } : []));
  return results.length > 0
    ? decidingResultOf(results).status
    : statuses.find(({ ended }) => ended !== undefined);
}

/** Returns the result that decides how a run ended: the first in the order of `OUTCOME_PRECEDENCE`. `results` must not be empty. */
export function decidingResultOf<Result extends { readonly statement: Pick<ResultStatement, "outcome"> }>(
  results: readonly Result[],
): Result {
  const placeOf = ({ statement }: Result) => OUTCOME_PRECEDENCE.indexOf(statement.outcome);
  return results.reduce((first, other) => (placeOf(other) < placeOf(first) ? other : first));
}
