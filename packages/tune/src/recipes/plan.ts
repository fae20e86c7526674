import type { CheckedData } from "../dataset/check.ts";
import { type BaseModel, type LookupOptions, lookUpModel } from "./base-model.ts";
import type { RecipeOrder } from "./recipe-task.ts";
import { parametersOf, type Recipe, recipeFor, type TypedParameters } from "./recipes.ts";
import {
  defaultModelOf,
  gpusOf,
  type RecipeEstimate,
  type SizingRequest,
  sizeRecipe,
  withFittingBits,
} from "./sizing.ts";

export interface RecipeRequest extends Pick<SizingRequest, "gpu" | "offered"> {
  readonly data: Pick<CheckedData, "kind" | "rows" | "size"> & LookupOptions["data"];
  readonly typed?: TypedParameters | undefined;
  readonly model?: string | undefined;
}

export interface RecipePlan extends Pick<RecipeOrder, "parameters" | "resources"> {
  readonly recipe: Recipe;
  readonly model: BaseModel;
  /** The user named no model, and the run has no real GPU for the usual one. */
  readonly isSmallDefault: boolean;
  readonly estimate: RecipeEstimate;
  readonly warnings: readonly string[];
}

/** Chooses whatever the user has left open: the model, the parameters and the machine. Throws `USAGE` or `INPUT_MISSING`. */
export async function planRecipe(
  { data, typed = {}, model: name, gpu, offered }: RecipeRequest,
  options?: LookupOptions,
): Promise<RecipePlan> {
  const recipe = recipeFor(data.kind, data.language);
  const areBitsFixed = typed.bits !== undefined;
  const request = { recipe, parameters: parametersOf(recipe, typed), areBitsFixed, gpu, offered };
  const model = await lookUpModel(recipe, name ?? defaultModelOf(request), { ...options, data });
  const isSmall = [recipe, recipeFor(data.kind)].some(({ models }) => models.small === model.id);
  const defaults = {
    ...withFittingBits(request, model),
    ...(isSmall && recipe.smallModelDefaults),
    ...(!gpusOf(request).isReal && recipe.cpuDefaults),
  };
  const parameters = parametersOf({ ...recipe, defaults }, typed);
  const { resources, warnings, estimate } = sizeRecipe({ ...request, parameters }, model, data);
  return {
    recipe,
    model,
    parameters,
    resources,
    estimate,
    isSmallDefault: isSmall && name === undefined,
    warnings: [...model.warnings, ...warnings],
  };
}
