/** Builds the tasks that use a tuned model: predict and export. Each starts `after` the run that tuned it, whose output it finds in place. */

import { ACTIVATE, INSTALLER } from "@dekuper/project/command";
import { DekuperError, formatMiB, msg, onCommandLine, slugify, type TaskFile } from "@dekuper/protocol";
import { hashOf } from "../dataset/hash.ts";
import { quoted } from "../dataset/problems.ts";
import { EXPORT_FORMATS, type ExportFormat, QUANTIZATIONS } from "./follow-up-report.ts";
import type { PredictionRows } from "./prediction-rows.ts";
import type { RecipeOrder, RecipeTask } from "./recipe-task.ts";
import { isClassifier, type TunedRun, withSystemMessage } from "./tuned-run.ts";
import { ggufUsageOf, usageOf } from "./usage.ts";

export const DEFAULT_MAX_TOKENS = 512;
const MAX_MAX_TOKENS = 32_768;
const MAX_NAME_LENGTH = 40;
/** The export is scored on far less text than this. */
const MAX_HELD_OUT_CHARACTERS = 2 ** 20;
/** What a slow machine gets through in a second. The time limit costs nothing that is not used. */
const PACE = { rows: 5, tokens: 30 } as const;
/** What the ranked labels of one row take in the checkpoint and in both results. */
const SCORES_BYTES = 1_000;
const MAX_HOURS = 48;
/** llama.cpp, its libraries and a small model's copies. The training's own disk grows with the model. */
const MIN_EXPORT_STORAGE_MIB = 8 * 1024;

const stemOf = ({ name }: TunedRun): string => slugify(slugify(name).slice(0, MAX_NAME_LENGTH)) || "model";

/** One process does the work, so it gets what each process of the training had. */
function resourcesOf({ spec }: TunedRun, hours: number, storageOf: (trained: number) => number) {
  const { gpus, gpuModel, capability, vCpus, memoryMiB, storageMiB } = spec.resources;
  const share = (amount: number): number => Math.ceil(amount / Math.max(1, gpus));
  return {
    gpu: gpus === 0 ? 0 : gpuModel ? `1x ${gpuModel}` : 1,
    ...(capability !== undefined && { capability }),
    cpu: share(vCpus),
    memory: formatMiB(share(memoryMiB)),
    storage: formatMiB(storageOf(share(storageMiB))),
    duration: `${Math.min(Math.ceil(hours), MAX_HOURS)}h`,
  } satisfies TaskFile["resources"];
}

interface Parts extends Pick<RecipeOrder, "indexHosts" | "resources"> {
  readonly recipe: "predict" | "export";
  readonly modules: readonly string[];
  readonly files?: Readonly<Record<string, string>>;
  readonly env: Readonly<Record<string, string>>;
  readonly needsLlama?: boolean;
}

