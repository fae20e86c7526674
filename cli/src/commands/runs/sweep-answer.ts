import { describeIncidents, formatPathList, type Incident } from "@dekuper/client/internal/runs";
import { describeTrial, rankTrials, type TrialValues } from "@dekuper/client/internal/tasks";
import { shellQuote, type Token } from "@dekuper/protocol";
import type { CommandResult } from "../../context/handler.ts";
import { formatMetricValue } from "../../output/chart.ts";
import { describeMetrics, type MetricCurves } from "../../output/figures.ts";
import { formatMoney, plural } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { displayPath } from "../../runs/find-run.ts";
import type { TrialFailure } from "./sweep-remedy.ts";

export interface TrialResult {
  readonly name: string;
  readonly values: TrialValues;
  readonly folder: string;
  /** In token base units, with the trial's earlier attempts. */
  readonly cost: bigint;
  /** True if an earlier command has paid for it. */
  readonly isKept?: boolean;
  readonly figures: MetricCurves;
  readonly endKind: string;
  /** Why the trial failed, or undefined if it succeeded. */
  readonly problem?: string;
  readonly incidents?: readonly Incident[];
  /** True if the log was kept out of a public copy of the result. */
  readonly isLogWithheld?: boolean;
  readonly withheldFiles?: readonly string[];
}

/**
 * Ranks a sweep's trials by a metric and builds the command's result. `sweep` is the name to use in suggested commands,
 * and `more` holds extra JSON fields.
 */
export function reportSweep(
  sweep: string,
  trials: readonly TrialResult[],
  wanted: string | undefined,
  more: object,
  token: Token,
  failure?: TrialFailure,
): CommandResult {
  const { metric, direction, metrics, ranked, best, isTied } = rankTrials(trials, wanted);
  const cost = trials.reduce((sum, trial) => sum + trial.cost, 0n);
  const json = ranked.map(({ figures: _, value, ...trial }) => ({
    ...trial,
    ...(Number.isFinite(value) && { value }),
  }));
  return {
    json: {
      metric: metric || null,
      direction: direction ?? null,
      best: best ? json[0] : null,
      isTied,
      trials: json,
      cost,
      advice: failure?.advice ?? null,
      ...more,
    },
    exitCode: trials.some(({ problem }) => problem !== undefined) ? 1 : 0,
    print: (out) => {
      out.line();
      const rows = ranked.map((trial) => {
        const { problem, isDiverged, isKept } = trial;
        const result = problem ?? (isKept ? "succeeded earlier" : "succeeded");
        return { ...trial, result: isDiverged ? ["diverged", problem].filter(Boolean).join(". ") : result };
      });
      printTrialTable(out, rows, metric, token);
      const notices = trials.flatMap(({ name, incidents = [] }) =>
        describeIncidents(incidents).map((text) => ({ name, text })),
      );
      for (const [text, same] of Map.groupBy(notices, (notice) => notice.text))
        out.warningParagraph(
          `${same.length === trials.length ? "All trials" : same.map(({ name }) => name).join(", ")}: ${text}`,
        );
      const withheld = new Set(trials.flatMap(({ withheldFiles = [] }) => withheldFiles));
      if (withheld.size > 0)
        out.warningParagraph(
          `Not published, because they contain a secret of the run: ${formatPathList([...withheld])}.`,
        );
      if (trials.some(({ isLogWithheld }) => isLogWithheld))
        out.noteParagraph(
          "The copy is public, so the logs were excluded. To copy them too, set `output.publicLog`.",
        );
      out.line();
      out.paragraph(`Total: ${formatMoney(cost, token)}`);
      const sound = ranked.filter(({ isDiverged, isFailed }) => !isDiverged && !isFailed);
      const [worst] = ranked.slice(-1);
      const { error, advice, steps = [] } = failure ?? {};
      for (const text of [error, advice?.cause]) if (text) out.paragraph(`${failure?.name}: ${text}`);
      const logs = `dekuper logs ${(failure ?? worst)?.name}`;
      if (sound.length === 0) {
        out.warningParagraph(`No trial is the best: ${describeFailedTrials(ranked)}.`);
        return out.next(...(advice ? [] : [logs]), ...steps);
      }
      const cure =
        failure === undefined
          ? []
          : [...(advice || !ranked.some(({ isFailed }) => isFailed) ? [] : [logs]), ...steps];
      if (sound.length < ranked.length) out.warningParagraph(`Ranked last: ${describeFailedTrials(ranked)}.`);
      if (metrics.length === 0) {
        out.paragraph(
          "There is nothing to compare: the task wrote no metrics to /output/metrics.jsonl, and no loss to its log.",
        );
        return out.next(...cure);
      }
      if (isTied) {
        out.warningParagraph(describeTie(metric, ranked));
        return out.next(...cure);
      }
      const again = (goal: string): string => `dekuper attach ${sweep} --metric ${shellQuote(goal)}`;
      if (direction === undefined && metric !== "") {
        out.warningParagraph(`Dekuper does not know whether a higher ${metric} is better.`);
        return out.next(again(`${metric}:max`), again(`${metric}:min`), ...cure);
      }
      if (best === undefined) {
        out.warningParagraph(
          `No trial has finished with ${metric || "a result"}. ${describeMetrics(metrics)}`,
        );
        return out.next(again("NAME"), ...cure);
      }
      const which = direction === "max" ? "highest" : "lowest";
      out.paragraph(
        `${out.bold(describeTrial(best.values))} has the ${which} ${metric}. Its result: ${displayPath(best.folder)}`,
      );
      out.next(`dekuper show ${best.name}`, ...cure);
    },
  };
}

export function describeTie(metric: string, trials: readonly Pick<TrialResult, "values">[]): string {
  const names = Object.keys(trials[0]?.values ?? {}).join(" and ");
  return `No trial is the best: all have the same ${metric}. Check that the script uses ${names}.`;
}

interface TrialRow extends Pick<TrialResult, "name" | "values" | "cost"> {
  readonly value: number | undefined;
  readonly result: string;
}

export function printTrialTable(
  out: Terminal,
  rows: readonly TrialRow[],
  metric: string,
  token: Token,
): void {
  const names = [...new Set(rows.flatMap(({ values }) => Object.keys(values)))];
  const titles = ["TRIAL", ...names, metric || "METRIC"].map((title) => ({ title }));
  printTable(
    out,
    [...titles, { title: "COST", right: true }, { title: "RESULT", wraps: true }],
    rows.map(({ name, values, value, cost, result }) => [
      name,
      ...names.map((variable) => (values[variable] ?? "").replace(/\p{Cc}/gu, "?")),
      value === undefined ? "-" : formatTrialScore(value),
      formatMoney(cost, token),
      result,
    ]),
  );
}

const formatTrialScore = (value: number): string =>
  Number.isFinite(value) ? String(Number(value.toPrecision(6))) : formatMetricValue(value);

/** Summarizes the unsuccessful trials, as in `1 trial diverged, and 2 trials failed`. */
function describeFailedTrials(
  trials: readonly { readonly isDiverged: boolean; readonly isFailed: boolean }[],
): string {
  const counts = {
    diverged: trials.filter(({ isDiverged }) => isDiverged).length,
    failed: trials.filter(({ isDiverged, isFailed }) => isFailed && !isDiverged).length,
  };
  return Object.entries(counts)
    .flatMap(([what, count]) => (count === 0 ? [] : `${plural(count, "trial")} ${what}`))
    .join(", and ");
}
