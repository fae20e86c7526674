import type { RunOverview } from "@dekuper/client";
import type { StartProgress } from "@dekuper/client/internal/offers";
import {
  describeExpectedCapacity,
  formatProviderNames,
  isAbandonedOrder,
} from "@dekuper/client/internal/runs";
import { formatBytes } from "@dekuper/protocol";
import type { RunView } from "./run-view.ts";

/** Describes the progress of a run that is not on the chain yet. Only the ordering tab has a `view` of its steps. */
export function describeOrder(run: RunOverview, view: Pick<RunView, "doing" | "isOrderSent"> = {}): string {
  const { wait, phase, launched } = run.local ?? {};
  if (isAbandonedOrder(run)) return "This order was left unfinished. Nothing is paid.";
  if (run.supervisor?.isController) return "Its controller has not reported a machine yet.";
  if (launched || view.isOrderSent)
    return "The order is sent. Billing starts once the chain has it, and the command starts only while this site is open.";
  if (phase === "waiting" && wait?.refusal) {
    const room = describeExpectedCapacity(wait.refusal, Date.now() / 1000);
    return `Waiting for a free machine at this price. Waiting costs nothing.${room ? ` ${room}` : ""}`;
  }
  return `${view.doing ?? "Looking for a machine."} This step costs nothing.`;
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
