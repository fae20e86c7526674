/** Results of tuned runs, and the steps of a prediction with a stand-in for the model. */
import { execFileSync } from "node:child_process";
import { appendFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { TaskSpec } from "@dekuper/protocol";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { checkData, type DataOptions } from "../../src/dataset/check.ts";
import type { DataFile } from "../../src/dataset/records.ts";
import type { DataKind } from "../../src/dataset/roles.ts";
import {
  type PredictionOptions,
  type PredictionSource,
  writePredictionRows,
} from "../../src/recipes/prediction-rows.ts";
import { RECIPE_RESULT } from "../../src/recipes/report.ts";
import { type TunedRun, tunedRunOf } from "../../src/recipes/tuned-run.ts";

const RECIPES = join(import.meta.dirname, "../../../python/recipes");

/** Without a `dataset`, the result is that of Dekuper 0.5.0. */
export function tunedWith(kind: DataKind, dataset?: object, heldOut: readonly object[] = []): TunedRun {
  const rows = { trained: 90, heldOut: 10, truncated: 0, skipped: 0 };
  const texts = new Map([
    [
      RECIPE_RESULT.report,
      JSON.stringify({ version: 1, kind, verdict: "improved", scores: { after: {} }, rows }),
    ],
    [RECIPE_RESULT.dataset, JSON.stringify(dataset ?? {})],
    [RECIPE_RESULT.heldOut, heldOut.map((row) => JSON.stringify(row)).join("\n")],
  ]);
  return tunedRunOf(
    { id: "0x1", name: "support" },
    {
      env: { MODEL: "org/base" },
      resources: { gpus: 0, vCpus: 1, memoryMiB: 1_024, storageMiB: 1_024 },
    } as unknown as TaskSpec,
    texts,
  );
}

/** Returns the result of a training on this file, with the `dataset.json` that its check writes. */
export async function tunedOn(file: DataFile, options: DataOptions = {}): Promise<TunedRun> {
  const written = new Map<string, string | Uint8Array>();
  const { kind } = await checkData(file, {
    ...options,
    append: (path, text) => void written.set(path, text),
  });
  return tunedWith(kind, JSON.parse(String(written.get("data/dataset.json"))));
}

/** Labels every text "Billing", and cuts those of more than 40 characters. */
const CLASSIFIER = `{"prediction": "Billing", "scores": {"Billing": 0.7, "Repair": 0.25, "Shipping": 0.05},
  "flags": ["truncated"] * (len(row.get("text", "")) > 40)}`;

const linesIn = (text: string) =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));

/** Runs the pod's side in a folder that has its `data`. `answer` is a Python expression of `row`. */
export function predictIn(folder: string, answer = CLASSIFIER) {
  mkdirSync(join(folder, "output"), { recursive: true });
  const read = (name: string): string => readFileSync(join(folder, "output", name), "utf8");
  const code = `from predictions import *\nanswer_all(lambda rows: [${answer} for row in rows], 2)\nwrite_result()`;
  const own = { PYTHONPATH: RECIPES, PYTHONUTF8: "1", DATA_VERSION: "1" };
  const env = { ...process.env, ...own, DEKUPER_OUTPUT_DIR: "output", CHECKPOINT_DIR: "checkpoints" };
  return {
    log: execFileSync("python3", ["-B", "-c", code], { cwd: folder, encoding: "utf8", env }),
    csv: read("predictions.csv"),
    records: linesIn(read("predictions.jsonl")),
    report: read("predict.json"),
  };
}

export async function stage(
  tuned: TunedRun,
  source: PredictionSource,
  options: Partial<PredictionOptions> = {},
) {
  const folder = scratchFolder();
  mkdirSync(join(folder, "data"));
  const append = (path: string, content: string | Uint8Array) => appendFileSync(join(folder, path), content);
  const rows = await writePredictionRows(source, tuned, { append, ...options });
  const read = (path: string): string => readFileSync(join(folder, path), "utf8");
  const predict = (answer?: string) => predictIn(folder, answer);
  return { folder, rows, read, predict, inputs: linesIn(read("data/rows.jsonl")).map(({ input }) => input) };
}
