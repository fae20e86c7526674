/** What the commands that download a result add to their ending if it is a prediction or an export. */
import { lstat, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Delivery } from "@dekuper/client";
import {
  describeAgreement,
  describePredictScores,
  EXPORT_VERDICTS,
  type ExportReport,
  exportUsageOf,
  exportWarningsOf,
  FOLLOW_UP_RESULT,
  MAX_TUNED_FILE_BYTES,
  type PredictReport,
  parseExportReport,
  parseExportSamples,
  parsePredictReport,
  predictWarningsOf,
} from "@dekuper/tune/recipes";
import { plural } from "../../../output/format.ts";
import { printFields, printTable } from "../../../output/table.ts";
import type { Terminal } from "../../../output/terminal.ts";
import { displayPath } from "../../../runs/find-run.ts";
import { fitted } from "../tune/preview.ts";

const SHOWN_SAMPLES = 3;

export interface FollowUpResult {
  /** Keys for the command's own JSON. */
  readonly json: object;
  print(out: Terminal): void;
}

/** Returns an empty text for anything but a regular file of a sane size. */
export async function readResultText(folder: string, path: string): Promise<string> {
  const facts = await lstat(join(folder, path)).catch(() => undefined);
  const isReadable = facts?.isFile() && facts.size <= MAX_TUNED_FILE_BYTES;
  return isReadable ? readFile(join(folder, path), "utf8").catch(() => "") : "";
}

function predictionsOf(report: PredictReport, folder: string): FollowUpResult {
  const [csvPath, jsonlPath] = [join(folder, FOLLOW_UP_RESULT.table), join(folder, FOLLOW_UP_RESULT.records)];
  return {
    json: { predictions: { ...report, csvPath, jsonlPath } },
    print: (out) => {
      out.line();
      printFields(out, [
        ["predicted", plural(report.predicted, "row")],
        ["score", describePredictScores(report)],
        ["files", `${displayPath(csvPath)}\n${displayPath(jsonlPath)}`],
      ]);
      for (const warning of predictWarningsOf(report)) out.warningParagraph(warning);
    },
  };
}

async function exportOf(report: ExportReport, folder: string): Promise<FollowUpResult> {
  const { format, quantization, loss, verdict } = report;
  const path = join(folder, FOLLOW_UP_RESULT.exported);
  const system = (await readResultText(folder, FOLLOW_UP_RESULT.system)) || undefined;
  const samples = parseExportSamples(await readResultText(folder, FOLLOW_UP_RESULT.samples));
  const differing = samples.filter(({ tuned, exported }) => tuned.trim() !== exported.trim());
  const warnings = exportWarningsOf(report);
  return {
    json: { export: { ...report, warnings, path, usage: exportUsageOf(report, path, system) } },
    print: (out) => {
      out.line();
      printTable(
        out,
        [
          { title: "HELD OUT" },
          ...["TUNED", (quantization ?? format).toUpperCase()].map((title) => ({ title, right: true })),
        ],
        [["loss", ...[loss.tuned, loss.exported].map((value) => value?.toFixed(3) ?? "diverged")]],
      );
      if (differing.length > 0) {
        const width = Math.floor((Math.max(out.columns || 80, 40) - 4) / 3);
        out.line();
        printTable(
          out,
          ["INPUT", "TUNED", "EXPORTED"].map((title) => ({ title })),
          differing
            .slice(0, SHOWN_SAMPLES)
            .map(({ input, tuned, exported }) => [input, tuned, exported].map((text) => fitted(text, width))),
        );
      }
      out.line();
      printFields(out, [
        [
          "verdict",
          `${out.paint(verdict === "same" ? "green" : "yellow", EXPORT_VERDICTS[verdict])} ${describeAgreement(report)}`,
        ],
        ["export", displayPath(path)],
        ["samples", differing.length > 0 ? displayPath(join(folder, FOLLOW_UP_RESULT.samples)) : undefined],
      ]);
      for (const warning of warnings) out.warningParagraph(warning);
      out.line();
      out.line(exportUsageOf(report, displayPath(path), system).trimEnd());
    },
  };
}

export async function followUpResultOf({
  outputPath,
  statement,
}: Pick<Delivery, "outputPath" | "statement">): Promise<FollowUpResult | undefined> {
  const isSuccess = statement.outcome === "Success";
  const folder = join(outputPath, "..");
  const predictions = parsePredictReport(await readResultText(folder, FOLLOW_UP_RESULT.predictReport));
  if (predictions !== undefined && isSuccess) return predictionsOf(predictions, folder);
  const exported = parseExportReport(await readResultText(folder, FOLLOW_UP_RESULT.exportReport));
  // An export that answers differently fails, and its scores say why.
  return exported && (isSuccess || exported.verdict === "different") ? exportOf(exported, folder) : undefined;
}
