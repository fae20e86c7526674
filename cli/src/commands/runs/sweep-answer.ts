/** What `run` and `attach` print once all trials of a sweep have ended. */

import { describeIncidents, formatPathList, type Incident } from "@dekuper/client/internal/runs";
import { formatCount, type Ranking, rankTrials } from "@dekuper/client/internal/tasks";
import { shellQuote, type Token } from "@dekuper/protocol";
import type { CommandResult } from "../../context/handler.ts";
import { describeMetrics } from "../../output/figures.ts";
import { formatMoney } from "../../output/format.ts";
import type { NextStep, Terminal } from "../../output/terminal.ts";
import type { TrialFailure } from "./sweep-remedy.ts";
import { printRanking, printTotal, printWinner, rankingJson, type TrialRow } from "./sweep-table.ts";

export interface TrialResult extends TrialRow {
  readonly folder: string;
  /** True if an earlier command has paid for it. */
  readonly isKept?: boolean;
  readonly endKind: string;
  /** Why the trial failed, or undefined if it succeeded. */
  readonly problem?: string;
  readonly incidents?: readonly Incident[];
  /** True if the log was kept out of a public copy of the result. */
  readonly isLogWithheld?: boolean;
  readonly withheldFiles?: readonly string[];
}

/** How many different problems or incidents are printed. The JSON has all. */
const MAX_SHOWN_TEXTS = 5;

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
  const ranking = rankTrials(trials, wanted);
  const cost = trials.reduce((sum, trial) => sum + trial.cost, 0n);
  const jsonOf = (trial: TrialResult) => {
    const { folder, isKept, endKind, problem, incidents, isLogWithheld, withheldFiles } = trial;
    return { folder, isKept, endKind, problem, incidents, isLogWithheld, withheldFiles };
  };
  return {
    json: { ...rankingJson(ranking, jsonOf), cost, advice: failure?.advice ?? null, ...more },
    exitCode: trials.some(({ problem }) => problem !== undefined) ? 1 : 0,
    print: (out) => {
      out.line();
      printRanking(out, ranking, sweep, token);
      printNotices(out, trials);
      printTotal(out, trials, formatMoney(cost, token));
      for (const line of byText(trials, ({ problem }) => (problem ? [problem] : []))) out.paragraph(line);
      const { error, advice, steps = [] } = failure ?? {};
      for (const text of [error, advice?.cause]) if (text) out.paragraph(`${failure?.name}: ${text}`);
      const launched = ranking.ranked.filter(({ endKind }) => endKind !== "not-launched");
      const broken = launched.filter(({ isDiverged, isFailed }) => isDiverged || isFailed);
      const isAllBroken = broken.length === launched.length;
      const needsLog = !advice && (isAllBroken || broken.some(({ isFailed }) => isFailed));
      if (ranking.isRanked && isAllBroken)
        out.warningParagraph(`No trial is the best: ${describeBroken(broken)}.`);
      else if (ranking.best !== undefined && broken.length > 0)
        out.warningParagraph(`Ranked last: ${describeBroken(broken)}.`);
      out.next(
        ...(ranking.isRanked && !isAllBroken ? printVerdict(out, ranking, sweep) : []),
        ...(needsLog ? [`dekuper logs ${(failure ?? broken.at(-1))?.name}`] : []),
        ...steps,
      );
    },
  };
}

/** Returns a line for each text that some trials have, with their names. */
function byText(trials: readonly TrialResult[], textsOf: (trial: TrialResult) => string[]): string[] {
  const said = trials.flatMap((trial) => textsOf(trial).map((text) => ({ name: trial.name, text })));
  return [...Map.groupBy(said, ({ text }) => text)].slice(0, MAX_SHOWN_TEXTS).map(([text, same]) => {
    const names = same.map(({ name }) => name);
    return `${names.length === trials.length && names.length > 1 ? "All trials" : formatPathList(names, 3)}: ${text}`;
  });
}

function printNotices(out: Terminal, trials: readonly TrialResult[]): void {
  for (const line of byText(trials, ({ incidents = [] }) => describeIncidents(incidents)))
    out.warningParagraph(line);
  const withheld = new Set(trials.flatMap(({ withheldFiles = [] }) => withheldFiles));
  if (withheld.size > 0)
    out.warningParagraph(
      `Not published, because they contain a secret of the run: ${formatPathList([...withheld])}.`,
    );
  if (trials.some(({ isLogWithheld }) => isLogWithheld))
    out.noteParagraph(
      "The copy is public, so the logs were excluded. To copy them too, set `output.publicLog`.",
    );
}

/** Names the winner, or says why there is none. Returns the commands to suggest. */
function printVerdict(out: Terminal, ranking: Ranking<TrialResult>, sweep: string): NextStep[] {
  const { metric, metrics, direction, best, isTied } = ranking;
  const again = (goal: string): string => `dekuper show ${sweep} --metric ${shellQuote(goal)}`;
  if (metrics.length === 0) {
    out.paragraph(
      "There is nothing to compare: the task wrote no metrics to /output/metrics.jsonl, and no loss to its log.",
    );
    return [];
  }
  if (best !== undefined || isTied) {
    printWinner(out, ranking, best?.folder);
    return best ? [`dekuper show ${best.name}`] : [];
  }
  if (direction === undefined && metric !== "") {
    out.warningParagraph(`Dekuper does not know whether a higher ${metric} is better.`);
    return [again(`${metric}:max`), again(`${metric}:min`)];
  }
  out.warningParagraph(`No trial has finished with ${metric || "a result"}. ${describeMetrics(metrics)}`);
  return [again("NAME")];
}

/** Summarizes the unsuccessful trials, as in `1 trial diverged, and 2 trials failed`. */
function describeBroken(trials: readonly { readonly isDiverged: boolean }[]): string {
  const diverged = trials.filter(({ isDiverged }) => isDiverged).length;
  return Object.entries({ diverged, failed: trials.length - diverged })
    .flatMap(([what, count]) =>
      count === 0 ? [] : `${formatCount(count)} trial${count > 1 ? "s" : ""} ${what}`,
    )
    .join(", and ");
}
