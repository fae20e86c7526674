/** Reads what a recipe's report.py has written. The files come from a provider, so nothing in them is taken on trust. */
import { counted } from "../dataset/problems.ts";
import type { DataKind } from "../dataset/roles.ts";
import { isDataKind } from "./usage.ts";

/** Paths in a result folder. */
export const RECIPE_RESULT = {
  model: "output/model",
  report: "output/report.json",
  samples: "private/home/samples.json",
  samplesPage: "private/home/samples.html",
  damaged: "private/home/damaged.txt",
  heldOut: "private/home/held-out.jsonl",
  dataset: "private/home/dataset.json",
} as const;

export const VERDICTS = {
  improved: "The model improved on the held-out rows.",
  unclear: "The model did not clearly improve: on so few held-out rows, its gain may be chance.",
  "not-improved": "The model did not improve on the held-out rows.",
} as const;

export const HEAD_VERDICTS = {
  improved: "Training beat a linear head on the frozen model.",
  unclear: "Training did not clearly beat a linear head on the frozen model: its gain may be chance.",
  "not-improved": "Training did not beat a linear head on the frozen model.",
} as const;

const MAX_CONFUSIONS = 10;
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
    /** A linear head on the frozen model, from which a classifier's training starts. */
    readonly head?: number;
    readonly after: number | null;
  }[];
  readonly rows: Readonly<Record<(typeof ROW_COUNTS)[number], number>> & { readonly validation?: number };
  /** How many of the skipped rows are images that passed the check, but could not be decoded. */
  readonly damaged?: number;
  /** Set if the base model was quantized. */
  readonly bits?: 4 | undefined;
  /** Compares `after` with `head`. */
  readonly headVerdict?: keyof typeof HEAD_VERDICTS;
  /** The step at which the training ended early, because its loss stayed infinite or NaN. */
  readonly divergedStep?: number;
  /** The step whose weights were delivered. Step 0 is the linear head, or else the adapter from which the run started. */
  readonly deliveredStep?: number;
  /** The scores on the validation rows, which chose that step. */
  readonly validation?: {
    readonly metric: "accuracy" | "loss";
    readonly curve: readonly { readonly step: number; readonly value: number | null }[];
  };
  /** A classifier's commonest mistakes on the held-out rows. */
  readonly confusions?: readonly {
    readonly expected: string;
    readonly predicted: string;
    readonly rows: number;
  }[];
}

export type RecipeSample = Readonly<Record<(typeof SAMPLE_FIELDS)[number], string>>;

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;

/** Reads the keys that older reports lack. One that is malformed is left out. */
function selectionOf({
  headVerdict,
  deliveredStep,
  divergedStep,
  validation,
  confusions,
}: Partial<RecipeReport>) {
  const hasCurve =
    (validation?.metric === "accuracy" || validation?.metric === "loss") &&
    Array.isArray(validation.curve) &&
    validation.curve.every((point) => isCount(point?.step));
  return {
    ...(headVerdict && Object.keys(HEAD_VERDICTS).includes(headVerdict) && { headVerdict }),
    ...(isCount(deliveredStep) && { deliveredStep }),
    ...(isCount(divergedStep) && { divergedStep }),
    ...(hasCurve && {
      validation: {
        metric: validation.metric,
        curve: validation.curve.map(({ step, value }) => ({
          step,
          value: Number.isFinite(value) ? value : null,
        })),
      },
    }),
    ...(Array.isArray(confusions) && {
      confusions: confusions
        .filter((one) => typeof one?.expected === "string" && typeof one.predicted === "string")
        .filter(({ rows }) => isCount(rows))
        .slice(0, MAX_CONFUSIONS)
        .map(({ expected, predicted, rows }) => ({ expected, predicted, rows })),
    }),
  };
}

/** Says which weights the result has, if validation rows chose them. */
export function describeDelivered(report: RecipeReport): string | undefined {
  const { deliveredStep, divergedStep, validation, rows } = report;
  if (deliveredStep === undefined || validation === undefined || !rows.validation) return undefined;
  const which =
    deliveredStep === 0
      ? report.headVerdict
        ? "The linear head"
        : "The earlier model"
      : `The checkpoint of step ${deliveredStep} of ${validation.curve.at(-1)?.step}`;
  const end = divergedStep
    ? ` Training ended at step ${divergedStep}, because its loss stayed infinite or NaN.`
    : "";
  return `${which} scored best on ${counted(rows.validation, "validation row")}, and is the result.${end}`;
}

/** Returns undefined for anything but a report of this version, as an edited recipe may write. */
export function parseRecipeReport(text: string): RecipeReport | undefined {
  try {
    const { version, kind, verdict, scores, rows, damaged, inputs, ...others } = JSON.parse(text);
    const isValid =
      version === 1 &&
      Object.keys(VERDICTS).includes(verdict) &&
      ROW_COUNTS.every((name) => Number.isSafeInteger(rows[name]));
    if (!isValid || !isDataKind(kind)) return undefined;
    const { trained, heldOut, truncated, skipped, validation } = rows;
    return {
      kind,
      verdict,
      rows: { trained, heldOut, truncated, skipped, ...(isCount(validation) && { validation }) },
      ...selectionOf(others),
      ...(Number.isSafeInteger(damaged) && damaged > 0 && { damaged }),
      ...(inputs?.bits === 4 && { bits: 4 }),
      scores: METRICS.filter((metric) => metric in scores.after).map((metric) => {
        const at = (stage: string): number | null =>
          Number.isFinite(scores[stage]?.[metric]) ? scores[stage][metric] : null;
        const head = at("head");
        return {
          metric,
          majority: at("majority"),
          before: at("before"),
          ...(head !== null && { head }),
          after: at("after"),
        };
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
