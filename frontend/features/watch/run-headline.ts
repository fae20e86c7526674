import type { Phase, RunOverview } from "@dekuper/client";
import { describeStop, endKindOf, endRuleOf } from "@dekuper/client/internal/runs";
import { describeEndKind } from "@dekuper/client/internal/states";
import { formatSeconds } from "@dekuper/protocol";
import type { Tone } from "../../ui/notice.tsx";
import { type EndSummary, endOf, isInstalling, type RunView } from "./run-view.ts";

export interface RunHeadline {
  readonly title: string;
  /** The title without its running time, for the browser's tab. */
  readonly shortTitle?: string;
  readonly tone: Tone;
  /** Explains the state, or says what happens next. */
  readonly text?: string | undefined;
  /** True until the run has ended. */
  readonly isLive: boolean;
  readonly hasFailed: boolean;
}

type HeadlineInput = Pick<RunOverview, "state" | "phase" | "end" | "local" | "supervisor">;

const FINISHED_PHASES: readonly Phase[] = ["delivering", "warm", "ended"];

export function endHeadline({ kind, words }: EndSummary): RunHeadline {
  const { isFailure } = endRuleOf(kind);
  return {
    title: describeEndKind(kind).replace(/^./, (first) => first.toUpperCase()),
    text: words || undefined,
    tone: isFailure ? "bad" : kind === "succeeded" ? "good" : kind === "lead-ended" ? "neutral" : "warning",
    isLive: false,
    hasFailed: isFailure,
  };
}

/** Describes the state of a run. `now` is Unix time in seconds. `isFollowed` is false if the page does not ask the provider. */
export function runHeadline(
  run: HeadlineInput,
  view: Partial<RunView>,
  now: number,
  isFollowed = true,
): RunHeadline {
  const { status, silentSince, doing, phase = run.phase } = view;
  const end = view.end ?? (FINISHED_PHASES.includes(phase) && run.end?.words ? run.end : undefined);
  if (end !== undefined) return endHeadline(end);
  const ended = run.local?.stopReason;
  if (run.state === "stopped" && (ended !== undefined || phase === "ended")) {
    const words = `${describeStop(ended)} The provider has a day to hand over the files.`;
    return endHeadline({ kind: ended ? endKindOf({ ended }) : "stopped", words });
  }
  if (phase === "ended" || phase === "warm")
    // An unfinished record is about to be taken up, and its provider may still say why there is no result.
    return run.state === "left" && run.local?.isFinished !== false
      ? endHeadline({ kind: "abandoned", words: "" })
      : { title: "Ended", tone: "neutral", isLive: false, hasFailed: false };
  const live = (title: string, tone: Tone, text?: string): RunHeadline => ({
    title,
    tone,
    text,
    isLive: true,
    hasFailed: false,
  });
  const keepOpen = (text: string): string =>
    run.supervisor?.isController ? text : `${text} Keep this site open.`;
  if (phase === "waiting") return live("Waiting", "info");
  if (phase === "hiring") return live("Launching", "info", doing);
  if (phase === "moving")
    return live("Moving", "info", keepOpen(doing ?? "The run is moving to another provider."));
  if (phase === "replacing" && run.local?.wait.isPreempted)
    return live("Preempted", "warning", keepOpen(doing ?? "It resumes when a provider is free."));
  if (phase === "replacing")
    return live(
      "Replacing a lost provider",
      "warning",
      keepOpen(doing ?? "You no longer pay the lost provider."),
    );
  if (silentSince !== undefined)
    return {
      ...live(`No answer for ${formatSeconds(now - silentSince)}`, "warning", "Billing continues."),
      shortTitle: "No answer",
    };
  if (phase === "stopping" || status?.ended?.reason === "requested")
    return live("Stopping", "warning", keepOpen("You pay until the provider has saved the files."));
  // A provider that has left has no result to save. The supervisor has yet to decide whether another takes the run.
  if (status?.left !== undefined && status.result === undefined)
    return { ...endHeadline(endOf(status)), isLive: true, hasFailed: false };
  const attempt = status === undefined || status.attempt < 2 ? undefined : `Attempt ${status.attempt}`;
  if (phase === "delivering" || status?.phase === "ending" || status?.phase === "over")
    return live("Saving the result", "info");
  if (isInstalling(view))
    return live("Installing packages", "info", "The command starts next. This time is billed.");
  if (status?.phase === "running" && status.startedAt !== undefined)
    return {
      ...live(`Running for ${formatSeconds(Math.max(1, now - status.startedAt))}`, "good", attempt),
      shortTitle: "Running",
    };
  if (status?.phase === "starting" && status.attempt > 0) return live("Starting again", "warning", attempt);
  if (status?.phase === "unknown") return live("In a state that this app does not know", "info");
  if (status !== undefined) return live("Starting", "info");
  return isFollowed
    ? live("Connecting", "info", "The provider has not answered yet.")
    : live("Ordered", "info");
}
