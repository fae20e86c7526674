/** The recipes that turn a data set into a model, and their parameters. Their scripts are in packages/python/recipes. */
import { DekuperError } from "@dekuper/protocol";
import { isForeign } from "../dataset/language.ts";
import { quoted } from "../dataset/problems.ts";
import type { DataKind } from "../dataset/roles.ts";

export type RecipeName = "chat" | "text-classifier" | "image-classifier";
export type ParameterName =
  "epochs" | "learningRate" | "batchSize" | "maxLength" | "loraRank" | "bits" | "validationPercent";
export type ParameterValues = { readonly [Name in ParameterName]?: number };
export type TypedParameters = { readonly [Name in ParameterName]?: string | number | undefined };

export interface RecipeParameter {
  readonly title: string;
  readonly about: string;
  /** The variable from which the script reads it. */
  readonly variable: string;
  readonly type: "integer" | "number";
  readonly range: readonly [min: number, max: number];
  /** The only values of that range that are allowed. */
  readonly choices?: readonly number[];
  /** What the script assumes without the variable, which older runs lack. */
  readonly implied?: string;
}

export const RECIPE_PARAMETERS: Readonly<Record<ParameterName, RecipeParameter>> = {
  epochs: {
    title: "number of epochs",
    about: "passes over the training rows",
    variable: "EPOCHS",
    type: "integer",
    range: [1, 1_000],
  },
  learningRate: {
    title: "learning rate",
    about: "peak learning rate",
    variable: "LEARNING_RATE",
    type: "number",
    range: [1e-12, 1],
  },
  batchSize: {
    title: "batch size",
    about: "rows in each step, on all GPUs together",
    variable: "BATCH_SIZE",
    type: "integer",
    range: [1, 65_536],
  },
  maxLength: {
    title: "maximum length",
    about: "tokens beyond which a row is truncated",
    variable: "MAX_LENGTH",
    type: "integer",
    range: [8, 131_072],
  },
  loraRank: {
    title: "LoRA rank",
    about: "rank of the LoRA adapter",
    variable: "LORA_RANK",
    type: "integer",
    range: [1, 512],
  },
  bits: {
    title: "number of bits",
    about: "16, or 4 to quantize the frozen base model",
    variable: "BITS",
    type: "integer",
    range: [4, 16],
    choices: [4, 16],
    implied: "16",
  },
  validationPercent: {
    title: "validation percentage",
    about: "training rows that choose the best checkpoint; 0 delivers the last",
    variable: "VALIDATION_PERCENT",
    type: "integer",
    range: [0, 50],
    implied: "10",
  },
};
export const PARAMETER_NAMES = Object.keys(RECIPE_PARAMETERS) as readonly ParameterName[];

export interface SizedModel {
  readonly id: string;
  /** The number of its parameters. */
  readonly weights: number;
  /** Most language models have a vocabulary of about 150,000 tokens. This one's has a third of that. */
  readonly hasSmallVocabulary?: boolean;
}

export interface Recipe {
  readonly name: RecipeName;
  readonly about: string;
  readonly kinds: readonly DataKind[];
  /** The default models. `small` is for CPUs, and for GPUs that are simulated or too small for the others. */
  readonly models: { readonly usual: string; readonly usualWeights: number; readonly small: string };
  /** The defaults for GPUs that are too small for `usual`, the best first. */
  readonly mediumModels?: readonly SizedModel[];
  /** Replaces `models` for text that is not English. */
  readonly multilingualModels?: Recipe["models"];
  /** An English model for texts that are too long for the others. */
  readonly longModel?: string;
  /** The parameters that the recipe has. */
  readonly defaults: ParameterValues;
  /** The small model hardly learns at the usual one's rate. */
  readonly smallModelDefaults: ParameterValues;
  /** What keeps a run without a real GPU short. */
  readonly cpuDefaults?: ParameterValues;
}

export const RECIPES: Readonly<Record<RecipeName, Recipe>> = {
  chat: {
    name: "chat",
    about: "a LoRA adapter for a language model",
    kinds: ["chat", "text"],
    models: {
      usual: "Qwen/Qwen3-4B-Instruct-2507",
      usualWeights: 4.03e9,
      small: "HuggingFaceTB/SmolLM2-135M-Instruct",
    },
    mediumModels: [
      { id: "Qwen/Qwen3-1.7B", weights: 2.04e9 },
      { id: "HuggingFaceTB/SmolLM2-1.7B-Instruct", weights: 1.72e9, hasSmallVocabulary: true },
    ],
    defaults: {
      epochs: 3,
      learningRate: 2e-4,
      batchSize: 8,
      maxLength: 2048,
      loraRank: 16,
      bits: 16,
      validationPercent: 10,
    },
    smallModelDefaults: { learningRate: 1e-3 },
    cpuDefaults: { epochs: 1 },
  },
  "text-classifier": {
    name: "text-classifier",
    about: "a model that labels texts",
    kinds: ["labelled-text"],
    models: {
      usual: "answerdotai/ModernBERT-base",
      usualWeights: 150e6,
      small: "sentence-transformers/all-MiniLM-L6-v2",
    },
    multilingualModels: {
      usual: "FacebookAI/xlm-roberta-base",
      usualWeights: 279e6,
      small: "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
    },
    longModel: "answerdotai/ModernBERT-base",
    defaults: { epochs: 3, learningRate: 5e-5, batchSize: 16, maxLength: 512, validationPercent: 10 },
    smallModelDefaults: { learningRate: 1e-4 },
  },
  "image-classifier": {
    name: "image-classifier",
    about: "a model that labels images",
    kinds: ["labelled-images"],
    models: { usual: "facebook/dinov2-base", usualWeights: 87e6, small: "microsoft/resnet-18" },
    defaults: { epochs: 5, learningRate: 1e-5, batchSize: 16, validationPercent: 10 },
    smallModelDefaults: { learningRate: 1e-4 },
  },
};

/** The recipe's default models know `language`, if it has any that do. */
export function recipeFor(kind: DataKind, language?: string): Recipe {
  const recipe = Object.values(RECIPES).find(({ kinds }) => kinds.includes(kind)) as Recipe;
  const { multilingualModels: models } = recipe;
  return models && isForeign(language) ? { ...recipe, models } : recipe;
}

/** Checks typed values, and fills in the recipe's defaults. Throws `USAGE`, with the parameter in `details.field`. */
export function parametersOf(recipe: Recipe, typed: TypedParameters): ParameterValues {
  const values = { ...recipe.defaults };
  for (const field of PARAMETER_NAMES) {
    if (typed[field] === undefined) continue;
    const {
      title,
      type,
      choices,
      range: [min, max],
    } = RECIPE_PARAMETERS[field];
    const refuse = (message: string): Error => new DekuperError("USAGE", message, { details: { field } });
    if (!(field in values)) throw refuse(`The recipe ${recipe.name} has no ${title}.`);
    const value = String(typed[field]).trim() === "" ? Number.NaN : Number(typed[field]);
    if (choices && !choices.includes(value))
      throw refuse(`The ${title} must be ${choices.join(" or ")}, not ${quoted(String(typed[field]))}.`);
    if (!(value >= min && value <= max) || (type === "integer" && !Number.isInteger(value)))
      throw refuse(
        `The ${title} must be a ${type === "integer" ? "whole " : ""}number from ${min} to ${max}, not ${quoted(String(typed[field]))}.`,
      );
    values[field] = value;
  }
  return values;
}
