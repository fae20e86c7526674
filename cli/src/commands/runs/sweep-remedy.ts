/** Decides what `next:` says after a sweep in which trials have failed. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import type { RunHandle } from "@dekuper/client";
import { withFlag } from "../../base/command-line.ts";
import type { CommandContext } from "../../context/context.ts";
import { displayPath } from "../../runs/find-run.ts";
import { type Explanation, explainEnd } from "./explain-end.ts";

export interface TrialFailure extends Explanation {
  readonly name: string;
}

/** Explains one failed trial. `again` is the sweep's command, if this process has submitted it. */
export async function explainFailedTrial(
  context: CommandContext,
  run: RunHandle,
  again: string | undefined,
): Promise<TrialFailure> {
  const overview = await run.overview();
  const { name, end, record } = overview;
  const { warnings } = run.admission.task ?? {};
  const found = await explainEnd(context, overview, { kind: end?.kind, canResume: false, again, warnings });
  // In its old folder, an unchanged sweep would only report these results again.
  const to = record?.trial && record.folder && freeFolderBeside(dirname(record.folder));
  const isElsewhere = found.steps.some((step) => typeof step === "string" && step.startsWith("cd "));
  const steps = found.steps.map((step) =>
    to && typeof step === "string" && step.startsWith("dekuper run")
      ? withFlag(step, "--to", isElsewhere ? to : displayPath(to))
      : step,
  );
  return { ...found, name, steps };
}

function freeFolderBeside(folder: string): string {
  const stem = folder.replace(/(?<=-sweep)-\d+$/, "");
  let number = 2;
  while (existsSync(`${stem}-${number}`)) number++;
  return `${stem}-${number}`;
}
