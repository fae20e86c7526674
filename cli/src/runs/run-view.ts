/** Formats a run for `dekuper list`, `dekuper show` and `dekuper account statement`. */
import type { RunOverview } from "@dekuper/client";
import { describeConditionAge, endRuleOf, publicCondition } from "@dekuper/client/internal/runs";
import { describeState } from "@dekuper/client/internal/states";
import { MIN_SECONDS, type Token } from "@dekuper/protocol";
import { formatCost, formatTime } from "../output/format.ts";
import type { Terminal } from "../output/terminal.ts";

type RunOutcome = NonNullable<RunOverview["end"]>;

/** A run as it appears in `--json` output. See docs/reference/json.md for the fields. */
export interface RunJson
  extends Omit<RunOverview, "local" | "tasks" | "isListed" | "supervisor" | "end" | "timeLimitAt"> {
  readonly timeLimitAt: number | null;
  readonly end:
    | (Omit<RunOutcome, "error"> & { readonly error: NonNullable<RunOutcome["error"]> | null })
    | null;
  readonly supervisor: number | null;
  readonly isDelivered: boolean;
}

/** Names each key, because an overview carries more than its type shows. */
export function runJson(run: RunOverview): RunJson {
  const { taskId, consumer, order, leases, state, ratePerHour, orderedAt, endedAt, paid } = run;
  const { id, name, phase, isActive, startedAt, cost, atMost, extendedSeconds, queue, warmUntil } = run;
  const { isSuperseded, isStranded, sweep, controller, allowance, end, supervisor, local } = run;
  return {
    ...{ taskId, consumer, order, leases, state, ratePerHour, orderedAt, endedAt, paid },
    ...{ id, name, phase, isActive, startedAt, cost, atMost, extendedSeconds, queue, warmUntil },
    ...{ isSuperseded, isStranded, sweep, controller, allowance },
    timeLimitAt: run.timeLimitAt ?? null,
    conditions: run.conditions.map(publicCondition),
    end: end ? { ...end, error: end.error ? { ...end.error, parts: undefined } : null } : null,
    supervisor: supervisor?.pid ?? null,
    isDelivered: local?.download === "done",
  } satisfies Record<keyof RunJson, unknown>;
}

/** Returns a coloured label for a run's phase, or for how it ended. Pass `kind` to use the outcome that the provider reports. */
export function formatRunState(
  out: Terminal,
  run: Pick<RunOverview, "phase" | "state" | "end" | "queue">,
  kind = run.end?.kind,
): string {
  const { phase, state, queue } = run;
  const word = describeState(run, kind);
  if (phase === "warm") return out.paint("cyan", word);
  if (queue && kind === undefined) return out.paint("yellow", `${word} (#${queue.position})`);
  if (phase !== "ended") return out.paint(phase === "running" ? "cyan" : "yellow", word);
  if (kind === undefined || kind === "unknown")
    return state === "completed" ? word : out.paint(state === "left" ? "red" : "yellow", word);
  return out.paint(endRuleOf(kind).isFailure ? "red" : kind === "succeeded" ? "green" : "yellow", word);
}

/** Returns how long a run has run at the Unix time `now`. Its lease is longer if it was kept, or billed for the minimum. */
export function runSecondsOf(
  { end, isActive, startedAt, endedAt }: Pick<RunOverview, "end" | "isActive" | "startedAt" | "endedAt">,
  now: number,
): number {
  if (end?.seconds !== undefined) return Math.max(1, end.seconds);
  return Math.max(0, Math.min(end?.at ?? now, isActive ? now : (endedAt ?? now)) - startedAt);
}

/** Prints what keeps failing for a run, with its cause and remedy. Pass `name` if the output is about several runs. */
export function printConditions(
  out: Terminal,
  { conditions }: Pick<RunOverview, "conditions">,
  name?: string,
): void {
  for (const condition of conditions) {
    const age = describeConditionAge(condition, Date.now() / 1000);
    out.line();
    out.warningParagraph(`${name === undefined ? "" : `${name}: `}${age}. ${condition.message}`);
    out.paragraph(condition.remedy);
  }
}

/** Describes how long a machine is kept for reuse, what it has cost so far, and what it will have cost by then. */
export function describeWarmMachine(
  { ratePerHour, orderedAt }: RunOverview,
  until: number,
  token: Token,
): string {
  const costOf = (seconds: number) =>
    formatCost((ratePerHour * BigInt(Math.max(0, Math.ceil(seconds)))) / 3600n, token);
  const [soFar, atEnd] = [Date.now() / 1000, until].map((time) =>
    costOf(Math.max(MIN_SECONDS, time - orderedAt)),
  );
  return `until ${formatTime(until)}, at ${costOf(3600)} an hour. It has cost ${soFar} so far, and ${atEnd} by then.`;
}
