import { type RunSummary, stopWords } from "@dekuper/client";
import {
  type EndReason,
  formatSeconds,
  HAND_OVER_SECONDS,
  isKnownOutcome,
  type KnownOutcome,
  type Outcome,
  type ResultStatement,
  worth,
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
    const text = "The task wrote more than its storage holds. Raise Storage under More options.";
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

/** Usual maximum time from the order to the start of the command, in seconds. */
const STARTED_SECONDS = 60;

/** Describes the state of a run. `now` is Unix time in seconds. `kept`: why it was stopped, as this browser remembers it. */
export function runWords(
  { state, orderedAt }: Pick<RunSummary, "state" | "orderedAt">,
  { status, ending, isLost }: Pick<RunView, "status" | "ending" | "isLost">,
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
  if (status?.phase === "running" && status.startedAt !== undefined)
    return live(`Running for ${formatSeconds(Math.max(1, now - status.startedAt))}`, "good", attempt);
  if (status?.phase === "starting" && status.attempt > 0) return live("Starting again", "warning", attempt);
  if (status?.phase === "ending" || status?.phase === "over") return live("Saving the result", "info");
  if (status?.phase === "unknown") return live("In a state that this app does not know", "info");
  // The provider does not tell: it is unreachable, or the run belongs to another account.
  if (status === undefined && now - orderedAt > STARTED_SECONDS) return live("Running", "good");
  return live("Starting", "info");
}

/** Returns the cost of a run so far, in token base units. `now` is Unix time in seconds. */
export function costSoFar(run: RunSummary, now: number): bigint {
  if (run.state !== "running") return run.paid;
  const until = Math.min(now, run.orderedAt + longestOf(run));
  const running = until > run.orderedAt ? worth(run.ratePerHour, run.orderedAt, until) : 0n;
  return running > run.paid ? running : run.paid;
}

/** When the command is stopped at the latest, Unix time. */
export function stopsAt(run: RunSummary, startedAt: number = run.orderedAt): number {
  return startedAt + longestOf(run) - HAND_OVER_SECONDS;
}

/** Returns how long a run's leases can last with their extensions, in seconds. */
function longestOf({ order, leases }: RunSummary): number {
  return order.duration + Math.max(0, ...leases.map(({ extendedSeconds = 0 }) => extendedSeconds));
}
