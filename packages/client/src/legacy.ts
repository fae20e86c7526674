/**
 * The names that releases up to 0.3.0 exported from `@dekuper/client`, apart from those in `index.ts`.
 * They keep working, and this list never grows. A symbol that has been renamed since is exported under its released name.
 */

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
export { listRuns, type NamedRun } from "./chain/list-runs.ts";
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
export { type FetchedRun, fetchRun, type SignedResult } from "./data/fetch-result.ts";
export { fetchSpec } from "./data/fetch-spec.ts";
export type { SkippedEntry as Skipped } from "./data/layout.ts";
export { describeSkippedFile as skipWords } from "./data/layout.ts";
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
export { locateVolumes, type Project } from "./data/volumes/project.ts";
export { type MoveOptions, moveRun } from "./lease/move/move.ts";
export { type ReplaceOptions, replaceRun } from "./lease/move/replace.ts";
export { type ExtendedRun, type ExtendOptions, type ExtensionCost, extendRun } from "./lease/order/extend.ts";
export { type FoundOffers, findOffers } from "./lease/order/find.ts";
export { affordableSeconds, totalRateOf as rateOfAll } from "./lease/order/limits.ts";
export { wasOrdered } from "./lease/order/mining.ts";
export { findRun, startRun } from "./lease/order/order.ts";
export { loadPickedTask, loginsOf } from "./lease/order/picked-task.ts";
export { type RerunOptions, rerun, whyNotReusable as whyNotKept } from "./lease/order/rerun.ts";
export { resolveImageAtNodes } from "./lease/order/resolve-image.ts";
export type { SiteRoute as Way } from "./lease/order/routes.ts";
export type { StartOptions, StartProgress } from "./lease/order/start-options.ts";
export { stopRun } from "./lease/order/stop.ts";
export { fetchCheckpoint } from "./lease/resume/fetch-checkpoint.ts";
export { type EarlierSave, fetchEarlier } from "./lease/resume/fetch-earlier.ts";
export { fetchLastOutput } from "./lease/resume/fetch-last-output.ts";
export { findSavedWork, type SavedWork, type SavedWorkOptions } from "./lease/resume/find-saved.ts";
export {
  formatPathList as listedPaths,
  type ResumeOptions,
  type ResumeSummary as ResumeFacts,
  resumeTask,
} from "./lease/resume/resume-task.ts";
export { MAX_FOLLOWED_LOGS as FOLLOWED_LOGS } from "./lease/watch/logs.ts";
export { warningsOfSites } from "./lease/watch/warnings.ts";
export { watchRun } from "./lease/watch/watch.ts";
export type { Notice, RunEvent, WatchOptions } from "./lease/watch/watch-options.ts";
export { suggestResources as resourcesFor } from "./model/default-resources.ts";
export {
  describeEnd as endWords,
  describeMove as moveWords,
  describeStop as stopWords,
} from "./model/end-messages.ts";
export { endKindOf, endRuleOf as ruleOf } from "./model/ends.ts";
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
export { isEarlierSaveSuperseded as isEarlierPassed } from "./model/steps.ts";
export { decodeRun, encodeRun, type ListableRuns, readableRuns } from "./model/stored-run.ts";
export type { TaskWarning } from "./model/task-problems.ts";
export type { LeaseVolumes, VolumeName } from "./model/volume-keys.ts";
export { mergeSiteStatuses as wholeStatus } from "./model/whole-status.ts";
export type { ExtensionProposal } from "./run/extension.ts";
export { findRunByNameOrId as findIn } from "./run/find-run.ts";
export type { Host } from "./run/host.ts";
export type { IfRunningChoice as Choice, Namesake } from "./run/namesakes.ts";
export { readNote } from "./run/note.ts";
export { newRecord } from "./run/phase.ts";
export { describeGoodput as goodputWords, type Goodput, goodputOf } from "./run/read/goodput.ts";
export { type Shortage as Lack, shortageInLog as lackOf } from "./run/read/log-causes.ts";
export { type RunRecord, stopRequestOf as stopOf } from "./run/record.ts";
export { recordText } from "./run/record-format.ts";
export { type RunSpending, type Spending, spendingCsv, spendingOf } from "./run/spending.ts";
export { interpreterPrefixFor as scriptStarter } from "./task/command/interpreter.ts";
export { choosePythonLauncher as pythonStarter } from "./task/command/launcher.ts";
export {
  describeMissingNetwork as networkWords,
  type MissingNetwork,
  missingNetworkOf,
} from "./task/command/missing-network.ts";
export { SCRIPT_EXTENSION as SCRIPT } from "./task/command/script-search.ts";
export { hasSecretName, isSecret, tokensIn } from "./task/env/is-secret.ts";
export type { EnvFiles } from "./task/env/task-variables.ts";
export { cliTaskSettings as hiringTask } from "./task/hiring-task.ts";
export { isKeyPath } from "./task/inputs/key-files.ts";
export { layOutPicked, pickedProject } from "./task/inputs/picked.ts";
export { createExclusionMatcher as exclusionsIn } from "./task/inputs/picked-folder.ts";
export type { ProjectFiles } from "./task/inputs/project-files.ts";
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
export { imageNameOf, imageOf, type PreparedTask, prepareTask } from "./task/task.ts";
export {
  describeTrial as trialWords,
  isOverride,
  type TrialValues,
  taskOfTrial,
  trialsOf,
} from "./task/trials.ts";
export { callWebhook, type RunNotification as RunNews } from "./task/webhook.ts";
export {
  type ConnectionOptions as LinksOptions,
  createConnections as createLinks,
  type LogPiece,
  type PeerConnections as Links,
  type SessionKind,
  type UnaryRequestKind as AskedKind,
} from "./transport/connections.ts";
