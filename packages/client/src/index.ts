export type { Allowance } from "./account/allowance-reader.ts";
export type { Allowances, ClosedAllowance } from "./account/allowances.ts";
export { readKeyFile, writeKeyFile } from "./account/key-file.ts";
export { deriveSpendingKey } from "./account/legacy-key.ts";
export { type MovedBalance, moveBalance } from "./account/move-balance.ts";
export { rotateKey, type SignedIn, type SignInPlace, signIn } from "./account/sign-in.ts";
export { lineWords, statementCsv } from "./account/statement-text.ts";
export type { AccountInfo, Funds, TokenInfo } from "./chain/account.ts";
export {
  type Commitment,
  type Commitments,
  type Demand,
  readCommitments,
  type Shortfall,
  shortfallOf,
  shortfallWords,
} from "./chain/balance.ts";
export type { DepositOptions } from "./chain/deposit.ts";
export type { MarketFacts } from "./chain/inspect.ts";
export type { LogStore, ScanOptions } from "./chain/kept-logs.ts";
export type { LeaseState, TaskState } from "./chain/leases.ts";
export { listRuns, type NamedRun } from "./chain/list-runs.ts";
export { createMarket, type Market, type MarketOptions } from "./chain/market.ts";
export {
  chainOf,
  type MarketWallet,
  parseNetwork,
  publicClientOf,
  walletClientOf,
} from "./chain/network-client.ts";
export type { MarketNode, NodeDirectory } from "./chain/nodes.ts";
export type { Reclaimed } from "./chain/reclaim.ts";
export type { LeaseSummary, RunState, RunSummary } from "./chain/runs.ts";
export type { SentTransaction } from "./chain/send.ts";
export type { PayLine, Period, Statement, StatementLine, TransferLine } from "./chain/statement.ts";
export type { CheckpointBucket } from "./data/bucket-checkpoints.ts";
export type { CheckpointStore, Checkpoints, HeldCheckpoint } from "./data/checkpoint.ts";
export type { Delivered } from "./data/download.ts";
export type { Skipped } from "./data/layout.ts";
export type { OutputCopy } from "./data/output-copy.ts";
export { type FetchedRun, fetchRun, type SignedResult } from "./data/results/fetch.ts";
export { fetchCheckpoint } from "./data/results/fetch-checkpoint.ts";
export { type EarlierSave, fetchEarlier, fetchNewer } from "./data/results/fetch-earlier.ts";
export { fetchLastOutput } from "./data/results/fetch-last-output.ts";
export { fetchSpec } from "./data/results/fetch-spec.ts";
export {
  type ByteSink,
  type MemorySink,
  memorySink,
  type NewStart,
  type ResultFile,
  type ResultSink,
} from "./data/sink.ts";
export { blobFile, bytesFile } from "./data/sources.ts";
/** @internal */
export { conflictWords } from "./data/volumes/conflicts.ts";
export { type FoundVolumes, listVolumes, removeVolumes, type Volume } from "./data/volumes/list.ts";
export { locateVolumes, type Project } from "./data/volumes/project.ts";
export { type MoveOptions, moveRun } from "./lease/move/move.ts";
export { moveWords } from "./lease/move/words.ts";
export { type ExtendedRun, type ExtendOptions, type ExtensionCost, extendRun } from "./lease/order/extend.ts";
export { type FoundOffers, findOffers } from "./lease/order/find.ts";
export { rateOfAll } from "./lease/order/limits.ts";
export { findRun, startRun } from "./lease/order/order.ts";
export { loadPickedTask, loginsOf } from "./lease/order/picked-task.ts";
export { type ReplaceOptions, replaceRun } from "./lease/order/replace.ts";
export { type RerunOptions, rerun, whyNotKept } from "./lease/order/rerun.ts";
export { resolveImageAtNodes } from "./lease/order/resolve-image.ts";
export type { StartOptions, StartProgress } from "./lease/order/start-options.ts";
export { stopRun } from "./lease/order/stop.ts";
export type { Way } from "./lease/order/ways.ts";
export { findSavedWork, type SavedWork, type SavedWorkOptions } from "./lease/resume/find-saved.ts";
export { type ResumeFacts, type ResumeOptions, resumeTask } from "./lease/resume/resume-task.ts";
export { watchRun } from "./lease/watch/watch.ts";
export type { Notice, RunEvent, WatchOptions } from "./lease/watch/watch-options.ts";
export { endWords, stopWords } from "./model/end-messages.ts";
export type { EndKind } from "./model/ends.ts";
export type { InputFacts } from "./model/input-facts.ts";
export {
  newSpendingKey,
  runName,
  type SpendingKey,
  spendingKeyOf,
} from "./model/keys.ts";
export type { DeclinedOffer, FoundOffer, ProviderRecord } from "./model/offer.ts";
export { type ProviderChoice, withChoice } from "./model/provider-choice.ts";
export {
  type HiredLease,
  type LeaseAt,
  providersOf,
  type Run,
  type RunRef,
  type RunStore,
  workersOf,
} from "./model/run.ts";
export { decodeRun, encodeRun, type ListableRuns, readableRuns } from "./model/stored-run.ts";
export type { TaskWarning } from "./model/task-problems.ts";
export type { LeaseVolumes, VolumeName } from "./model/volume-keys.ts";
export type { SupervisorEvent } from "./run/events.ts";
export type { ExtensionProposal } from "./run/extension.ts";
export type { Delivery } from "./run/host.ts";
export type { Choice, Namesake } from "./run/namesakes.ts";
export type { RunOverview } from "./run/overview.ts";
export type { Proposal } from "./run/proposal.ts";
export { type Goodput, goodputOf, goodputWords } from "./run/read/goodput.ts";
export type { Phase } from "./run/record.ts";
export type { RunHandle, RunResult } from "./run/run-handle.ts";
export type { RunOptions } from "./run/submission.ts";
export { type MissingNetwork, missingNetworkOf, networkWords } from "./task/command/missing-network.ts";
export { choosePicked, type PickedFile } from "./task/inputs/picked.ts";
export type { ProjectFiles } from "./task/inputs/project-files.ts";
export { commandWords, warningsOf } from "./task/preview.ts";
export { type InferredTask, inferTask, type TaskRequest } from "./task/project/infer-task.ts";
export { isSameWork, type Work } from "./task/same-work.ts";
export { type EarlierRuns, type RunInputs, runInputsOf } from "./task/sources/run-inputs.ts";
export { imageOf, type PreparedTask, prepareTask } from "./task/task.ts";
export { callWebhook, type RunNews } from "./task/webhook.ts";
export {
  type AskedKind,
  createLinks,
  type Links,
  type LinksOptions,
  type LogPiece,
  type SessionKind,
} from "./transport/links.ts";

