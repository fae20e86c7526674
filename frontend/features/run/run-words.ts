import { type RunSummary, stopWords } from "@dekuper/client";
import {
  type EndReason,
  formatSeconds,
  isKnownOutcome,
  type KnownOutcome,
  type Outcome,
  type ResultStatement,
} from "@dekuper/protocol";
import type { Tone } from "../../ui/notice.tsx";
import type { RunView } from "../watch/run-view.ts";

export interface RunWords {
  readonly title: string;
  readonly tone: Tone;
  /** What it means, or what comes next. */
  readonly text?: string | undefined;
  /** Its clock runs. */
  readonly isLive: boolean;
  readonly hasFailed: boolean;
}

const endingTitles: Readonly<Record<KnownOutcome, (exitCode: number) => string>> = {
  Success: () => "Done",
  NonZeroExit: (exitCode) => `Failed with exit code ${exitCode}`,
  OutOfMemory: () => "Failed: out of memory",
  TimeLimit: () => "Stopped at its time limit",
  Stopped: () => "Stopped",
  OutOfMoney: () => "Stopped: the balance was empty",
  CutOff: () => "Stopped: its providers lost each other",
};

const failures: readonly Outcome[] = ["NonZeroExit", "OutOfMemory"];

/** Says who stopped a run and why, as far as that is known. */
function stoppedWords(ended: EndReason | undefined): RunWords {
  const isByUser = ended?.reason === "requested" && (ended.by === "app" || ended.by === "command");
  const title = isByUser ? "Stopped by you" : "Stopped";
  return { title, text: ended && stopWords(ended), tone: "warning", isLive: false, hasFailed: false };
}

/** How a run ended, as its provider signed it. `ended` says why, if the outcome does not. */
export function endingWords(
  { outcome, exitCode }: Pick<ResultStatement, "outcome" | "exitCode">,
  ended?: EndReason,
): RunWords {
  if (outcome !== "Success" && ended?.reason === "task-disk-full") {
    const text = "The task wrote more than its storage holds.";
    return { title: "Failed: the disk was full", text, tone: "bad", isLive: false, hasFailed: true };
  }
  if (outcome === "Stopped") return stoppedWords(ended);
  const hasFailed = failures.includes(outcome);
  return {
    title: isKnownOutcome(outcome) ? endingTitles[outcome](exitCode) : `Ended: ${outcome}`,
    tone: hasFailed ? "bad" : outcome === "Success" ? "good" : "warning",
    isLive: false,
    hasFailed,
  };
}

/** Describes the state of a run. `now` is Unix time in seconds. `kept`: why it was stopped, as this browser remembers it. */
export function runWords(
  { state }: Pick<RunSummary, "state">,
  { status, ending, isLost, isReplacing, silentSince }: Partial<RunView>,
  now: number,
  kept?: EndReason,
): RunWords {
  const ended = status?.ended ?? kept;
  if (status?.result !== undefined) return endingWords(status.result.statement, ended);
  const live = (title: string, tone: Tone, text?: string): RunWords => ({
    title,
    tone,
    text,
    isLive: true,
    hasFailed: false,
  });
  const attempt = status === undefined || status.attempt < 2 ? undefined : `Attempt ${status.attempt}`;
  const over = { isLive: false, hasFailed: false };
  if (isReplacing)
    return live(
      "Looking for another provider",
      "warning",
      "The lost one is not paid any more. Keep this site open.",
    );
  if (state === "completed")
    return { ...over, title: "Ended", tone: "neutral", text: ended && stopWords(ended) };
  if (isLost === true)
    return { ...over, title: "The provider was lost", tone: "bad", text: ending, hasFailed: true };
  if (state === "left" || status?.left !== undefined)
    return { ...over, title: "Ended without a result", tone: "bad", text: ending, hasFailed: true };
  if (state === "stopped") {
    const { text = "", ...stopped } = stoppedWords(ended);
    return { ...stopped, text: `${text} The provider has a day to hand over the files.`.trim() };
  }
  if (silentSince !== undefined)
    return live(`No answer for ${formatSeconds(now - silentSince)}`, "warning", "You still pay.");
  if (ended?.reason === "requested")
    return live("Stopping", "warning", "You pay until the provider has saved the files.");
  if (status?.phase === "running" && status.startedAt !== undefined)
    return live(`Running for ${formatSeconds(Math.max(1, now - status.startedAt))}`, "good", attempt);
  if (status?.phase === "starting" && status.attempt > 0) return live("Starting again", "warning", attempt);
  if (status?.phase === "ending" || status?.phase === "over") return live("Saving the result", "info");
  if (status?.phase === "unknown") return live("In a state that this app does not know", "info");
  // The provider has not answered yet, or the run belongs to another account.
  if (status === undefined) return live("Ordered", "info");
  return live("Starting", "info");
}
