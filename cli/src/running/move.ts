import { type HiredLease, type MoveOptions, moveRun, type Run, stopRun } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { changeProviders } from "./change-providers.ts";
import { earlierLogs } from "./earlier-logs.ts";
import { report } from "./hire.ts";
import { keptEndOf } from "./run-notes.ts";
import { secretsGate } from "./secrets-gate.ts";
import { taskAsSent } from "./sent-inputs.ts";

interface Move extends Pick<MoveOptions, "run" | "to" | "confirmProvider" | "onStage"> {
  readonly site: number;
  /** The path of the task file. */
  readonly file: string;
}

/** Moves a site of a run to another provider. Throws as `moveRun` does, and `WRONG_STATE` after `dekuper stop`. */
export async function moveElsewhere(
  context: CommandContext,
  { run: known, site, file, ...more }: Move,
): Promise<Run> {
  const { progress, signal } = context;
  const session = await context.session();
  const { market, links, key, runs: store } = session;
  const stopped = () => [keptEndOf(session, known.taskId)].find((end) => end?.by === "command");
  const changed = await changeProviders(context, known, site, async (run) => {
    if (stopped()) throw new DekuperError("WRONG_STATE", "The run was stopped.");
    const task = await taskAsSent(context, run, file);
    const gate = secretsGate(context, run);
    const { provider } = run.leases[site] as HiredLease;
    const moved = await moveRun({
      ...{ market, links, key, store, run, site, task, signal, to: more.to },
      onProgress: (event) => event.step !== "ordered" && report(context, event),
      confirmProvider: async (offer) => {
        await more.confirmProvider?.(offer);
        await gate?.(offer);
      },
      onStage: (stage) => {
        progress.step(
          stage === "saving" ? `saving the run at ${provider}` : `ending the lease of ${provider}`,
        );
        more.onStage?.(stage);
      },
    });
    if (stopped()) await stopRun({ market, links, run: moved, why: stopped() });
    return moved;
  });
  await earlierLogs(session, changed, signal);
  return changed;
}
