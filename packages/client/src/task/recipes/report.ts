/** Reads what a recipe's report.py has written. The files come from a provider, so nothing in them is taken on trust. */
import type { DataKind } from "../dataset/roles.ts";
import { isDataKind } from "./usage.ts";

/** Paths in a result folder. */
export const RECIPE_RESULT = {
  model: "output/model",
  report: "output/report.json",
  samples: "private/home/samples.json",
  samplesPage: "private/home/samples.html",
  damaged: "private/home/damaged.txt",
} as const;

export const VERDICTS = {
  improved: "The model improved on the held-out rows.",
  unclear: "The model did not clearly improve: on so few held-out rows, its gain may be chance.",
  "not-improved": "The model did not improve on the held-out rows.",
} as const;

const METRICS = ["accuracy", "macro_f1", "loss", "perplexity"] as const;
const ROW_COUNTS = ["trained", "heldOut", "truncated", "skipped"] as const;
const SAMPLE_FIELDS = ["input", "expected", "before", "after"] as const;

export interface RecipeReport {
  readonly kind: DataKind;
  readonly verdict: keyof typeof VERDICTS;
  /** `majority` is the score of always answering with the commonest label. A score is null if training diverged. */
  readonly scores: readonly {
    readonly metric: (typeof METRICS)[number];
    readonly majority: number | null;
    readonly before: number | null;
    readonly after: number | null;
  }[];
  readonly rows: Readonly<Record<(typeof ROW_COUNTS)[number], number>>;
  /** How many of the skipped rows are images that passed the check, but could not be decoded. */
  readonly damaged?: number;
}

export type RecipeSample = Readonly<Record<(typeof SAMPLE_FIELDS)[number], string>>;

/** Returns undefined for anything but a report of this version, as an edited recipe may write. */
export function parseRecipeReport(text: string): RecipeReport | undefined {
  try {
    const { version, kind, verdict, scores, rows, damaged } = JSON.parse(text);
    const isValid =
      version === 1 &&
      Object.keys(VERDICTS).includes(verdict) &&
      ROW_COUNTS.every((name) => Number.isSafeInteger(rows[name]));
    if (!isValid || !isDataKind(kind)) return undefined;
    const { trained, heldOut, truncated, skipped } = rows;
    return {
      kind,
      verdict,
      rows: { trained, heldOut, truncated, skipped },
      ...(Number.isSafeInteger(damaged) && damaged > 0 && { damaged }),
      scores: METRICS.filter((metric) => metric in scores.after).map((metric) => {
        const at = (stage: string): number | null =>
          Number.isFinite(scores[stage]?.[metric]) ? scores[stage][metric] : null;
        return { metric, majority: at("majority"), before: at("before"), after: at("after") };
      }),
    };
  } catch {
    return undefined;
  }
}

export function parseRecipeSamples(text: string): RecipeSample[] {
  try {
    return JSON.parse(text).filter((sample: RecipeSample) =>
      SAMPLE_FIELDS.every((name) => typeof sample[name] === "string"),
    );
  } catch {
    return [];
  }
}
