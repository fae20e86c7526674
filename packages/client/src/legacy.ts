/**
 * The names that releases up to 0.3.0 exported from `@dekuper/client`, apart from those in `index.ts`.
 * They keep working, and this list never grows. A symbol that has been renamed since is exported under its released name.
 */

import * as runList from "./chain/list-runs.ts";
import * as result from "./data/fetch-result.ts";
import * as project from "./data/volumes/project.ts";
import * as move from "./lease/move/move.ts";
import * as replace from "./lease/move/replace.ts";
import * as extend from "./lease/order/extend.ts";
import * as offers from "./lease/order/find.ts";
import * as order from "./lease/order/order.ts";
import * as pickedTask from "./lease/order/picked-task.ts";
import * as reuse from "./lease/order/rerun.ts";
import { startCheckedRun } from "./lease/order/start-checked.ts";
import type * as startOptions from "./lease/order/start-options.ts";
import * as stop from "./lease/order/stop.ts";
import * as lastOutput from "./lease/resume/fetch-last-output.ts";
import * as saved from "./lease/resume/find-saved.ts";
import * as resume from "./lease/resume/resume-task.ts";
import * as warnings from "./lease/watch/warnings.ts";
import * as watch from "./lease/watch/watch.ts";
import type * as watchOptions from "./lease/watch/watch-options.ts";
import * as ends from "./model/ends.ts";
import * as status from "./model/whole-status.ts";
import * as runSearch from "./run/find-run.ts";
import * as logCauses from "./run/read/log-causes.ts";
import * as task from "./task/task.ts";
import * as trials from "./task/trials.ts";