async function taskOf(tuned: TunedRun, parts: Parts): Promise<RecipeTask> {
  const { recipe, indexHosts = ["*"], needsLlama } = parts;
  const { RECIPE_SOURCES } = await import("./sources.ts");
  const { MODEL = "", MODEL_REVISION, MAX_LENGTH = "2048", BITS = "16" } = tuned.spec.env;
  const modules = [
    `${recipe}.py`,
    "tuned.py",
    "conversation.py",
    "base_model.py",
    "precision.py",
    "progress.py",
    ...parts.modules,
  ];
  const requirements = ["", BITS === "4" ? "-4bit" : [], needsLlama ? "-gguf" : []].flat();
  const files = {
    ...Object.fromEntries(modules.map((file) => [file, RECIPE_SOURCES[file] as string])),
    "requirements.txt": requirements.map((part) => RECIPE_SOURCES[`requirements${part}.txt`]).join(""),
    ...parts.files,
  };
  const base = {
    from: `hf://${MODEL}@${MODEL_REVISION}`,
    to: "base-model",
    include: ["*.json", "*.txt", "*.jinja", "*.model", "model*.safetensors"],
    exclude: ["*/*"],
  };
  // A model that was tuned from a folder has its base in its own result.
  const needsBase = !isClassifier(tuned) && MODEL_REVISION !== undefined;
  const paths = [...Object.keys(files).filter((path) => !path.includes("/")), "data"];
  return {
    files,
    task: {
      name: `${stemOf(tuned)}-${recipe}`,
      template: "pytorch",
      after: tuned.id,
      setup: `${INSTALLER} -r requirements.txt\n${ACTIVATE}\n${needsLlama ? "python llama_install.py\n" : ""}`,
      command: `python ${recipe}.py`,
      inputs: [...paths.map((from) => ({ from })), ...(needsBase ? [base] : [])],
      env: {
        ...parts.env,
        ...(!isClassifier(tuned) && { MODEL, MAX_LENGTH, BITS }),
        ...(needsBase && { MODEL_REVISION }),
        RECIPE: recipe,
        DATA_KIND: tuned.kind,
        HF_HUB_OFFLINE: "1",
        USE_HUB_KERNELS: "0",
        OMP_WAIT_POLICY: "PASSIVE",
      },
      network: [...indexHosts, ...(needsLlama && !indexHosts.includes("*") ? ["conda"] : [])],
      resources: parts.resources,
    },
  };
}

const refuse = (field: string, message: string, hint?: ReturnType<typeof msg>): DekuperError =>
  new DekuperError("USAGE", message, { details: { field }, ...(hint && { hint }) });

export interface PredictOrder extends Pick<RecipeOrder, "indexHosts"> {
  readonly rows: Pick<PredictionRows, "rows" | "size" | "digest">;
  /** The length at which a language model's answer is cut off. */
  readonly maxTokens?: string | number | undefined;
}

/** The folder also needs the `data` that `writePredictionRows` writes. Throws `USAGE`. */
export async function predictTaskOf(tuned: TunedRun, order: PredictOrder): Promise<RecipeTask> {
  const { rows, size, digest } = order.rows;
  const maxTokens = Number(order.maxTokens ?? DEFAULT_MAX_TOKENS);
  if (!Number.isInteger(maxTokens) || maxTokens < 1 || maxTokens > MAX_MAX_TOKENS)
    throw refuse(
      "maxTokens",
      `The length of an answer must be a whole number from 1 to ${MAX_MAX_TOKENS}, not ${quoted(String(order.maxTokens))}.`,
    );
  const seconds = isClassifier(tuned) ? rows / PACE.rows : (rows * maxTokens) / PACE.tokens;
  // The rows, their two results, and the answers in each of those and in the checkpoint.
  const extraMiB = Math.floor(
    (3 * size + rows * (isClassifier(tuned) ? SCORES_BYTES : 12 * maxTokens)) / 2 ** 20,
  );
  return taskOf(tuned, {
    recipe: "predict",
    modules: [
      "predictions.py",
      "spreadsheet.py",
      "label_scores.py",
      ...(tuned.kind === "labelled-images" ? ["images.py"] : []),
    ],
    env: {
      ...(!isClassifier(tuned) && { MAX_TOKENS: String(maxTokens) }),
      DATA_VERSION: `${digest}-${hashOf(`${tuned.id} ${maxTokens}`).toString(16)}`,
    },
    resources: resourcesOf(tuned, 0.5 + seconds / 3600, (trained) => trained + extraMiB),
    indexHosts: order.indexHosts,
  });
}

export interface ExportOrder extends Pick<RecipeOrder, "indexHosts"> {
  /** Default: `gguf` if there is a quantization, and else `merged`. */
  readonly format?: string | undefined;
  readonly quantization?: string | undefined;
  /** The repository that gets the exported files, as `hf://ORG/NAME`. */
  readonly publishTo?: string | undefined;
}

