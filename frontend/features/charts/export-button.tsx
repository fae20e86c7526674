import type { RunOverview } from "@dekuper/client";
import { joinFoundCurves } from "@dekuper/client/internal/progress";
import { curvesCsv, type FoundCurves, isDekuperError } from "@dekuper/protocol";
import { useMutation } from "@tanstack/react-query";
import { Button } from "../../ui/button.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useTraining } from "../supervisor/use-lineage.ts";
import type { MetricCurves } from "../watch/figures.ts";
import { withChartPoints } from "./exported-curves.ts";

/** Saves every point of a run's charts as CSV. The charts hold only a sample, so the providers' files are read again. */
export function ExportButton({ run, figures }: { run: RunOverview; figures: MetricCurves }) {
  const dekuper = useSupervision()?.dekuper;
  const runs = useTraining(run)?.runs.map((one) => one.run) ?? [run];
  const readCurves = (one: RunOverview): Promise<FoundCurves | undefined> | undefined =>
    dekuper
      ?.read(one)
      .curves({ hasAllResults: true })
      .catch((error: unknown) => (isDekuperError(error) ? undefined : Promise.reject(error)));
  const {
    mutate,
    isPending,
    data: isWhole,
    error,
  } = useMutation({
    mutationFn: async () => {
      const parts = await Promise.all(runs.map(readCurves));
      const read = parts.filter((part) => part !== undefined);
      const { found, isWhole } = withChartPoints(
        read.length > 0 ? read.reduce(joinFoundCurves) : undefined,
        figures,
      );
      const pieces: Blob[] = [];
      for await (const piece of curvesCsv(found)) pieces.push(new Blob([piece]));
      saveAs(`${run.name}-metrics.csv`, new Blob(pieces));
      return isWhole;
    },
  });
  return (
    <>
      <Button size="small" busy={isPending} onClick={() => mutate()}>
        Download CSV
      </Button>
      {isWhole === false && (
        <span role="status">
          A provider did not send its files, so the CSV has only the charts' points for some steps.
        </span>
      )}
      {error && <span role="alert">{error.message}</span>}
    </>
  );
}
