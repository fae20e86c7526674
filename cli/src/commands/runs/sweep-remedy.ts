/** Decides what `next:` says after a sweep in which trials have failed. */
import type { RunOverview } from "@dekuper/client";
import type { CommandContext } from "../../context/context.ts";
import { type Explanation, explainEnd } from "./explain-end.ts";

export interface TrialFailure extends Explanation {
  readonly name: string;
}

/** Explains one unfinished trial. `again` is the sweep's command, if this process has submitted it. */
export async function explainFailedTrial(
  context: CommandContext,
  run: RunOverview,
  again?: string,
): Promise<TrialFailure> {
  const { name, end } = run;
  const canResume = await (await context.dekuper()).read(run).hasSavedWork();
  return { ...(await explainEnd(context, run, { kind: end?.kind, canResume, again })), name };
}
