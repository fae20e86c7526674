/** Forecasts a run's end and cost from the pace that its provider measured. Nothing verifies that report, or acts on it. */

import {
  costOf,
  formatCost,
  formatSeconds,
  isStepOverdue,
  MAX_RUN_SECONDS,
  type RunStatus,
  type Token,
} from "@dekuper/protocol";
import { budgetAfter } from "../../model/budget.ts";
import { budgetOf, hasDefaultBudget } from "../budget.ts";
import type { InternalOverview } from "../overview.ts";

/** How fast a run advances. Amounts are in token base units, without a controller's cost, and times are Unix times. */
export interface Pace {
  /** What `step`, `total` and the rates count. It is `epoch` if the log has nothing finer to go by. */
  readonly unit: "step" | "epoch";
  readonly step: number;
  readonly total: number | undefined;
  /** True if `step` and `total` may cover only the current epoch. */
  readonly isPerEpoch: boolean;
  readonly secondsPerStep: number;
  /** At the current price of all the run's providers. */
  readonly costPer1000Steps: bigint;
  /** When the last step is expected. */
  readonly endsAt?: number;
  readonly secondsLeft?: number;
  /** What the whole run will have cost at `endsAt`. */
  readonly expectedCost?: bigint;
  /** Why a running command has no `endsAt`. */
  readonly unknownEnd?: keyof typeof UNKNOWN_ENDS;
  readonly overrun?: Overrun | undefined;
}

/** How a run is expected to exceed its limits. With `isPerEpoch`, the current epoch alone does. */
interface Overrun {
  /** The step that the time limit cuts the run off at, if it does. */
  readonly stepAtLimit: number | undefined;
  /** The budget, if the expected cost exceeds it. */
  readonly budget: bigint | undefined;
  /** The extension that reaches the last step with a margin. Unset if none is needed, or none can be that long. */
  readonly extendSeconds: number | undefined;
  /** The budget after that extension, if it has to rise. */
  readonly raisedBudget: bigint | undefined;
}

const UNKNOWN_ENDS = {
  "no-total": "the provider found no total in the log",
  "per-epoch": "the log's total may cover only one epoch",
  stalled: "the next step is overdue",
  finished: "the command continues after its last step",
  "too-far": "the log's total is years away",
} as const;

type PacedRun = Pick<
  InternalOverview,
  "phase" | "ratePerHour" | "cost" | "atMost" | "timeLimitAt" | "controller" | "record"
>;

/**
 * An extension adds this share of the remaining time, because many schedules slow down later, and these seconds for a last
 * save. Unused time costs nothing.
 */
const EXTENSION_MARGIN = { share: 1 / 3, seconds: 120 } as const;
/** Scripts that run until they are stopped often print a huge total. */
const MAX_FORECAST_SECONDS = 2 * 365 * 86_400;

/**
 * Returns a run's pace, or undefined while it is unknown. `statuses` is indexed by site, and `now` is a Unix time. Only the
 * latest attempt counts, because a restart goes back to a checkpoint, and a move also changes the machine and the price.
 */
export function paceOf(from: {
  readonly run: PacedRun;
  readonly statuses: readonly (RunStatus | undefined)[];
  readonly now: number;
}): Pace | undefined {
  const { run, statuses, now } = from;
  const reports = statuses.flatMap((status) => {
    // Until its next run starts, a kept machine still lists the previous run's attempts.
    const attempt = status?.attempt === 0 ? undefined : status?.attempts?.at(-1);
    const measured = attempt?.pace;
    const isRunning = status?.phase === "running" && status.pause === undefined && attempt?.to === undefined;
    return measured ? { ...measured, isRunning } : [];
  });
  const report = reports.find(({ total }) => total !== undefined) ?? reports[0];
  if (report === undefined) return undefined;
  const { step, total, secondsPerStep, isPerEpoch = false } = report;
  const pace: Pace = {
    unit: report.countsEpochs ? "epoch" : "step",
    step,
    total,
    isPerEpoch,
    secondsPerStep,
    costPer1000Steps: costOf(run.ratePerHour, Math.round(1e6 * secondsPerStep)) / 1000n,
  };
  if (!report.isRunning || run.phase !== "running") return pace;
  if (total === undefined) return { ...pace, unknownEnd: "no-total" };
  if (step >= total) return { ...pace, unknownEnd: isPerEpoch ? "per-epoch" : "finished" };
  const silence = Math.max(0, now - report.at);
  const secondsLeft = Math.ceil((total - step) * secondsPerStep - silence);
  if (secondsLeft <= 0 || isStepOverdue(report, silence)) return { ...pace, unknownEnd: "stalled" };
  if (secondsLeft > MAX_FORECAST_SECONDS) return { ...pace, unknownEnd: "too-far" };
  const forecast = {
    secondsLeft,
    endsAt: Math.floor(now) + secondsLeft,
    expectedCost: run.cost - (run.controller?.cost ?? 0n) + costOf(run.ratePerHour, secondsLeft),
  };
  const overrun = overrunOf(run, pace, forecast, statuses);
  return isPerEpoch ? { ...pace, unknownEnd: "per-epoch", overrun } : { ...pace, ...forecast, overrun };
}

