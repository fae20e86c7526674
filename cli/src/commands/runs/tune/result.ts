/** What `tune`, `run`, `attach` and `fetch` add to their ending if the result has a recipe's report. */
import { lstat, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Delivery } from "@dekuper/client";
import {
  describeDelivered,
  HEAD_VERDICTS,
  parseRecipeReport,
  parseRecipeSamples,
  RECIPE_RESULT,
  type RecipeReport,
  type RecipeSample,
  systemMessageIn,
  usageOf,
  VERDICTS,
} from "@dekuper/tune/recipes";
import type { CommandResult } from "../../../context/handler.ts";
import { drawChart } from "../../../output/chart.ts";
import { formatCount, plural } from "../../../output/format.ts";
import { printFields, printTable } from "../../../output/table.ts";
import type { Terminal } from "../../../output/terminal.ts";
import { displayWidth } from "../../../output/width.ts";
import { displayPath } from "../../../runs/find-run.ts";
import { readResultText } from "../tuned/result.ts";
import { fitted } from "./preview.ts";

const MAX_FILE_BYTES = 4 * 2 ** 20;
const SHOWN_SAMPLES = 3;
const SHOWN_CONFUSIONS = 5;

async function readSmallFile(path: string): Promise<string> {
  const facts = await lstat(path).catch(() => undefined);
  return facts?.isFile() && facts.size <= MAX_FILE_BYTES ? readFile(path, "utf8").catch(() => "") : "";
}

export async function tunedModelOf({
  outputPath,
  statement,
}: Pick<Delivery, "outputPath" | "statement">): Promise<
  (CommandResult & { nextFor(run: string): string[] }) | undefined
> {
  // A resumed run that fails still has the report of the run before it.
  if (statement.outcome !== "Success") return undefined;
  const pathOf = (name: keyof typeof RECIPE_RESULT): string => join(outputPath, "..", RECIPE_RESULT[name]);
  const report = parseRecipeReport(await readSmallFile(pathOf("report")));
  if (report === undefined) return undefined;
  const samples = parseRecipeSamples(await readSmallFile(pathOf("samples")));
  const { kind, verdict, headVerdict, rows, damaged, bits } = report;
  const folder = displayPath(pathOf("model"));
  const system = systemMessageIn(await readResultText(join(outputPath, ".."), RECIPE_RESULT.heldOut));
  return {
    nextFor: (run) => [
      `dekuper predict ${run} ${kind === "labelled-images" ? "FOLDER" : "FILE"}`,
      ...(kind.startsWith("labelled") ? [] : [`dekuper export ${run} --format gguf`]),
    ],
    json: {
      ...report,
      path: pathOf("model"),
      samplesPath: samples.length > 0 ? pathOf("samples") : null,
      usage: usageOf(kind, pathOf("model"), { system, bits }),
    },
    print: (out) => {
      printCurve(out, report);
      printScores(out, report);
      printConfusions(out, report);
      printSamples(out, samples.slice(0, SHOWN_SAMPLES));
      const counts = {
        "trained on": rows.trained,
        "held out": rows.heldOut,
        truncated: rows.truncated,
        skipped: rows.skipped,
      };
      const advice = "Read the samples, then try more rows, more epochs or another model.";
      const overall =
        verdict === "improved" ? VERDICTS.improved : `${out.paint("yellow", VERDICTS[verdict])} ${advice}`;
      out.line();
      printFields(out, [
        ["verdict", headVerdict ? `${overall}\n${HEAD_VERDICTS[headVerdict]}` : overall],
        ["best", describeDelivered(report)],
        [
          "rows",
          Object.entries(counts)
            .map(([what, count]) => `${formatCount(count)} ${what}`)
            .join(", "),
        ],
        [
          "damaged",
          damaged
            ? `${out.paint("yellow", `${plural(damaged, "image")} could not be decoded.`)} See ${displayPath(pathOf("damaged"))}.`
            : undefined,
        ],
        ["model", `${folder}, with a model card`],
        [
          "samples",
          samples.length > 0 ? `${displayPath(pathOf("samplesPage"))} (quotes your data)` : undefined,
        ],
      ]);
      out.line();
      out.line(usageOf(kind, folder, { system, bits }).trimEnd());
    },
  };
}

function printScores(out: Terminal, { scores, kind }: RecipeReport): void {
  const isClassifier = kind.startsWith("labelled");
  const stages = (["majority", "before", "head", "after"] as const)
    .slice(isClassifier ? 0 : 1)
    .filter((stage) => scores.some((score) => stage in score));
  const format = (value: number | null = null): string =>
    value === null ? "diverged" : isClassifier ? `${(100 * value).toFixed(1)}%` : value.toFixed(3);
  out.line();
  printTable(
    out,
    [{ title: "HELD OUT" }, ...stages.map((stage) => ({ title: stage.toUpperCase(), right: true }))],
    scores.map((score) => [
      score.metric.replace("_f1", " F1"),
      ...stages.map((stage) => format(score[stage])),
    ]),
  );
}

function printCurve(out: Terminal, { validation }: RecipeReport): void {
  if (validation === undefined || validation.curve.length < 2) return;
  const points = validation.curve.map(({ step, value }) => ({ step, value: value ?? Number.NaN }));
  const width = Math.min(Math.max(out.columns || 80, 40), 60);
  out.line();
  const [, ...plot] = drawChart(points, { title: "", width, height: 5 });
  for (const line of [`validation ${validation.metric}, by step`, ...plot]) out.line(line);
}

function printConfusions(out: Terminal, { confusions = [] }: RecipeReport): void {
  if (confusions.length === 0) return;
  const room = (Math.max(out.columns || 80, 40) - "ROWS".length - 4) >> 1;
  out.line();
  printTable(
    out,
    [{ title: "LABEL" }, { title: "MISTAKEN FOR" }, { title: "ROWS", right: true }],
    confusions
      .slice(0, SHOWN_CONFUSIONS)
      .map(({ expected, predicted, rows }) => [
        fitted(expected, room),
        fitted(predicted, room),
        formatCount(rows),
      ]),
  );
}

function printSamples(out: Terminal, samples: readonly RecipeSample[]): void {
  if (samples.length === 0) return;
  const names = ["input", "expected", "before", "after"] as const;
  const room = Math.max(out.columns || 80, 40) - 2 * (names.length - 1);
  const answers = samples.map((sample) => names.slice(1).map((name) => fitted(sample[name], room >> 2)));
  const widest = Math.max("expected".length, ...answers.flat().map(displayWidth));
  out.line();
  printTable(
    out,
    names.map((name) => ({ title: name.toUpperCase() })),
    samples.map(({ input }, at) => [fitted(input, room - 3 * widest), ...(answers[at] ?? [])]),
  );
}