export { type Allowance, activeOrdersOf as runningOf } from "./account/allowance.ts";
export { returnAllowance } from "./account/allowance-return.ts";
export type { ClosedAllowance } from "./account/allowances.ts";
export { readKeyFile, writeKeyFile } from "./account/key-file.ts";
export { deriveSpendingKey } from "./account/legacy-key.ts";
export { type MovedBalance, moveBalance, sendAllCoin } from "./account/move-balance.ts";
export {
  isAccountUsed as isUsed,
  rotateKey,
  type SignInContext as SignInPlace,
  type SignInResult as SignedIn,
  signIn,
} from "./account/sign-in.ts";
export { describeStatementLine as lineWords, statementCsv } from "./account/statement-text.ts";
export { systemClock } from "./base/clock.ts";
export { poll } from "./base/polling.ts";
export { shellQuoted } from "./base/shell-syntax.ts";
export type { AccountInfo, Funds, TokenInfo } from "./chain/account.ts";
export {
  type Commitment,
  type Commitments,
  commitmentsAfterStopping as afterStopping,
  describeShortfall as shortfallWords,
  type FundingNeed as Demand,
  readCommitments,
  type Shortfall,
  shortfallOf,
  shortfallOfRunning,
  unfundedCostOf as neededBy,
} from "./chain/balance.ts";
export type { DepositOptions } from "./chain/deposit.ts";
export { chainError } from "./chain/errors.ts";
export type { MarketFacts } from "./chain/inspect.ts";
export type { LeaseState, TaskState } from "./chain/leases.ts";
export type { LogStore, ScanOptions } from "./chain/log-cache.ts";
export { createMarket, type Market, type MarketOptions } from "./chain/market.ts";
export {
  chainOf,
  type MarketWallet,
  parseNetwork,
  publicClientOf,
  transportOf,
  walletClientOf,
} from "./chain/network-client.ts";
export type { MarketNode, NodeDirectory } from "./chain/nodes.ts";
export { receiverProblem, requireReceiver } from "./chain/receiver.ts";
export type { ReclaimResult as Reclaimed } from "./chain/reclaim.ts";
export type { LeaseSummary, RunState, RunSummary } from "./chain/runs.ts";
export type { SentTransaction } from "./chain/send.ts";
export type {
  PaymentLine as PayLine,
  Period,
  Statement,
  StatementLine,
  TransferLine,
} from "./chain/statement.ts";
export type { CheckpointBucket } from "./data/bucket-checkpoints.ts";
export type { CheckpointStore, Checkpoints, StoredCheckpoint as HeldCheckpoint } from "./data/checkpoint.ts";
export type { DownloadSummary as Delivered } from "./data/download.ts";
export type { SignedResult } from "./data/fetch-result.ts";
export { fetchSpec } from "./data/fetch-spec.ts";
export type { EntryOrigin as Origin, OutputCopy } from "./data/output-copy.ts";
export type { RestoreData as Restore, ResumableTask as Restoring } from "./data/restore.ts";
export {
  type ByteSink,
  logPath,
  type MemorySink,
  memorySink,
  type NewPodStart as NewStart,
  OUTPUT_PREFIX as OUTPUT,
  type ResultFile,
  type ResultSink,
} from "./data/sink.ts";
export { blobFile, bytesFile } from "./data/sources.ts";
export { describeConflict as conflictWords } from "./data/volumes/conflicts.ts";
export { type FoundVolumes, listVolumes, removeVolumes, type Volume } from "./data/volumes/list.ts";
export type { Project } from "./data/volumes/project.ts";
export type { ExtendedRun, ExtensionCost } from "./lease/order/extend.ts";
export { affordableSeconds, totalRateOf as rateOfAll } from "./lease/order/limits.ts";
export { wasOrdered } from "./lease/order/mining.ts";
export { loginsOf } from "./lease/order/picked-task.ts";
export { resolveImageAtNodes } from "./lease/order/resolve-image.ts";
export type { SiteRoute as Way } from "./lease/order/routes.ts";
export type { StartProgress } from "./lease/order/start-options.ts";
export { fetchCheckpoint } from "./lease/resume/fetch-checkpoint.ts";
export { type EarlierSave, fetchEarlier } from "./lease/resume/fetch-earlier.ts";
export type { SavedWork } from "./lease/resume/find-saved.ts";
export {
  formatPathList as listedPaths,
  type ResumeSummary as ResumeFacts,
} from "./lease/resume/resume-task.ts";
export { MAX_FOLLOWED_LOGS as FOLLOWED_LOGS } from "./lease/watch/logs.ts";
export type { Notice } from "./lease/watch/watch-options.ts";
export { suggestResources as resourcesFor } from "./model/default-resources.ts";
export {
  describeEnd as endWords,
  describeMove as moveWords,
  describeStop as stopWords,
} from "./model/end-messages.ts";
export { endRuleOf as ruleOf } from "./model/ends.ts";
export type { InputSummary as InputFacts } from "./model/input-facts.ts";
export { newSpendingKey, runName, type SpendingKey, spendingKeyOf, taskKeyOf } from "./model/keys.ts";
export type { DeclinedOffer, FoundOffer, ProviderTrackRecord as ProviderRecord } from "./model/offer.ts";
export { mergeProviderChoices as withChoice, type ProviderChoice } from "./model/provider-choice.ts";
export {
  decodeRecord,
  encodeRecord,
  isUnreadableRecord as isUnreadable,
  type RecordFormat,
} from "./model/record-format.ts";
export {
  formatProviderNames as providersOf,
  locateWorker as placeOf,
  type NodeLeaseRef as LeaseAt,
  type OrderedLease as HiredLease,
  type Run,
  type RunRef,
  type RunStore,
  totalWorkersOf as workersOf,
} from "./model/run.ts";
export { sizedSpec } from "./model/sizing.ts";
export type { SkippedEntry as Skipped } from "./model/skipped-files.ts";
export { describeSkippedFile as skipWords } from "./model/skipped-files.ts";
export { isEarlierSaveSuperseded as isEarlierPassed } from "./model/steps.ts";
export { decodeRun, encodeRun, type ListableRuns, readableRuns } from "./model/stored-run.ts";
export type { TaskWarning } from "./model/task-problems.ts";
export type { LeaseVolumes, VolumeName } from "./model/volume-keys.ts";
export type { ExtensionProposal } from "./run/extension.ts";
export { callWebhook } from "./run/health/notifications.ts";
export type { Host } from "./run/host.ts";
export type { IfRunningChoice as Choice, Namesake } from "./run/namesakes.ts";
export { readNote } from "./run/note.ts";
export { newRecord } from "./run/phase.ts";
export { describeGoodput as goodputWords, type Goodput, goodputOf } from "./run/read/goodput.ts";
export { type RunRecord, stopRequestOf as stopOf } from "./run/record.ts";
export { recordText } from "./run/record-format.ts";
export { type RunSpending, type Spending, spendingCsv, spendingOf } from "./run/spending.ts";
export { interpreterPrefixFor as scriptStarter } from "./task/command/interpreter.ts";
export { choosePythonLauncher as pythonStarter } from "./task/command/launcher.ts";
export { SCRIPT_EXTENSION as SCRIPT } from "./task/command/script-search.ts";
export { hasSecretName, isSecret, tokensIn } from "./task/env/is-secret.ts";
export type { EnvFiles } from "./task/env/task-variables.ts";
export { cliTaskSettings as hiringTask } from "./task/hiring-task.ts";
export { isKeyPath } from "./task/inputs/key-files.ts";
export { createExclusionMatcher as exclusionsIn } from "./task/inputs/picked-folder.ts";
export type { ProjectFiles } from "./task/inputs/project-files.ts";
export { layOutPicked, pickedProject } from "./task/picked-inputs.ts";
export { describeCommand as commandWords, describeSetup as setupWords, warningsOf } from "./task/preview.ts";
export { quotedArgument, splitAtArguments } from "./task/project/command-text.ts";
export type { InferredTask, TaskRequest } from "./task/project/infer-task.ts";
export {
  interactiveKindOf,
  NOTEBOOK_TASK,
  notebookPortOf,
  notebookTokenOf,
  SHELL_TASK,
} from "./task/project/interactive.ts";
export {
  gitIgnoredInputWarnings as ignoredWarnings,
  resolveCommandPaths as typedPathsOf,
} from "./task/project/typed-paths.ts";
export { goalOf, rankTrials } from "./task/ranking.ts";
export type { LegacyWork as ReleasedWork } from "./task/released-work.ts";
export { isSameWork, type Work } from "./task/same-work.ts";
export { type EarlierRuns, type RunInputs, runInputsOf } from "./task/sources/run-inputs.ts";
export { imageNameOf, imageOf, type PreparedTask } from "./task/task.ts";
export { describeTrial as trialWords, isOverride, type TrialValues } from "./task/trials.ts";
export type { RunNotification as RunNews } from "./task/webhook.ts";
export {
  type ConnectionOptions as LinksOptions,
  createConnections as createLinks,
  type LogPiece,
  type PeerConnections as Links,
  type SessionKind,
  type UnaryRequestKind as AskedKind,
} from "./transport/connections.ts";

