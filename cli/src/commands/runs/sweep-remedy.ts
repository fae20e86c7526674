/** Decides what `next:` says after a sweep in which trials have failed. */
import type { RunOverview } from "@dekuper/client";
import { withFlag, withOptions } from "../../base/command-line.ts";
import type { CommandContext } from "../../context/context.ts";
import { plural } from "../../output/format.ts";
import type { NextStep } from "../../output/terminal.ts";
import { type Explanation, explainEnd, rerunOf } from "./explain-end.ts";

export interface TrialFailure extends Explanation {
  readonly name: string;
}

/**
 * Explains one unfinished trial among a sweep's `members`. `again` is the sweep's command, if this process has submitted it.
 * If other trials have succeeded, the suggested command keeps them, although the cure changes the code or its settings.
 */
export async function explainFailedTrial(
  context: CommandContext,
  run: RunOverview,
  hasSuccesses: boolean,
  members: readonly RunOverview[] = [],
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
  return { ...explained, steps: [...steps, ...stepsToLaunchRest(context, members, again)], name };
}

/** Returns the line that continues a sweep whose first trials have failed alike. */
function stepsToLaunchRest(
  context: CommandContext,
  members: readonly RunOverview[],
  again: string | undefined,
): NextStep[] {
  const spared = members.filter(({ end }) => end?.kind === "not-launched");
  const { local } = spared[0] ?? {};
  if (local === undefined) return [];
  const count = plural(spared.length, local.trial?.kind === "list" ? "job" : "trial");
  return [
    { text: `or, to launch the other ${count} anyway, and the failed ones again` },
    withFlag(rerunOf(context, local, again).again, "--allow", "failing-alike", true),
  ];
}
