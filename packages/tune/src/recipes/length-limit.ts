/** Fits the length limit to the rows, and asks before a model would lose the ends of many. */
import { counted } from "../dataset/problems.ts";
import type { Question } from "../dataset/questions.ts";
import { percentOver } from "../dataset/tokens.ts";

/** Up to this percentage of the rows, a cut is only a warning. */
const MAX_CUT_PERCENT = 5;
/** The lengths are estimates. */
const MARGIN = 1.15;

/** Doubles a limit until all but the longest hundredth of the rows fit, or until the next one is not possible. */
export function raisedLimit(
  limit: number,
  percentiles: readonly number[],
  ceiling: number,
  fits: (limit: number) => boolean = () => true,
): number {
  const next = Math.min(2 * limit, ceiling);
  const isNeeded = percentOver(percentiles, limit / MARGIN) > 1;
  return isNeeded && next > limit && fits(next) ? raisedLimit(next, percentiles, ceiling, fits) : limit;
}

export function describeLongRows(percentiles: readonly number[], limit: number): string | undefined {
  const percent = percentOver(percentiles, limit);
  if (percent === 0) return undefined;
  const share = percent === 100 ? "All" : percent === 1 ? "Up to 1% of the" : `About ${percent}% of the`;
  return `${share} rows are longer than ${counted(limit, "token")}, and the longest has about ${percentiles.at(-1)?.toLocaleString("en")}.`;
}

export interface LengthFacts {
  /** The tokens of a row that the model will read. */
  readonly limit: number;
  readonly model: { readonly id: string; readonly maxTokens?: number | undefined };
  /** Another model, which reads more. */
  readonly longerModel?: string | undefined;
}

export function lengthDoubtsOf(
  percentiles: readonly number[],
  { limit, model, longerModel }: LengthFacts,
): { questions: Question[]; warnings: string[] } {
  const finding = describeLongRows(percentiles, limit);
  if (finding === undefined) return { questions: [], warnings: [] };
  const maxLength = raisedLimit(limit, percentiles, model.maxTokens ?? limit);
  const message = `${finding} The rest is cut off${limit === model.maxTokens ? `, because ${model.id} reads no more` : ""}.`;
  if (percentOver(percentiles, limit) <= MAX_CUT_PERCENT) return { questions: [], warnings: [message] };
  const remedy = maxLength > limit ? { maxLength } : longerModel !== undefined && { model: longerModel };
  return {
    questions: [{ about: "long-rows", columns: [], message, isBlocking: false, ...(remedy && { remedy }) }],
    warnings: [],
  };
}
