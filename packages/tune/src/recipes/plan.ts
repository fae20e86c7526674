import { DekuperError } from "@dekuper/protocol";
import type { CheckedData } from "../dataset/check.ts";
import { isForeign } from "../dataset/language.ts";
import type { Question } from "../dataset/questions.ts";
import {
  type BaseModel,
  examineModel,
  type LookupOptions,
  lookUpModel,
  unfitModelError,
} from "./base-model.ts";
import { lengthDoubtsOf, raisedLimit } from "./length-limit.ts";
import type { RecipeOrder } from "./recipe-task.ts";
import { parametersOf, type Recipe, recipeFor, type TypedParameters } from "./recipes.ts";
import {
  defaultModelOf,
  fitsGpu,
  gpusOf,
  type RecipeEstimate,
  type SizingRequest,
  sizeRecipe,
  withFittingBits,
} from "./sizing.ts";
import { START_FOLDER, type StartModel } from "./start-model.ts";

/** Only the user sets a higher limit, because the time for a row grows with the square of its length. */
const MAX_DEFAULT_LENGTH = { gpu: 8192, cpu: 2048 } as const;

export interface RecipeRequest extends Pick<SizingRequest, "gpu" | "offered"> {
  readonly data: Pick<CheckedData, "kind" | "rows" | "size"> &
    Partial<Pick<CheckedData, "tokenPercentiles">> &
    LookupOptions["data"];
  readonly typed?: TypedParameters | undefined;
  readonly model?: string | undefined;
  /** Takes the place of `model`. */
  readonly start?: StartModel | undefined;
}

export interface RecipePlan extends Pick<RecipeOrder, "parameters" | "resources" | "start"> {
  readonly recipe: Recipe;
  readonly model: BaseModel;
  /** The user named no model, and the run has no real GPU for the usual one. */
  readonly isSmallDefault: boolean;
  readonly estimate: RecipeEstimate;
  /** The tokens of a row that the model will read. */
  readonly lengthLimit: number;
  readonly questions: readonly Question[];
  readonly warnings: readonly string[];
}

async function baseOf(recipe: Recipe, start: StartModel, options: LookupOptions): Promise<BaseModel> {
  const { name, origin, whole, loraRank } = start;
  if (loraRank !== undefined && recipe.name !== "chat")
    throw unfitModelError(
      recipe,
      `The recipe ${recipe.name} cannot train ${name}, which is a language model's adapter.`,
    );
  if (whole === undefined) return lookUpModel(recipe, origin ?? "", options);
  const facts = await examineModel(recipe, name, whole.info, options);
  return { id: origin ?? START_FOLDER, maxTokens: whole.maxTokens, ...facts };
}

/** Chooses whatever the user has left open: the model, the parameters and the machine. Throws `USAGE` or `INPUT_MISSING`. */
export async function planRecipe(
  { data, typed = {}, model: name, start, gpu, offered }: RecipeRequest,
  options?: LookupOptions,
): Promise<RecipePlan> {
  const recipe = recipeFor(data.kind, data.language);
  const areBitsFixed = typed.bits !== undefined;
  const request = { recipe, parameters: parametersOf(recipe, typed), areBitsFixed, gpu, offered };
  const lookup = { ...options, data };
  const model = await (start
    ? baseOf(recipe, start, lookup)
    : lookUpModel(recipe, name ?? defaultModelOf(request), lookup));
  const isSmall = [recipe, recipeFor(data.kind)].some(({ models }) => models.small === model.id);
  const { isReal } = gpusOf(request);
  const loraRank = start?.loraRank;
  const defaults = {
    ...withFittingBits(request, model),
    ...(isSmall && recipe.smallModelDefaults),
    ...(!isReal && recipe.cpuDefaults),
    ...(loraRank && { loraRank }),
  };
  const parameters = { ...parametersOf({ ...recipe, defaults }, typed) };
  if (loraRank && parameters.loraRank !== loraRank)
    throw new DekuperError(
      "USAGE",
      `The adapter of ${start?.name} has the rank ${loraRank}, which cannot change.`,
      {
        details: { field: "loraRank" },
      },
    );
  const { tokenPercentiles = [] } = data;
  if (parameters.maxLength !== undefined && typed.maxLength === undefined)
    parameters.maxLength = raisedLimit(
      parameters.maxLength,
      tokenPercentiles,
      Math.min(model.maxTokens ?? 0, MAX_DEFAULT_LENGTH[isReal ? "gpu" : "cpu"]),
      (maxLength) => fitsGpu({ ...request, parameters: { ...parameters, maxLength } }, model),
    );
  const lengthLimit = Math.min(parameters.maxLength ?? Infinity, model.maxTokens ?? Infinity);
  const doubts = lengthDoubtsOf(tokenPercentiles, {
    limit: lengthLimit,
    model: { ...model, id: start?.name ?? model.id },
    longerModel:
      isForeign(data.language) || start || model.id === recipe.longModel ? undefined : recipe.longModel,
  });
  const { resources, warnings, estimate } = sizeRecipe({ ...request, parameters }, model, data);
  return {
    recipe,
    model,
    start,
    parameters,
    resources,
    estimate,
    isSmallDefault: isSmall && name === undefined && start === undefined,
    lengthLimit,
    questions: doubts.questions,
    warnings: [...model.warnings, ...warnings, ...doubts.warnings],
  };
}
