/** What the command and the app both say about a sweep: how far it is, which values won, and the table as CSV. */

import { type Token, toCsv } from "@dekuper/protocol";
import { formatUnits } from "viem";
import { describeEndKind, endRuleOf } from "../model/ends.ts";
import type { Ranking, TrialMetrics } from "./ranking.ts";
import { describeTrial, formatCount } from "./trials.ts";

const TRIAL_STATES = ["succeeded", "failed", "stopped", "ended", "running", "waiting"] as const;

/** `ended` is for a trial whose outcome nobody has read yet. */
export type TrialState = (typeof TRIAL_STATES)[number];
export type TrialTally = Partial<Record<TrialState, number>>;

export function trialStateOf(phase: string, endKind: string | undefined): TrialState {
  if (endKind === "succeeded") return endKind;
  if (endKind !== undefined && endKind !== "unknown")
    return endRuleOf(endKind).isFailure ? "failed" : "stopped";
  return phase === "waiting" || phase === "ended" ? phase : "running";
}

/** Says in a word or two what has become of a trial, such as `out of memory`. */
export const describeResult = (state: TrialState, endKind: string | undefined): string =>
  endKind === undefined || endKind === "unknown" ? state : describeEndKind(endKind);

export function tallyOf(states: readonly TrialState[]): TrialTally {
  const tally: TrialTally = {};
  for (const state of states) tally[state] = (tally[state] ?? 0) + 1;
  return tally;
}

/** Returns a text such as `9,990 succeeded, 2 failed, 8 running`. */
export const describeTally = (tally: TrialTally): string =>
  TRIAL_STATES.flatMap((state) => (tally[state] ? `${formatCount(tally[state])} ${state}` : [])).join(", ");

export const formatScore = (value: number, digits = 6): string =>
  Number.isFinite(value)
    ? `${Number(value.toPrecision(digits))}`
    : `${value}`.replace("Infinity", "inf").toLowerCase();

/** Returns the values that won, and the rest of a sentence about them. Without values, only seeds or folds were swept. */
export function describeWinner({
  metric,
  direction,
  best,
  means: [first, second],
  averagedOver,
}: Ranking<TrialMetrics>): { readonly values: string; readonly claim: string } | undefined {
  if (best === undefined) return undefined;
  const most = direction === "max" ? "highest" : "lowest";
  if (first?.mean === undefined)
    return { values: describeTrial(best.values), claim: `has the ${most} ${metric}` };
  const over = averagedOver.join(" and ");
  if (second !== undefined)
    return { values: describeTrial(first.values), claim: `has the ${most} mean ${metric} over ${over}` };
  const spread = first.deviation === undefined ? "" : ` ± ${formatScore(first.deviation, 2)}`;
  return { values: "", claim: `The mean ${metric} over ${over} is ${formatScore(first.mean, 4)}${spread}` };
}

export const sweptNamesOf = (trials: readonly Pick<TrialMetrics, "values">[]): string[] => [
  ...new Set(trials.flatMap(({ values }) => Object.keys(values))),
];

export interface ReportedTrial extends TrialMetrics {
  readonly name: string;
  /** In token base units, with the trial's earlier attempts. */
  readonly cost: bigint;
  /** Such as `succeeded`, `out of memory` or `running`. */
  readonly result: string;
  /** Which version of the sweep's code it had, from 1. */
  readonly code?: number | undefined;
  readonly folder?: string | undefined;
}

/** Returns a row for each trial, in the ranking's order, with its values and the last value of every metric. */
export function trialsCsv(ranking: Ranking<ReportedTrial>, token: Token): string {
  const { ranked, metric, metrics, direction, means } = ranking;
  const names = sweptNamesOf(ranked);
  const meanOf = new Map(means.flatMap((one) => one.trials.map((trial) => [trial, one])));
  const hasPeaks = direction !== undefined && metrics.includes(metric);
  const own = ["trial", "result", "code", "cost", "token", "folder"];
  const header = [
    "trial",
    ...names.map((name) => (own.includes(name) ? `swept ${name}` : name)),
    ...(hasPeaks ? [`best ${metric}`, "best step"] : []),
    ...(means.length > 0 ? [`mean ${metric}`, "standard deviation"] : []),
    ...metrics.map((name) => (own.includes(name) || names.includes(name) ? `last ${name}` : name)),
    ...own.slice(1),
  ];
  const rows = ranked.map((trial) => [
    trial.name,
    ...names.map((name) => trial.values[name]),
    ...(hasPeaks ? [trial.peak?.value, trial.peak?.step] : []),
    ...(means.length > 0 ? [meanOf.get(trial)?.mean, meanOf.get(trial)?.deviation] : []),
    ...metrics.map((name) => trial.figures.get(name)?.at(-1)?.value),
    trial.isDiverged ? "diverged" : trial.result,
    trial.code ?? 1,
    formatUnits(trial.cost, token.decimals),
    token.symbol,
    trial.folder,
  ]);
  return toCsv([header, ...rows]);
}