// Internal: these serve Dekuper's own packages. Released names stay, but new programs should not use them.

/** @internal */
export { runningOf } from "./account/allowance-reader.ts";
/** @internal */
export { returnAllowance, sendAllCoin } from "./account/allowance-return.ts";
/** @internal */
export { isUsed } from "./account/sign-in.ts";
/** @internal */
export { isKeyOfEmptySignature } from "./account/signature-key.ts";
/** @internal */
export { systemClock } from "./base/clock.ts";
/** @internal */
export { poll } from "./base/polling.ts";
/** @internal */
export { shellQuoted } from "./base/shell-syntax.ts";
/** @internal */
export { afterStopping, neededBy, shortfallOfRunning } from "./chain/balance.ts";
/** @internal */
export { chainError } from "./chain/errors.ts";
/** @internal */
export { transportOf } from "./chain/network-client.ts";
/** @internal */
export { receiverProblem, requireReceiver } from "./chain/receiver.ts";
/** @internal */
export type { Origin } from "./data/output-copy.ts";
/** @internal */
export type { Restore, Restoring } from "./data/restore.ts";
/** @internal */
export { logPath, OUTPUT } from "./data/sink.ts";
/** @internal */
export { skipWords } from "./data/skip-words.ts";
/** @internal */
export { affordableSeconds } from "./lease/order/limits.ts";
/** @internal */
export { wasOrdered } from "./lease/order/mining.ts";
/** @internal */
export { listedPaths } from "./lease/resume/resume-task.ts";
/** @internal */
export { FOLLOWED_LOGS } from "./lease/watch/logs.ts";
/** @internal */
export { warningsOfSites } from "./lease/watch/warnings.ts";
export { resourcesFor } from "./model/default-resources.ts";
/** @internal */
export { endKindOf, ruleOf } from "./model/ends.ts";
/** @internal */
export { taskKeyOf } from "./model/keys.ts";
/** @internal */
export { decodeRecord, encodeRecord, isUnreadable, type RecordFormat } from "./model/record-format.ts";
/** @internal */
export { placeOf } from "./model/run.ts";
/** @internal */
export { sizedSpec } from "./model/sizing.ts";
/** @internal */
export { isEarlierPassed } from "./model/steps.ts";
/** @internal */
export { wholeStatus } from "./model/whole-status.ts";
/** @internal */
export { Dekuper } from "./run/dekuper.ts";
/** @internal */
export { findIn } from "./run/find-run.ts";
/** @internal */
export type { Host } from "./run/host.ts";
/** @internal */
export { readNote } from "./run/note.ts";
/** @internal */
export { type Lack, lackOf } from "./run/read/diagnosis.ts";
/** @internal */
export { newRecord, type RunRecord, stopOf } from "./run/record.ts";
/** @internal */
export { recordText } from "./run/record-format.ts";
/** @internal */
export { type RunSpending, type Spending, spendingCsv, spendingOf } from "./run/spending.ts";
/** @internal */
export { scriptStarter } from "./task/command/interpreter.ts";
/** @internal */
export { pythonStarter } from "./task/command/launcher.ts";
/** @internal */
export { SCRIPT } from "./task/command/script-search.ts";
/** @internal */
export { hasSecretName, isSecret, tokensIn } from "./task/env/is-secret.ts";
/** @internal */
export type { EnvFiles } from "./task/env/task-variables.ts";
/** @internal */
export { hiringTask } from "./task/hiring-task.ts";
/** @internal */
export { isKeyPath } from "./task/inputs/key-files.ts";
/** @internal */
export { exclusionsIn, layOutPicked, pickedProject } from "./task/inputs/picked.ts";
/** @internal */
export { setupWords } from "./task/preview.ts";
/** @internal */
export { quotedArgument, splitAtArguments } from "./task/project/command-text.ts";
/** @internal */
export {
  interactiveKindOf,
  NOTEBOOK_TASK,
  notebookPortOf,
  notebookTokenOf,
  SHELL_TASK,
} from "./task/project/interactive.ts";
/** @internal */
export { ignoredWarnings, typedPathsOf } from "./task/project/typed-paths.ts";
/** @internal */
export { goalOf, rankTrials } from "./task/ranking.ts";
/** @internal */
export type { ReleasedWork } from "./task/released-work.ts";
/** @internal */
export { imageNameOf } from "./task/task.ts";
/** @internal */
export { isOverride, type TrialValues, taskOfTrial, trialsOf, trialWords } from "./task/trials.ts";
