import type { RunHandle } from "@dekuper/client";
import type { CommandContext } from "../context/context.ts";
import { detach, superviseInForeground } from "./background.ts";
import { findLaunchedRun } from "./find-run.ts";

/**
 * Launches the run of a shell or a notebook, and returns once it has a provider and a background supervisor. Until then, Ctrl-C
 * cancels it: it would otherwise take its GPUs when nobody is there to use them.
 */
export function launchAttended(
  context: CommandContext,
  launch: (onSubmitted: (run: RunHandle) => void) => Promise<RunHandle>,
): Promise<RunHandle> {
  const runs: RunHandle[] = [];
  const name = async () => (runs[0] as RunHandle).id.slice(0, 10);
  return superviseInForeground(context, { runs, name, stopsOnExit: true }, async () => {
    const run = await launch((submitted) => runs.splice(0, 1, submitted));
    await detach(context, [run]);
    const { id, leases } = await run.overview();
    if (leases.length === 0) await findLaunchedRun(context, id, { waits: true });
    return run;
  });
}
