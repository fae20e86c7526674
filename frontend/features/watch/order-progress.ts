import type { RunOverview } from "@dekuper/client";
import { describeExpectedCapacity, formatProviderNames, type StartProgress } from "@dekuper/client/internal";
import { formatBytes } from "@dekuper/protocol";
import { isAbandonedOrder } from "./run-states.ts";

/** Describes the progress of a run that is not on the chain yet. Only the ordering tab knows `doing`, the current step. */
export function describeOrder(run: RunOverview, doing?: string): string {
  const { pending, retries, phase } = run.record ?? {};
  if (isAbandonedOrder(run)) return "This order was left unfinished. Nothing is paid.";
  if (run.supervisor?.isController) return "Its controller has not reported a machine yet.";
  if (pending) return "Waiting for the chain. After a reload, that can take two minutes.";
  if (phase === "waiting" && retries?.hire) {
    const room = describeExpectedCapacity(retries.hire.error, Date.now() / 1000);
    return `Waiting for a free machine at this price. Waiting costs nothing.${room ? ` ${room}` : ""}`;
  }
  return `${doing ?? "Looking for a machine."} This step costs nothing.`;
}

export function describeProgress(progress: StartProgress): string | undefined {
  switch (progress.step) {
    case "preparing":
      return `${progress.provider}: ${progress.doing.replace(/\.?$/, ".")}`;
    case "sending":
      return `Uploading to ${progress.provider}: ${formatBytes(progress.sent)} of ${formatBytes(progress.total)}.`;
    case "failed":
      return `${progress.provider} failed: ${progress.words}. Trying the next one.`;
    case "ordering":
      return `Ordering at ${formatProviderNames(progress)}.`;
    default:
      return undefined;
  }
}