function choiceOf<Value extends string>(field: string, typed: string, values: readonly Value[]): Value {
  const value = values.find((one) => one === typed.toLowerCase());
  if (value !== undefined) return value;
  const list = new Intl.ListFormat("en", { type: "disjunction" }).format(values);
  throw refuse(field, `The ${field} must be ${list}, not ${quoted(typed)}.`);
}

/** A classifier is a whole model already, so its export is a copy, and has the very same scores. */
function copyTaskOf(tuned: TunedRun, format: ExportFormat, output: TaskFile["output"]): RecipeTask {
  if (format === "gguf")
    throw refuse("format", `${tuned.name} is a classifier, and GGUF is for language models.`);
  if (output === undefined)
    throw refuse(
      "format",
      `${tuned.name} is a classifier, so its result folder has the whole model already, in output/model.`,
      msg`Use that folder${onCommandLine(", or publish it with --publish ORG/NAME")}.`,
    );
  return {
    files: {},
    task: {
      name: `${stemOf(tuned)}-export`,
      template: "pytorch",
      after: tuned.id,
      command: 'cd "$DEKUPER_OUTPUT_DIR" && mkdir -p export && cp -R model/. export',
      env: { RECIPE: "export" },
      resources: { cpu: 1, storage: resourcesOf(tuned, 1, Number).storage, duration: "1h" },
      output,
    },
  };
}

function heldOutTextOf({ name, heldOut, system }: TunedRun): string {
  let text = "";
  for (const row of heldOut)
    if (text.length < MAX_HELD_OUT_CHARACTERS) text += `${JSON.stringify(withSystemMessage(row, system))}\n`;
  if (text !== "") return text;
  throw new DekuperError(
    "INPUT_MISSING",
    `The held-out rows of ${name} are gone, so no export can be scored.`,
    {
      hint: "They were in the result's private/home folder. Put it back, or repeat that run.",
    },
  );
}

/** Throws `USAGE` or `INPUT_MISSING`. */
export async function exportTaskOf(tuned: TunedRun, order: ExportOrder): Promise<RecipeTask> {
  const format = choiceOf("format", order.format ?? (order.quantization ? "gguf" : "merged"), EXPORT_FORMATS);
  const quantization = choiceOf("quantization", order.quantization ?? QUANTIZATIONS[0], QUANTIZATIONS);
  const isGguf = format === "gguf";
  if (!isGguf && order.quantization) throw refuse("quantization", "Only a GGUF file can be quantized.");
  const output = order.publishTo === undefined ? undefined : { to: order.publishTo, folder: "export" };
  if (isClassifier(tuned)) return copyTaskOf(tuned, format, output);
  const { kind } = tuned;
  const [name, system] = [stemOf(tuned), kind === "chat" ? tuned.system || undefined : undefined];
  const { task, files } = await taskOf(tuned, {
    recipe: "export",
    modules: [
      "fidelity.py",
      "modelfile.py",
      ...(isGguf ? ["llama.py", "llama_install.py", "llama_losses.py"] : []),
    ],
    files: {
      "usage.txt": isGguf
        ? ggufUsageOf({ name, kind, quantization, hasSystem: system !== undefined }, ".")
        : usageOf(kind, ".", { system, isMerged: true }),
      "data/held-out.jsonl": heldOutTextOf(tuned),
      ...(system !== undefined && { "data/system.txt": system }),
    },
    env: {
      EXPORT_NAME: name,
      EXPORT_FORMAT: format,
      // Without it, the script starts with the default, and tries more bits if that answers differently.
      ...(order.quantization && { QUANTIZATION: quantization }),
      HELD_OUT_ROWS: String(tuned.heldOutCount),
    },
    needsLlama: isGguf,
    resources: resourcesOf(tuned, 3, (trained) => Math.max(trained, MIN_EXPORT_STORAGE_MIB)),
    indexHosts: order.indexHosts,
  });
  const settings = isGguf ? { ...output, exclude: ["scratch-*/"] } : output;
  return { task: { ...task, ...(settings && { output: settings }) }, files };
}
