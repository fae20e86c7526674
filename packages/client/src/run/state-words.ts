/** The one word for each state of a run in the command's and the app's text. JSON has the values of `phase` and `end` instead. */

import { describeEndKind } from "../model/ends.ts";
import type { RunOverview } from "./overview.ts";
import type { Phase } from "./record.ts";

const PHASE_WORDS: Partial<Record<Phase, string>> = { hiring: "launching", warm: "kept" };

export const describePhase = (phase: Phase): string => PHASE_WORDS[phase] ?? phase;

/** Names a run's phase, or how it ended. Pass `kind` to use the outcome that the provider reports. */
export function describeState(
  { phase, state, end }: Pick<RunOverview, "phase" | "state" | "end">,
  kind = end?.kind,
): string {
  if (phase !== "ended") return describePhase(phase);
  if (kind !== undefined && kind !== "unknown") return describeEndKind(kind);
  const onChain = { completed: "unknown", left: "abandoned", waiting: "not-ordered" }[state as string];
  return describeEndKind(onChain ?? "stopped");
}
