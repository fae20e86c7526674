import { once } from "node:events";
import type { RunOverview } from "@dekuper/client";
import { curvesCsv, DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { sessionForConsumer } from "../../context/session.ts";
import { METRIC_SOURCES, selectMetrics } from "../../output/figures.ts";
import { withEarlierCurves } from "./training.ts";

/** `dekuper show RUN --csv`: prints every point of a run's curves, including those of the runs that it resumes. */
export async function exportCurves(
  context: CommandContext,
  run: RunOverview,
  wanted: readonly string[] = [],
): Promise<CommandResult> {
  const { out, progress, signal } = context;
  if (out.json) throw new DekuperError("USAGE", "--csv and --json exclude each other.");
  const session = sessionForConsumer(await context.session(), run.consumer);
  const reader = session.dekuper.read(run, signal);
  const options = { wanted, isLocalOnly: false, fetchesFiles: true };
  progress.step("reading the metrics");
  const [own, training] = await Promise.all([reader.curves(options), reader.training()]);
  const found = await withEarlierCurves(context, session, training, own, options);
  const names = [...(wanted.length === 0 ? found.curves : selectMetrics(found.curves, wanted)).keys()];
  if (names.length === 0)
    throw new DekuperError("NOT_FOUND", "The run has no curves.", { hint: METRIC_SOURCES });
  progress.clear();
  const { stdout } = out.streams;
  for await (const piece of curvesCsv(found, names)) {
    signal.throwIfAborted();
    stdout.write(piece);
    if (stdout.writableNeedDrain) await once(stdout, "drain", { signal });
  }
  return { json: {}, print: () => undefined };
}
