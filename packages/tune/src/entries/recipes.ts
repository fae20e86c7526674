export { exportTaskOf, predictTaskOf } from "../recipes/follow-up.ts";
export {
  describeAgreement,
  EXPORT_VERDICTS,
  type ExportReport,
  exportUsageOf,
  exportWarningsOf,
  FOLLOW_UP_RESULT,
  parseExportReport,
  parseExportSamples,
} from "../recipes/follow-up-report.ts";
export { describeLongRows } from "../recipes/length-limit.ts";
export { planRecipe } from "../recipes/plan.ts";
export {
  describePredictScores,
  type PredictReport,
  parsePredictReport,
  predictionsFileName,
  predictWarningsOf,
} from "../recipes/prediction-report.ts";
export {
  type PredictionRows,
  type PredictionSource,
  writePredictionRows,
} from "../recipes/prediction-rows.ts";
export { changesSince, type RecipeTask, recipeTaskOf, renderRecipeTask } from "../recipes/recipe-task.ts";
export {
  PARAMETER_NAMES,
  type ParameterName,
  parametersOf,
  RECIPE_PARAMETERS,
  RECIPES,
  recipeFor,
} from "../recipes/recipes.ts";
export {
  describeDelivered,
  HEAD_VERDICTS,
  parseRecipeReport,
  parseRecipeSamples,
  RECIPE_RESULT,
  type RecipeReport,
  type RecipeSample,
  VERDICTS,
} from "../recipes/report.ts";
export {
  CONFIG_FILES,
  MODEL_FILE,
  START_FOLDER,
  type StartModel,
  startModelOf,
} from "../recipes/start-model.ts";
export {
  isClassifier,
  MAX_TUNED_FILE_BYTES,
  systemMessageIn,
  TUNED_FILES,
  type TunedRun,
  tunedRunOf,
} from "../recipes/tuned-run.ts";
export { usageOf } from "../recipes/usage.ts";
