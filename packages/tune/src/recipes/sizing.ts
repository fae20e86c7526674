/** Chooses a recipe's default model, machine and time limit. The figures are estimates from the model's size, with a margin. */
import { type GpuKind, isGpuWanted, parseGpu, type TaskFile } from "@dekuper/protocol";
import type { CheckedData } from "../dataset/check.ts";
import type { ParameterValues, Recipe, SizedModel } from "./recipes.ts";

/** What a modest GPU and a core achieve, in operations per second. */
const SPEED = { gpu: 10e12, cpu: 10e9 } as const;
const CHARACTERS_PER_TOKEN = 3;
const PATCHES_PER_IMAGE = 256;
/** What bitsandbytes needs. All else runs on the image's torch, which a node checks against its cards. */
const FOUR_BIT_CAPABILITY = "6.0";
const SETUP_HOURS = 0.5;
/** Providers accept no longer runs unless they say so. */
const MAX_HOURS = 48;

export interface RecipeEstimate {
  /** On a modest machine, without the setup. */
  readonly trainingSeconds: number;
  /** Too high for a text classifier, whose frozen word embeddings are saved only once. */
  readonly checkpointBytes: number;
}

export interface SizingRequest {
  readonly recipe: Recipe;
  readonly parameters: ParameterValues;
  /** The user has chosen `parameters.bits`. */
  readonly areBitsFixed?: boolean;
  /** The user's wish, such as `2`, `H100` or `0`. */
  readonly gpu?: string | undefined;
  /** The market's GPUs, or undefined if the market is not known. */
  readonly offered?: readonly GpuKind[] | undefined;
}

/** Each GPU holds a whole copy of the model. */
function gpuGigabytes(
  { recipe, parameters: { maxLength = 0, loraRank = 0, bits } }: SizingRequest,
  { id, weights }: SizedModel,
): number {
  const billions = weights / 1e9;
  if (recipe.name !== "chat")
    // Weights, gradients and Adam's moments, and the activations of up to 16 rows. Long rows go fewer at a time.
    return Math.ceil(
      1 +
        18 * billions +
        18 * Math.sqrt(billions) * Math.max(0.5, Math.min(1, maxLength / 512), maxLength / 8192),
    );
  // The embeddings, which grow with the model's width, are never quantized.
  const frozen = bits === 4 ? 0.56 * billions + 0.7 * Math.sqrt(billions) : 2.1 * billions;
  // Logits dominate the rest, and the smallest models have small vocabularies.
  const isNarrow = recipe.mediumModels?.find((model) => model.id === id)?.hasSmallVocabulary;
  const activations = Math.min(isNarrow ? 2.5 : 7, 2 + 20 * billions) + 0.2 * billions;
  return Math.ceil(1 + frozen + (loraRank / 128) * billions + activations * Math.max(1, maxLength / 2048));
}

export function gpusOf({ gpu, offered }: SizingRequest): {
  count: number;
  model: string;
  isReal: boolean;
  fits(gigabytes: number): boolean;
} {
  const { count, model } = parseGpu(gpu ?? (offered?.length === 0 ? 0 : 1));
  const wanted = offered?.filter((kind) => isGpuWanted(model, kind)) ?? [];
  const real = wanted.filter(({ isSimulated }) => !isSimulated);
  return {
    count,
    model,
    isReal: count > 0 && (wanted.length === 0 || real.length > 0),
    fits: (gigabytes) =>
      real.length === 0 ||
      real.some(({ gpuMemoryMiB }) => isGpuWanted(`${gigabytes}GB+`, { gpuModel: "", gpuMemoryMiB })),
  };
}

export const fitsGpu = (request: SizingRequest, model: SizedModel): boolean =>
  gpusOf(request).fits(gpuGigabytes(request, model));

/** Returns the parameters, with 4 bits for a language model that fits no wanted GPU in 16. */
export function withFittingBits(request: SizingRequest, model: SizedModel): ParameterValues {
  const { parameters, areBitsFixed } = request;
  const isTooLarge = !fitsGpu(request, model);
  // A small model's memory is nearly all activations, which quantizing does not shrink.
  return isTooLarge && parameters.bits && !areBitsFixed && model.weights > 1e9
    ? { ...parameters, bits: 4 }
    : parameters;
}

/** Returns the best default that fits a wanted GPU, if need be in 4 bits. */
export function defaultModelOf(request: SizingRequest): string {
  const { models, mediumModels = [] } = request.recipe;
  const { isReal, fits } = gpusOf(request);
  const fitting = [{ id: models.usual, weights: models.usualWeights }, ...mediumModels].find((model) =>
    fits(gpuGigabytes({ ...request, parameters: withFittingBits(request, model) }, model)),
  );
  return isReal && fitting ? fitting.id : models.small;
}

/** A GPU that the user has named is never replaced. A bare count gets the memory that the model needs. */
export function sizeRecipe(
  request: SizingRequest,
  base: SizedModel,
  { kind, rows, size }: Pick<CheckedData, "kind" | "rows" | "size">,
): {
  readonly resources: TaskFile["resources"];
  readonly warnings: readonly string[];
  readonly estimate: RecipeEstimate;
} {
  const { count, model, isReal, fits } = gpusOf(request);
  const { epochs = 1, maxLength = 0, loraRank } = request.parameters;
  const { weights } = base;
  const gigabytes = gpuGigabytes(request, base);
  const processes = Math.max(1, count);
  const tokens =
    kind === "labelled-images"
      ? rows.training * PATCHES_PER_IMAGE
      : Math.min(size / CHARACTERS_PER_TOKEN, rows.training * maxLength);
  const seconds = (8 * weights * tokens * epochs) / (SPEED[isReal ? "gpu" : "cpu"] * processes);
  const hours = Math.ceil(SETUP_HOURS + seconds / 3600);
  const trainedBytes = (request.recipe.name === "chat" ? 6 : 24) * weights;
  const gibibytes = (bytes: number): number => Math.ceil(bytes / 2 ** 30);
  // An adapter grows with its model's width and depth, and so roughly with the root of its size.
  const trainedWeights = loraRank === undefined ? weights : 30 * loraRank * Math.sqrt(weights);
  return {
    // A checkpoint has the weights, Adam's two moments and the best weights, in 32 bits.
    estimate: { trainingSeconds: Math.ceil(seconds), checkpointBytes: Math.ceil(16 * trainedWeights) },
    resources: {
      ...(count > 0
        ? { gpu: model ? (request.gpu as string) : `${count}x ${gigabytes}GB+` }
        : { gpu: 0, cpu: 2 }),
      ...(count > 0 && request.parameters.bits === 4 && { capability: FOUR_BIT_CAPABILITY }),
      // A real GPU comes with its share of the machine's memory and disk.
      ...(!isReal && {
        memory: `${processes * (1 + gibibytes(trainedBytes + 2 ** 29))}Gi`,
        storage: `${2 + gibibytes(3 * size + 2 * trainedBytes)}Gi`,
      }),
      duration: `${Math.min(hours, MAX_HOURS)}h`,
    },
    warnings: [
      isReal && !fits(gigabytes)
        ? `Each GPU needs about ${gigabytes} GB, more than ${model ? `a ${model}` : "any on this market"} is known to have. A smaller model or maximum length needs less.`
        : [],
      hours > MAX_HOURS
        ? `Training may take up to ${hours} hours${isReal ? "" : " without a real GPU"}. At its time limit, the run saves its work and can be resumed.`
        : [],
    ].flat(),
  };
}
