import { rankTrials, type TrialValues, trialWords } from "@dekuper/client";
import type { Figures } from "../output/figures.ts";
import { printTable } from "../output/table.ts";
import type { Answer } from "../run.ts";

export interface Trial {
  readonly name: string;
  readonly values: TrialValues;
  readonly folder: string;
  readonly figures: Figures;
  /** Undefined if the command succeeded. */
  readonly problem?: string;
  /** True if the log was kept out of a public copy of the result. */
  readonly isLogWithheld?: boolean;
}

/** Compares the trials of a sweep by a metric. `more` adds keys to the JSON. */
export function answerOf(trials: readonly Trial[], wanted: string | undefined, more: object): Answer {
  const { metric, isHigherBetter, ranked } = rankTrials(trials, wanted);
  const [best] = ranked;
  const names = Object.keys(trials[0]?.values ?? {});
  const json = ranked.map(({ figures: _, ...trial }) => trial);
  return {
    json: { metric: metric || null, best: best?.value === undefined ? null : json[0], trials: json, ...more },
    exitCode: trials.some(({ problem }) => problem !== undefined) ? 1 : 0,
    print: (out) => {
      out.line();
      const titles = ["TRIAL", ...names, metric || "METRIC"].map((title) => ({ title }));
      printTable(
        out,
        [...titles, { title: "RESULT", wraps: true }],
        ranked.map(({ name, values, value, problem }) => [
          name,
          ...names.map((variable) => values[variable] ?? ""),
          value === undefined ? "-" : String(Number(value.toPrecision(6))),
          problem ?? "succeeded",
        ]),
      );
      if (trials.some(({ isLogWithheld }) => isLogWithheld))
        out.paragraph(
          "The copy is public, so the logs stayed here. To copy them too, set `output.publicLog`.",
        );
      const failed = trials.find(({ problem }) => problem !== undefined);
      if (best?.value === undefined && failed !== undefined) return out.next(`dekuper logs ${failed.name}`);
      out.line();
      if (best?.value === undefined)
        return out.line(
          "There is nothing to compare: the task wrote no metrics to /output/metrics.jsonl, and no loss to its log.",
        );
      if (ranked.length > 1 && ranked.every(({ value }) => value === best.value))
        return out.paragraph(
          `All trials have the same ${metric}. Check that the script uses ${names.join(" and ")}.`,
          "yellow",
        );
      const which = isHigherBetter ? "highest" : "lowest";
      out.line(`${out.bold(trialWords(best.values))} has the ${which} ${metric}. Its result: ${best.folder}`);
      out.next(`dekuper show ${best.name}`);
    },
  };
}
