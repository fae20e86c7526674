/** Decides what `next:` says after a sweep in which trials have failed. */
import type { RunOverview } from "@dekuper/client";
import { withOptions } from "../../base/command-line.ts";
import type { CommandContext } from "../../context/context.ts";
import { type Explanation, explainEnd } from "./explain-end.ts";

export interface TrialFailure extends Explanation {
  readonly name: string;
}

/**
 * Explains one unfinished trial. `again` is the sweep's command, if this process has submitted it. If other trials have
 * succeeded, the suggested command keeps them, although the cure changes the code or its settings.
 */
export async function explainFailedTrial(
  context: CommandContext,
  run: RunOverview,
  hasSuccesses: boolean,
  again?: string,
): Promise<TrialFailure> {
  const { name, end, sweep } = run;
  const canResume = await (await context.dekuper()).read(run).hasSavedWork();
  const explained = await explainEnd(context, run, { kind: end?.kind, canResume, again });
  const keeps = hasSuccesses && sweep !== undefined && end?.isFailure;
  const steps = explained.steps.map((step) =>
    keeps && typeof step === "string" && step.startsWith("dekuper run ")
      ? withOptions(step, "--only-failed")
      : step,
  );
  return { ...explained, steps, name };
}