function overrunOf(
  { record, timeLimitAt = Number.POSITIVE_INFINITY, atMost, ratePerHour }: PacedRun,
  { step, total = step, secondsPerStep }: Pace,
  { endsAt, secondsLeft, expectedCost }: Required<Pick<Pace, "endsAt" | "secondsLeft" | "expectedCost">>,
  statuses: readonly (RunStatus | undefined)[],
): Overrun | undefined {
  // A default budget rises with every extension.
  const budget = record && !hasDefaultBudget(record) ? budgetOf(record) : undefined;
  const exceedsBudget = (cost: bigint): boolean => !budgetAfter(budget).allows(cost);
  const late = endsAt - timeLimitAt;
  if (late <= 0 && !exceedsBudget(expectedCost)) return undefined;
  // Nodes extend to 30 days from now, and a controller only while the presigned URLs for its bucket last.
  const latest = Math.min(
    endsAt - secondsLeft + MAX_RUN_SECONDS,
    record?.managedBucket?.until ?? Number.POSITIVE_INFINITY,
    ...statuses.map((status) => timeLimitAt + (status?.extendableSeconds ?? Number.POSITIVE_INFINITY)),
  );
  const wanted = late + EXTENSION_MARGIN.share * secondsLeft + EXTENSION_MARGIN.seconds;
  const seconds = Math.min(roundDuration(wanted, Math.ceil), roundDuration(latest - timeLimitAt, Math.floor));
  const extendSeconds = late > 0 && seconds >= late ? seconds : undefined;
  const extendedCost = atMost + costOf(ratePerHour, extendSeconds ?? 0);
  return {
    stepAtLimit: late > 0 ? Math.max(step, Math.floor(total - late / secondsPerStep)) : undefined,
    budget: exceedsBudget(expectedCost) ? budget : undefined,
    extendSeconds,
    raisedBudget: extendSeconds !== undefined && exceedsBudget(extendedCost) ? extendedCost : undefined,
  };
}

/** Rounds to minutes, or to hours from ten hours on, so that `formatSeconds` drops nothing. */
function roundDuration(seconds: number, round: (value: number) => number): number {
  const unit = seconds < 36_000 ? 60 : 3_600;
  return round(seconds / unit) * unit;
}

const formatCount = (count: number): string => count.toLocaleString("en");

/** Formats a pace as labelled fields. The warning names no command, so that each client can add its own way to extend. */
export function describePace(
  pace: Pace,
  token: Token,
): {
  readonly fields: readonly (readonly [label: string, text: string])[];
  readonly warning: string | undefined;
} {
  const {
    unit,
    step,
    total,
    secondsPerStep,
    costPer1000Steps,
    secondsLeft,
    expectedCost = 0n,
    unknownEnd,
  } = pace;
  const time =
    secondsPerStep < 100
      ? `${secondsPerStep.toLocaleString("en", { maximumSignificantDigits: 3 })}s`
      : formatSeconds(secondsPerStep);
  const cost =
    unit === "step"
      ? `${formatCost(costPer1000Steps, token)} per 1,000 steps`
      : `${formatCost(costPer1000Steps / 1000n, token)} per epoch`;
  const fields: [string, string][] = [
    ["progress", `${unit} ${formatCount(step)}${total === undefined ? "" : ` of ${formatCount(total)}`}`],
    ["pace", `${time} per ${unit}, ${cost}`],
  ];
  if (unknownEnd !== undefined) fields.push(["expected end", `unknown: ${UNKNOWN_ENDS[unknownEnd]}`]);
  if (secondsLeft !== undefined) {
    const left = formatSeconds(secondsLeft < 600 ? secondsLeft : roundDuration(secondsLeft, Math.round));
    fields.push(["expected end", `in about ${left}, for ${formatCost(expectedCost, token)} in total`]);
  }
  return { fields, warning: describeOverrun(pace, token) };
}

function describeOverrun({ overrun, unit, total = 0, isPerEpoch }: Pace, token: Token): string | undefined {
  if (overrun === undefined) return undefined;
  const { stepAtLimit, budget, extendSeconds, raisedBudget } = overrun;
  const overBudget =
    budget === undefined ? "" : `finishing costs more than the budget of ${formatCost(budget, token)}`;
  if (stepAtLimit === undefined) return `At this pace, ${overBudget}.`;
  const cutOff = `the time limit ends the run near ${unit} ${formatCount(stepAtLimit)} of ${formatCount(total)}`;
  const raise =
    raisedBudget === undefined ? "" : `, which raises the budget to ${formatCost(raisedBudget, token)}`;
  const remedy =
    extendSeconds === undefined
      ? "No extension reaches that far now, so save checkpoints and resume the run after its end."
      : `To finish${isPerEpoch ? " this epoch" : ""}, extend it by ${formatSeconds(extendSeconds)}${raise}.`;
  return `At this pace, ${cutOff}${overBudget && `, and ${overBudget}`}. ${remedy}`;
}
