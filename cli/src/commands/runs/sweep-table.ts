/** Prints a sweep's ranking, for `run`, `attach` and `show`. Its length does not depend on the number of trials. */

import {
  COMMAND_KEY,
  describeTally,
  describeWinner,
  formatCount,
  formatScore,
  type RankedTrial,
  type Ranking,
  type ReportedTrial,
  sweptNamesOf,
  type TrialState,
  type TrialValues,
  tallyOf,
} from "@dekuper/client/internal/tasks";
import { type Token, withoutControls } from "@dekuper/protocol";
import { formatMoney } from "../../output/format.ts";
import { type Column, printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { displayWidth } from "../../output/width.ts";
import { displayPath } from "../../runs/find-run.ts";

export interface TrialRow extends ReportedTrial {
  readonly state: TrialState;
}

/** Up to this many trials are all shown and announced. Of more, a table has `SHOWN_OF_MANY`. */
export const MAX_SHOWN_TRIALS = 20;
const SHOWN_OF_MANY = 10;
const SHOWN_FAILURES = 5;
const MIN_VALUE_WIDTH = 9;
const STATE_COLOURS = { succeeded: "green", failed: "red", running: "cyan" } as const;

/** Makes a user's text one line of at most `width` columns. Commands differ at both ends, so the middle goes. */
export function abbreviate(text: string, width: number): string {
  const line = withoutControls(text.replace(/\n */g, "↵").replaceAll("\t", " "));
  if (displayWidth(line) <= width) return line;
  const marks = [...line];
  const take = (from: string[], room: number): string[] => {
    let used = 0;
    return from.slice(0, room).filter((mark) => {
      used += displayWidth(mark);
      return used <= room;
    });
  };
  const head = Math.floor((width - 1) / 2);
  return [...take(marks, head), "…", ...take(marks.toReversed(), width - 1 - head).reverse()].join("");
}

interface Cells<Row> extends Column {
  readonly cell: (row: Row) => string;
  /** True for swept values, which are abbreviated if the terminal is too narrow, unless with `--verbose`. */
  readonly shrinks?: boolean;
}

function printCells<Row>(out: Terminal, columns: readonly Cells<Row>[], rows: readonly Row[]): void {
  const texts = columns.map(({ title, cell }) => [title, ...rows.map(cell)]);
  const widths = texts.map((column) => column.reduce((most, text) => Math.max(most, displayWidth(text)), 0));
  const totalAt = (limit: number): number =>
    widths.reduce((sum, width, at) => sum + 2 + (columns[at]?.shrinks ? Math.min(width, limit) : width), -2);
  let limit = Math.max(...widths);
  const room = (!out.isVerbose && out.columns) || Number.POSITIVE_INFINITY;
  while (limit > MIN_VALUE_WIDTH && totalAt(limit) > room) limit--;
  const fitted = texts.map((column, at) =>
    columns[at]?.shrinks ? column.map((text) => abbreviate(text, limit)) : column,
  );
  printTable(
    out,
    columns.map((column, at) => ({ ...column, title: fitted[at]?.[0] ?? "" })),
    rows.map((_, row) => fitted.map((column) => column[row + 1] ?? "")),
  );
}

const valueColumns = (rows: readonly { readonly values: TrialValues }[]) =>
  sweptNamesOf(rows).map(
    (name): Cells<{ readonly values: TrialValues }> => ({
      title: name === COMMAND_KEY ? "COMMAND" : name,
      cell: ({ values }) => values[name] ?? "",
      shrinks: true,
    }),
  );

const scoreText = (value: number | undefined, digits?: number): string =>
  value === undefined ? "-" : formatScore(value, digits);

/** Chooses the best trials and the first failures. Of a list, it chooses what needs attention. */
function shownTrialsOf({ ranked, best }: Ranking<TrialRow>): RankedTrial<TrialRow>[] {
  const failed = ranked.filter(({ state, isDiverged }) => state === "failed" || isDiverged);
  const running = best ? [] : ranked.filter(({ state }) => state === "running");
  const chosen = new Set(failed.slice(0, SHOWN_FAILURES));
  const size = SHOWN_OF_MANY + chosen.size;
  for (const trial of [...running, ...ranked]) if (chosen.size < size) chosen.add(trial);
  return ranked.filter((trial) => chosen.has(trial));
}

/** Prints the means, if there are any, and the trials. `sweep` names the sweep in a command. */
export function printRanking(out: Terminal, ranking: Ranking<TrialRow>, sweep: string, token: Token): void {
  const { metric, rankedBy, ranked, means } = ranking;
  const isWhole = out.isVerbose || ranked.length <= MAX_SHOWN_TRIALS;
  const hasScores = ranked.some(({ score }) => score !== undefined);
  if (hasScores && means.length > 1) {
    const shown = isWhole ? means : means.slice(0, SHOWN_OF_MANY);
    const columns: Cells<(typeof means)[number]>[] = [
      ...valueColumns(shown),
      { title: `MEAN ${metric}`, cell: ({ mean }) => scoreText(mean) },
      { title: "STD", cell: ({ deviation }) => scoreText(deviation, 2) },
      { title: "TRIALS", cell: ({ count, trials }) => `${count} of ${trials.length}` },
    ];
    printCells(out, columns, shown);
    out.line();
  }
  type Row = RankedTrial<TrialRow>;
  const rows = isWhole ? ranked : shownTrialsOf(ranking);
  const scores: Cells<Row>[] =
    rankedBy === "best"
      ? [
          { title: `BEST ${metric}`, cell: ({ peak }) => scoreText(peak?.value) },
          { title: "STEP", cell: ({ peak }) => `${peak?.step ?? "-"}`, right: true, spare: 1 },
          { title: "LAST", cell: ({ value }) => scoreText(value), spare: 2 },
        ]
      : [{ title: metric, cell: ({ value }) => scoreText(value) }];
  const hasVersions = new Set(ranked.map(({ code = 1 }) => code)).size > 1;
  const resultOf = ({ state, result, isDiverged }: Row): string =>
    isDiverged
      ? out.paint("red", state === "running" ? "running, diverged" : "diverged")
      : out.paint(STATE_COLOURS[state as keyof typeof STATE_COLOURS] ?? "yellow", result);
  printCells<Row>(
    out,
    [
      { title: ranking.isRanked ? "TRIAL" : "JOB", cell: ({ name }) => name },
      ...valueColumns(rows),
      ...(hasScores ? scores : []),
      ...(hasVersions ? [{ title: "CODE", cell: ({ code = 1 }: Row) => `v${code}` }] : []),
      { title: "COST", cell: ({ cost }) => formatMoney(cost, token), right: true, spare: 3 },
      { title: "RESULT", cell: resultOf },
    ],
    rows,
  );
  if (isWhole) return;
  const whole = out.typed(`dekuper show ${sweep} --csv`);
  out.paragraph(`and ${formatCount(ranked.length - rows.length)} more; ${whole} has all`, "gray");
}

/** Prints the cost, and for a long table what has become of all its trials. */
export function printTotal(out: Terminal, trials: readonly TrialRow[], total: string): void {
  const tally = describeTally(tallyOf(trials.map(({ state }) => state)));
  out.line();
  out.paragraph(`Total: ${total}${trials.length > MAX_SHOWN_TRIALS ? `; ${tally}` : ""}`);
}

/** Names the best values, or says why a tie has none. `folder` has the best trial's result. */
export function printWinner(
  out: Terminal,
  ranking: Ranking<TrialRow>,
  folder: string | undefined,
  isActive = false,
): void {
  const { metric, means, ranked, isTied, averagedOver } = ranking;
  if (isTied && !isActive) {
    const names = sweptNamesOf(means.length > 1 ? means : ranked).join(" and ");
    out.warningParagraph(
      `No trial is the best: all have the same ${metric}. Check that the script uses ${names}.`,
    );
  }
  const winner = describeWinner(ranking);
  if (winner === undefined) return;
  const subject = winner.values && `${out.bold(abbreviate(winner.values, 200))} `;
  const whose = averagedOver.length === 0 ? "Its" : winner.values ? "Its best" : "The best";
  const result = folder ? ` ${whose} result: ${displayPath(folder)}` : "";
  out.paragraph(`${subject}${winner.claim}${isActive ? " so far" : ""}.${result}`);
}

/** Returns the JSON keys of a ranking. `jsonOf` has those that only the calling command knows of a trial. */
export function rankingJson<Trial extends TrialRow>(
  ranking: Ranking<Trial>,
  jsonOf: (trial: Trial) => object,
) {
  const { metric, direction, rankedBy, ranked, best, isTied, averagedOver, means } = ranking;
  const trials = ranked.map((trial) => {
    const { name, values, cost, code = 1, isDiverged, isFailed, value, peak } = trial;
    return {
      ...jsonOf(trial),
      ...{ name, values, cost, code, isDiverged, isFailed },
      ...(Number.isFinite(value) && { value }),
      ...(peak && { bestValue: peak.value, bestStep: peak.step }),
    };
  });
  return {
    metric: metric || null,
    direction: direction ?? null,
    rankedBy,
    best: (best && trials[ranked.indexOf(best)]) ?? null,
    isTied,
    averagedOver,
    means: means.map((one) => ({ ...one, trials: one.trials.map(({ name }) => name) })),
    trials,
  };
}
