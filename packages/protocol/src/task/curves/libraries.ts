/** Reads the metric files of Dekuper and of training libraries, other than tables. */

import { type Curves, type MetricPoint, type OnPoint, parsePythonJson, reportRow } from "./curves.ts";
import { linesOf, MAX_RECORD_LENGTH, type OpenFile, textsOf } from "./file-content.ts";
import { isTrainingLoss } from "./metric-names.ts";

/** Reads one JSON object per line. */
export async function readJsonLines(open: OpenFile, onPoint: OnPoint): Promise<void> {
  for await (const { lines } of linesOf(open))
    for (const line of lines) if (line.includes("{")) reportRow(parsePythonJson(line), onPoint);
}

/** Reads a single JSON object, whose values belong to step 0 unless it names another. */
export async function readJsonSummary(open: OpenFile, onPoint: OnPoint): Promise<void> {
  let json = "";
  for await (const text of textsOf(open)) {
    json += text;
    if (json.length > 16 * MAX_RECORD_LENGTH) return;
  }
  reportRow({ step: 0, ...Object(parsePythonJson(json)) }, onPoint);
}

/** Reads the `log_history` of Hugging Face Trainer's state: the objects within the outermost one that have a step. */
export async function readTrainerState(open: OpenFile, onPoint: OnPoint): Promise<void> {
  /** What follows the last complete row. */
  let rest = "";
  let isInside = false;
  for await (const piece of textsOf(open)) {
    const text = rest + piece;
    let [depth, start, end]: [number, number, number] = [Number(isInside), 0, 0];
    for (const { 0: token, index } of text.matchAll(/"(?:[^"\\]|\\.)*"?|[{}]/gs)) {
      if (token === "{" && ++depth === 1) [isInside, end] = [true, index + 1];
      else if (token === "{" && depth === 2) start = index;
      else if (token === "}" && --depth === 1) {
        end = index + 1;
        reportRow(parsePythonJson(text.slice(start, end)), onPoint);
      }
    }
    rest = text.slice(end);
    if (rest.length > MAX_RECORD_LENGTH) return;
  }
}

/**
 * Hugging Face Trainer filters NaN losses out of its mean and logs 0. This restores the NaN wherever the gradient norm of
 * the same step is not finite.
 */
export function restoringNanLosses(onPoint: OnPoint): OnPoint {
  let zero: { readonly name: string; readonly step: number } | undefined;
  let brokenStep: number | undefined;
  return (name, step, value) => {
    onPoint(name, step, value);
    if (name.endsWith("grad_norm")) brokenStep = Number.isFinite(value) ? undefined : step;
    else if (name === "loss" || name === "train/loss") zero = value === 0 ? { name, step } : undefined;
    if (zero === undefined || zero.step !== brokenStep) return;
    onPoint(zero.name, step, Number.NaN);
    [zero, brokenStep] = [undefined, undefined];
  };
}

/** Orders curves for display, with the losses first, and drops the counters. */
export function tidyCurves(curves: Curves): Curves {
  const rankOf = (name: string) => (isTrainingLoss(name) ? 0 : /loss/i.test(name) ? 1 : 2);
  // Sort single points last, such as the overall mean that Hugging Face Trainer logs at the end.
  const isPoint = (points: readonly MetricPoint[]) => Number(points.length === 1);
  return new Map(
    [...curves]
      .filter(([name]) => !/(^|\/)(epoch|hp_metric|global_step)$/i.test(name))
      .sort(([one, these], [other, those]) => isPoint(these) - isPoint(those) || rankOf(one) - rankOf(other)),
  );
}
