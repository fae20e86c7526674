import type { Row } from "./matrix.ts";

/** What a restart has found. `loaded 0` means no save at all. */
export type Verdict = `loaded ${number}` | "mixed" | "broken" | "skips-rows";

/** A script that saves often trains for several snapshot intervals after this save. */
export const SETTLED_SAVE = 2;

const progressOf = (verdict: Verdict): number => Number(/^loaded (\d+)$/.exec(verdict)?.[1] ?? -1);

export const worstOf = (verdicts: readonly Verdict[]): Verdict =>
  verdicts.reduce((worst, one) => (progressOf(one) < progressOf(worst) ? one : worst));

/** Workers that load different saves train on a mix too. */
export function verdictOfWorkers(verdicts: readonly Verdict[]): Verdict {
  const worst = worstOf(verdicts);
  return progressOf(worst) >= 0 && new Set(verdicts).size > 1 ? "mixed" : worst;
}

export const passes = ({ env }: Row, verdict: Verdict): boolean =>
  progressOf(verdict) >= (env.CADENCE === "often" ? SETTLED_SAVE : 0);

/** Tells whether a row has lost more than in any of its recorded trials. */
export const isRegression = (verdict: Verdict, recorded: readonly Verdict[]): boolean =>
  recorded.length > 0 && progressOf(verdict) < progressOf(worstOf(recorded));
