/** Connects a draft to the SDK's recipes: what the draft asks for, and how a generated task goes back into it. */

import { slugify } from "@dekuper/protocol";
import {
  changesSince,
  PARAMETER_NAMES,
  RECIPE_PARAMETERS,
  type RecipeTask,
  renderRecipeTask,
} from "@dekuper/tune/recipes";
import type { Draft, RecipeState } from "../draft/draft.ts";
import { fieldOf, formatGpuField, gpuOf, isFormEditable, parseEnvField, withFields } from "../draft/edit.ts";
import { withRecipeTask } from "../draft/recipe.ts";
import type { CheckedRows } from "./check-files.ts";
import { choicesOf } from "./choices.ts";

const MAX_NAME_LENGTH = 30;

const generatedOf = (draft: Draft): Draft => ({ ...draft, yaml: draft.recipe?.generated ?? "" });

/** A resuming draft accepts no task that its checkpoint does not fit, so these remain the variables of that run. */
function resumedVariablesOf(draft: Draft): Record<string, string> | undefined {
  const variables = draft.resume && parseEnvField(fieldOf(generatedOf(draft), "env"));
  return variables && Object.fromEntries(variables.map(([name, value]) => [name, value ?? ""]));
}

/** Returns the GPUs that the user asks for, without the memory size that the recipe has added. */
function wantedGpuOf(draft: Draft): ReturnType<typeof gpuOf> {
  const { count, model } = gpuOf(isFormEditable(draft) ? draft : generatedOf(draft));
  return { count, model: model === gpuOf(generatedOf(draft)).model ? "" : model };
}

export function recipeRequestOf(draft: Draft) {
  const choices = choicesOf(draft);
  const resumed = resumedVariablesOf(draft);
  const model = choices.model?.trim() || resumed?.MODEL;
  const stem = draft.recipe?.data?.name.replace(/\.\w+$/, "") ?? "";
  return {
    name: slugify(slugify(stem).slice(0, MAX_NAME_LENGTH)) || "tune",
    // The model's main branch may have moved since the resumed run.
    model: resumed && model === resumed.MODEL ? `${model}@${resumed.MODEL_REVISION}` : model,
    // Defaults may have changed since the resumed run.
    typed: Object.fromEntries(
      PARAMETER_NAMES.map((name) => [
        name,
        choices[name]?.trim() || resumed?.[RECIPE_PARAMETERS[name].variable],
      ]),
    ),
    gpu: String(formatGpuField(wantedGpuOf(draft)) ?? 0),
  };
}

/** Names what keeps a task from using the checkpoint that the draft resumes. */
export function resumeConflictsOf(draft: Draft, { task }: RecipeTask): string[] {
  const resumed = resumedVariablesOf(draft);
  return resumed ? changesSince(resumed, task.env) : [];
}

export function withGeneratedTask(
  draft: Draft,
  { task, files: texts, estimate }: RecipeTask & Pick<RecipeState, "estimate">,
  { files }: Pick<CheckedRows, "files">,
): Draft {
  const { count, model } = wantedGpuOf(draft);
  // A GPU that the user has named stays out of the generated task, where it would pass for the recipe's choice.
  const yaml = renderRecipeTask(model ? { ...task, resources: { ...task.resources, gpu: count } } : task);
  return withFields(withRecipeTask(draft, { yaml, texts, files, estimate }), {
    "resources.gpu": task.resources.gpu,
  });
}
