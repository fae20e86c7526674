import type { Figure } from "./curves.ts";

const LOSS =
  /(?<![a-z_])(?:(train|val|eval|test)[a-z]{0,8}[ _/])?loss['"]? ?[:=]? {0,4}['"]?(-?\d+\.\d+(?:e[-+]?\d+)?)/gi;
const STEP = /(?<![a-z])(?:step|iter(?:ation)?)['"]? ?[:=#]? {0,8}(\d+)(?![.\d])/i;
/** Characters to search in each line. */
const MAX_LINE_LENGTH = 1_000;

/** Finds losses in the lines of a log, such as `iter 10: loss 3.25`. If the lines name no rising steps, it counts them. */
export function logFigures(log: string): Figure[] {
  const curves = new Map<string, { step: number; value: number }[]>();
  for (const whole of log.split(/[\r\n]/)) {
    const line = whole.slice(0, MAX_LINE_LENGTH);
    for (const [, kind, value] of line.matchAll(LOSS)) {
      const name = kind === undefined ? "loss" : `${kind.toLowerCase()}_loss`;
      const points = curves.get(name) ?? [];
      curves.set(name, points);
      points.push({ step: Number(STEP.exec(line)?.[1]), value: Number(value) });
    }
  }
  return [...curves].flatMap(([name, points]) => {
    const hasSteps = points.every(({ step }, at) => step >= (points[at - 1]?.step ?? 0));
    return points.map(({ step, value }, at): Figure => [name, hasSteps ? step : at + 1, value]);
  });
}
