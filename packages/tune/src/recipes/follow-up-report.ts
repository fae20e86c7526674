/** Names the files of predict.py and export.py, and reads the export's. The files come from a provider, so nothing in them is taken on trust. */
import { counted } from "../dataset/problems.ts";
import type { DataKind } from "../dataset/roles.ts";
import { ggufUsageOf, isDataKind, usageOf } from "./usage.ts";

/** Paths in a result folder. */
export const FOLLOW_UP_RESULT = {
  predictReport: "output/predict.json",
  table: "output/predictions.csv",
  records: "output/predictions.jsonl",
  exportReport: "output/export.json",
  exported: "output/export",
  system: "output/export/system.txt",
  samples: "private/home/export-samples.json",
} as const;

export const EXPORT_FORMATS = ["merged", "gguf"] as const;
export type ExportFormat = (typeof EXPORT_FORMATS)[number];
/** The default comes first. */
export const QUANTIZATIONS = ["q8_0", "q6_k", "q5_k_m", "q4_k_m", "bf16", "f16", "f32"] as const;

export const EXPORT_VERDICTS = {
  same: "The export answers like the tuned model.",
  close: "The export scores like the tuned model, but words some answers differently.",
  different: "The export answers differently from the tuned model.",
} as const;

const EXPORT_COUNTS = ["heldOut", "rows", "samePrompts", "samples", "sameSamples"] as const;
const SAMPLE_FIELDS = ["input", "tuned", "exported"] as const;

/** `rows` of the `heldOut` ones were scored, and `samples` of those also answered. */
export interface ExportReport extends Readonly<Record<(typeof EXPORT_COUNTS)[number], number>> {
  readonly name: string;
  readonly kind: DataKind;
  readonly format: ExportFormat;
  readonly quantization?: (typeof QUANTIZATIONS)[number];
  readonly hasSystem: boolean;
  readonly verdict: keyof typeof EXPORT_VERDICTS;
  readonly loss: { readonly tuned: number | null; readonly exported: number | null };
  /** The share of the answers' places at which both models choose the same next token. */
  readonly sameTokens: number;
  /** For how many rows the Modelfile's template gives the prompt that was trained. Unless it is all, the export has no Modelfile. */
  readonly ollamaPrompts?: number;
}

export type ExportSample = Readonly<Record<(typeof SAMPLE_FIELDS)[number], string>>;

export function countsIn<Name extends string>(
  report: Record<string, unknown>,
  names: readonly Name[],
): Record<Name, number> | undefined {
  const isValid = report.version === 1 && names.every((name) => Number.isSafeInteger(report[name]));
  return isValid
    ? (Object.fromEntries(names.map((name) => [name, report[name]])) as Record<Name, number>)
    : undefined;
}

export function parseExportReport(text: string): ExportReport | undefined {
  try {
    const report = JSON.parse(text);
    const { name, kind, format, quantization, verdict, loss, sameTokens, ollamaPrompts } = report;
    const counts = countsIn(report, EXPORT_COUNTS);
    const isValid =
      // The name goes into commands that the user pastes.
      typeof name === "string" &&
      /^[a-z0-9][a-z0-9-]{0,62}$/.test(name) &&
      (format === "merged" || (format === "gguf" && QUANTIZATIONS.includes(quantization))) &&
      Object.keys(EXPORT_VERDICTS).includes(verdict) &&
      Number.isFinite(sameTokens);
    if (!isValid || counts === undefined || !isDataKind(kind)) return undefined;
    const finite = (value: number): number | null => (Number.isFinite(value) ? value : null);
    return {
      name,
      kind,
      format,
      ...(format === "gguf" && { quantization }),
      hasSystem: report.hasSystem === true,
      verdict,
      loss: { tuned: finite(loss.tuned), exported: finite(loss.exported) },
      sameTokens,
      ...counts,
      ...(Number.isSafeInteger(ollamaPrompts) && { ollamaPrompts }),
    };
  } catch {
    return undefined;
  }
}

export function parseExportSamples(text: string): ExportSample[] {
  try {
    return JSON.parse(text).filter((sample: ExportSample) =>
      SAMPLE_FIELDS.every((name) => typeof sample[name] === "string"),
    );
  } catch {
    return [];
  }
}

/** Says how alike the two models are, for the line beside their scores. */
export function describeAgreement({ rows, heldOut, sameTokens, samples, sameSamples }: ExportReport): string {
  const scored =
    rows < heldOut ? `${rows} of ${counted(heldOut, "held-out row")}` : counted(rows, "held-out row");
  return `On ${scored}, they choose the same next token ${(100 * sameTokens).toFixed(1)}% of the time. ${sameSamples} of ${counted(samples, "sample answer")} begin alike.`;
}

const ollamaMissesOf = ({ rows, ollamaPrompts = rows }: ExportReport): number => rows - ollamaPrompts;

export function exportWarningsOf(report: ExportReport): string[] {
  const { verdict, rows, samePrompts, quantization = "f16" } = report;
  const cause =
    samePrompts < rows
      ? `Its template or tokenizer changes the prompt of ${counted(rows - samePrompts, "row")}.`
      : quantization.startsWith("q")
        ? `A type with more bits than ${quantization} may be closer.`
        : "Compare the sample answers before you use it.";
  return [
    verdict === "different" ? `${EXPORT_VERDICTS.different} ${cause}` : [],
    ollamaMissesOf(report) > 0
      ? `In Ollama, ${counted(ollamaMissesOf(report), "row")} would get another prompt than in training, so no Modelfile is offered. Run the file with llama.cpp.`
      : [],
  ].flat();
}

/** Returns the lines that run an export in `folder`. `system` is the text of its system.txt. */
export const exportUsageOf = (report: ExportReport, folder: string, system: string | undefined): string =>
  report.quantization === undefined
    ? usageOf(report.kind, folder, { system, isMerged: true })
    : ggufUsageOf(
        { ...report, quantization: report.quantization, isOllamaUnfit: ollamaMissesOf(report) > 0 },
        folder,
      );
