export { loginsOf } from "../lease/order/picked-task.ts";
export { type FindingOptions, settleFindings } from "../model/findings.ts";
export type { InputSummary } from "../model/input-facts.ts";
export { credentialsOf, secretLabelsOf } from "../task/env/credentials.ts";
export {
  holdsWrittenSecret,
  nameOfSecretIn,
  replaceValues,
  secretsIn,
  withoutMaskingVariables,
} from "../task/env/inline-secrets.ts";
export {
  folderOfFiles,
  type PickedEntry,
  type PickedSelection,
  selectFiles,
} from "../task/inputs/picked-folder.ts";
export {
  interactiveKindOf,
  NOTEBOOK_TASK,
  notebookPortOf,
  notebookTokenOf,
  SHELL_TASK,
} from "../task/interactive.ts";
export { goalOf, readGoal } from "../task/metric-goal.ts";
export { layOutPicked, pickedProject } from "../task/picked-inputs.ts";
export { describeCommand, describeSetup, sanitizeForDisplay } from "../task/preview.ts";
export {
  isJobList,
  outlinesOf,
  type RankedTrial,
  type Ranking,
  rankTrials,
  type TrialMean,
} from "../task/ranking.ts";
export { describeHubRefusal, type HubLogin } from "../task/sources/hub-files.ts";
export { splitSweeps } from "../task/sweep-syntax.ts";
export type { PreparedTask } from "../task/task.ts";
export {
  describeResult,
  describeTally,
  describeWinner,
  formatScore,
  type ReportedTrial,
  sweptNamesOf,
  type TrialState,
  type TrialTally,
  tallyOf,
  trialStateOf,
  trialsCsv,
} from "../task/trial-report.ts";
export {
  COMMAND_KEY,
  describeTrial,
  formatCount,
  isOverride,
  maskTrialValues,
  parseTrialCode,
  type TrialValues,
  taskOfTrial,
  trialsOf,
} from "../task/trials.ts";
export type { RunNotification } from "../task/webhook.ts";
