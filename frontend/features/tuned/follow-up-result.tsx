/** The result of a run that has predicted or exported. A provider wrote its files, so they are shown as plain text. */
import { OUTPUT_PREFIX } from "@dekuper/client/internal/results";
import {
  describeAgreement,
  describePredictScores,
  EXPORT_VERDICTS,
  type ExportReport,
  exportUsageOf,
  exportWarningsOf,
  FOLLOW_UP_RESULT,
  type PredictReport,
  parseExportReport,
  parsePredictReport,
  predictionsFileName,
  predictWarningsOf,
} from "@dekuper/tune/recipes";
import { skipToken, useMutation, useQuery } from "@tanstack/react-query";
import { Button } from "../../ui/button.tsx";
import { CopyButton } from "../../ui/copy.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Figures } from "../../ui/facts.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card } from "../../ui/page.tsx";
import { saveStream } from "../../ui/save-stream.ts";
import { outputSourceOf, readTexts, streamFile } from "../files/transfer.ts";
import styles from "../recipe/recipe.module.css";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import { idOf } from "../watch/run-states.ts";
import type { RunSectionProps } from "../watch/run-view.ts";

const MAX_FILE_BYTES = 256 * 1024;
const { predictReport, exportReport, system, table, exported } = FOLLOW_UP_RESULT;

export function FollowUpResult(shown: RunSectionProps) {
  const { run, view } = shown;
  const watch = useRunViewStore(run);
  const paths = [predictReport, exportReport, system].filter((wanted) =>
    view.files.some(({ path, size }) => OUTPUT_PREFIX + path === wanted && size <= MAX_FILE_BYTES),
  );
  const outcome = view.status?.result?.statement.outcome;
  const isReadable = paths.length > 0 && outcome !== undefined && !view.isDeleted;
  const { data, error, refetch } = useQuery({
    queryKey: ["follow-up result", idOf(run), paths],
    queryFn: watch && isReadable ? () => readTexts(outputSourceOf(watch), paths, MAX_FILE_BYTES) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    retry: 1,
  });
  if (error) return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  const predictions = parsePredictReport(data?.get(predictReport) ?? "");
  if (predictions && outcome === "Success") return <Predictions report={predictions} {...shown} />;
  const report = parseExportReport(data?.get(exportReport) ?? "");
  // An export that answers differently fails, and its scores say why.
  return report && (outcome === "Success" || report.verdict === "different") ? (
    <Export report={report} usage={exportUsageOf(report, exported, data?.get(system))} />
  ) : null;
}

const Warnings = ({ warnings }: { warnings: readonly string[] }) =>
  warnings.length > 0 && <Notice tone="warning">{warnings.join(" ")}</Notice>;

function Predictions({ report, run, view }: RunSectionProps & { report: PredictReport }) {
  const watch = useRunViewStore(run);
  const path = table.slice(OUTPUT_PREFIX.length);
  const size = view.files.find((file) => file.path === path)?.size ?? 0;
  const { mutate, isPending, error } = useMutation({
    mutationFn: async () =>
      watch &&
      streamFile(outputSourceOf(watch), path, (bytes) =>
        saveStream(predictionsFileName(report, run.name), bytes, size),
      ),
  });
  return (
    <section aria-label="Predictions">
      <Card className="stack">
        <div className="row spread">
          <h2>{counted(report.predicted, "row")} got a prediction.</h2>
          <Button disabled={isPending} onClick={() => mutate()}>
            Download the CSV file
          </Button>
        </div>
        {report.scores && <p>The model has {describePredictScores(report)}.</p>}
        <Warnings warnings={predictWarningsOf(report)} />
        {error && error.name !== "AbortError" && <ErrorNotice error={error} />}
      </Card>
    </section>
  );
}

function Export({ report, usage }: { report: ExportReport; usage: string }) {
  const format = (loss: number | null): string => loss?.toFixed(3) ?? "diverged";
  return (
    <section aria-label="Export">
      <Card className="stack">
        <div className={styles.heading}>
          <h2>{EXPORT_VERDICTS[report.verdict]}</h2>
          <p className="muted">{describeAgreement(report)}</p>
        </div>
        <Warnings warnings={exportWarningsOf(report)} />
        <Figures
          facts={[
            ["Loss of the tuned model", format(report.loss.tuned)],
            ["Loss of the export", format(report.loss.exported)],
          ]}
        />
        <div className="row spread">
          <p className="muted">Download the result, unzip it, and run this in its folder.</p>
          <CopyButton label="Copy" text={() => usage} />
        </div>
        <pre className={styles.code}>{usage}</pre>
      </Card>
    </section>
  );
}