// These have a successor. Each is an alias, because an editor's tooltip omits a tag on a re-export, and a tag on the
// original would also deprecate it in `internal.ts`.

/** @deprecated Use `BrowserDekuper.run` or `BrowserDekuper.plan`, which load the task. */
export const loadPickedTask = pickedTask.loadPickedTask;
/** @deprecated Use `NodeDekuper.run` or `BrowserDekuper.run`, which prepare the task. */
export const prepareTask = task.prepareTask;
/** @deprecated Use `NodeDekuper.plan` or `BrowserDekuper.plan`. */
export const findOffers = offers.findOffers;
/** @deprecated Use `Proposal`. */
export type FoundOffers = offers.FoundOffers;
/** @deprecated Use `NodeDekuper.run` or `BrowserDekuper.run`. */
export const startRun = startCheckedRun;
/** @deprecated Use `NodeDekuper.run` or `BrowserDekuper.run`, which attach to an active run of the same task. */
export const findRun = order.findRun;
/** @deprecated Use `RunOptions`. */
export type StartOptions = startOptions.StartOptions;
/** @deprecated Use `NodeDekuper.run`, which finds the task's volumes. */
export const locateVolumes = project.locateVolumes;
/** @deprecated Use `NodeDekuper.run`, which reuses a kept machine. */
export const rerun = reuse.rerun;
/** @deprecated Use `RunOptions`. */
export type RerunOptions = reuse.RerunOptions;
/** @deprecated Use `Proposal.warm`, which is set if the task can reuse a kept machine. */
export const whyNotKept = reuse.whyNotReusable;
/** @deprecated Use `NodeDekuper.sweep`. */
export const trialsOf = trials.trialsOf;
/** @deprecated Use `NodeDekuper.sweep`. */
export const taskOfTrial = trials.taskOfTrial;
/** @deprecated Use `RunDetails.canResume` and `RunOptions.resume`. */
export const findSavedWork = saved.findSavedWork;
/** @deprecated Use `RunOptions.resume`. */
export type SavedWorkOptions = saved.SavedWorkOptions;
/** @deprecated Use `RunOptions.resume`. */
export const resumeTask = resume.resumeTask;
/** @deprecated Use `RunOptions.resume`. */
export type ResumeOptions = resume.ResumeOptions;
/** @deprecated Use `Dekuper.list`. */
export const listRuns = runList.listRuns;
/** @deprecated Use `RunOverview`. */
export type NamedRun = runList.NamedRun;
/** @deprecated Use `Dekuper.find`. */
export const findIn = runSearch.findRunByNameOrId;
/** @deprecated Use `RunHandle.events`, or `RunHandle.logs` for the logs alone. */
export const watchRun = watch.watchRun;
/** @deprecated Use `RunOptions`. */
export type WatchOptions = watchOptions.WatchOptions;
/** @deprecated Use `SupervisorEvent`. */
export type RunEvent = watchOptions.RunEvent;
/** @deprecated Use `RunDetails.status`, from `RunHandle.details`. */
export const wholeStatus = status.mergeSiteStatuses;
/** @deprecated Use `RunDetails.warnings`, from `RunHandle.details`. */
export const warningsOfSites = warnings.warningsOfSites;
/** @deprecated Use `RunDetails.endKind`, from `RunHandle.details`. */
export const endKindOf = ends.endKindOf;
/** @deprecated Use `RunHandle.advice`. */
export const lackOf = logCauses.shortageInLog;
/** @deprecated Use `Advice`. */
export type Lack = logCauses.Shortage;
/** @deprecated Use `RunHandle.extend`. */
export const extendRun = extend.extendRun;
/** @deprecated Use the arguments of `RunHandle.extend`. */
export type ExtendOptions = extend.ExtendOptions;
/** @deprecated Use `RunHandle.move`. */
export const moveRun = move.moveRun;
/** @deprecated Use the arguments of `RunHandle.move`. */
export type MoveOptions = move.MoveOptions;
/** @deprecated Use `RunHandle.events` or `RunHandle.result`, which replace a lost provider. */
export const replaceRun = replace.replaceRun;
/** @deprecated Use `RunOptions`. */
export type ReplaceOptions = replace.ReplaceOptions;
/** @deprecated Use `RunHandle.stop`. */
export const stopRun = stop.stopRun;
/** @deprecated Use `RunHandle.fetch`, or `RunHandle.files` to download into memory. */
export const fetchRun = result.fetchRun;
/** @deprecated Use `Delivery`. */
export type FetchedRun = result.FetchedRun;
/** @deprecated Use `RunHandle.files`. */
export const fetchLastOutput = lastOutput.fetchLastOutput;
