export type { Allowance } from "./account/allowance-reader.ts";
export type { Allowances, ClosedAllowance } from "./account/allowances.ts";
export {
  type Commitment,
  type Commitments,
  type Demand,
  readCommitments,
  type Shortfall,
  shortfallOf,
  shortfallWords,
} from "./account/balance.ts";
export { readKeyFile, writeKeyFile } from "./account/key-file.ts";
export {
  newSpendingKey,
  runName,
  type SpendingKey,
  spendingKeyOf,
} from "./account/keys.ts";
export { deriveSpendingKey } from "./account/legacy-key.ts";
export { type MovedBalance, moveBalance } from "./account/move-balance.ts";
export { rotateKey, type SignedIn, type SignInPlace, signIn } from "./account/sign-in.ts";
export type { AccountInfo, Funds, TokenInfo } from "./chain/account.ts";
export type { DepositOptions } from "./chain/deposit.ts";
export type { MarketFacts } from "./chain/inspect.ts";
export type { LogStore, ScanOptions } from "./chain/kept-logs.ts";
export type { LeaseState, TaskState } from "./chain/leases.ts";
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
export type { CheckpointBucket } from "./data/bucket-checkpoints.ts";
export type { CheckpointStore, Checkpoints, HeldCheckpoint } from "./data/checkpoint.ts";
export type { Delivered } from "./data/download.ts";
export type { Skipped } from "./data/layout.ts";
export type { OutputCopy } from "./data/output-copy.ts";
export {
  type ByteSink,
  type MemorySink,
  memorySink,
  type NewStart,
  type ResultFile,
  type ResultSink,
} from "./data/sink.ts";
export { blobFile, bytesFile } from "./data/sources.ts";
export { choosePicked, type PickedFile } from "./inputs/picked.ts";
export { type MoveOptions, moveRun } from "./move/move.ts";
export { moveWords } from "./move/words.ts";
export { type FoundOffers, findOffers } from "./order/find.ts";
export { rateOfAll } from "./order/limits.ts";
export type { DeclinedOffer, FoundOffer } from "./order/offer.ts";
export { findRun, startRun } from "./order/order.ts";
export type { ProviderRecord } from "./order/provider-records.ts";
export { type ReplaceOptions, replaceRun } from "./order/replace.ts";
export type { StartOptions, StartProgress } from "./order/start-options.ts";
export type { Way } from "./order/ways.ts";
export {
  type AskedKind,
  createLinks,
  type Links,
  type LinksOptions,
  type LogPiece,
  type SessionKind,
} from "./peer/links.ts";
export type { ProjectFiles } from "./project/files.ts";
export { type InferredTask, inferTask, type TaskRequest } from "./project/infer-task.ts";
export { type FetchedRun, fetchRun, type SignedResult } from "./results/fetch.ts";
export { fetchCheckpoint } from "./results/fetch-checkpoint.ts";
export { type EarlierSave, fetchEarlier, fetchNewer } from "./results/fetch-earlier.ts";
export { fetchLastOutput } from "./results/fetch-last-output.ts";
export { fetchSpec } from "./results/fetch-spec.ts";
export { findSavedWork, type SavedWork, type SavedWorkOptions } from "./resume/find-saved.ts";
export { type ResumeFacts, type ResumeOptions, resumeTask } from "./resume/resume-task.ts";
export type { EndKind } from "./runs/ends.ts";
export { type ExtendedRun, type ExtendOptions, type ExtensionCost, extendRun } from "./runs/extend.ts";
export { type Goodput, goodputOf, goodputWords } from "./runs/goodput.ts";
export { listRuns, type NamedRun } from "./runs/list-runs.ts";
export { type RerunOptions, rerun, whyNotKept } from "./runs/rerun.ts";
export {
  type HiredLease,
  type LeaseAt,
  providersOf,
  type Run,
  type RunRef,
  type RunStore,
  workersOf,
} from "./runs/run.ts";
export { decodeRun, encodeRun, type ListableRuns, readableRuns } from "./runs/run-record.ts";
export { lineWords, statementCsv } from "./statement/render.ts";
export type { PayLine, Period, Statement, StatementLine, TransferLine } from "./statement/statement.ts";
export type { SupervisorEvent } from "./supervisor/events.ts";
export type { ExtensionProposal } from "./supervisor/extension.ts";
export type { Delivery } from "./supervisor/host.ts";
export type { Choice, Namesake } from "./supervisor/namesakes.ts";
export type { RunOverview } from "./supervisor/overview.ts";
export type { Proposal } from "./supervisor/proposal.ts";
export type { Phase } from "./supervisor/record.ts";
export type { RunHandle, RunResult } from "./supervisor/run-handle.ts";
export type { RunOptions } from "./supervisor/submission.ts";
export type { InputFacts } from "./task/input-facts.ts";
export { type MissingNetwork, missingNetworkOf, networkWords } from "./task/missing-network.ts";
export { loadPickedTask, loginsOf } from "./task/picked-task.ts";
export { commandWords, warningsOf } from "./task/preview.ts";
export { type ProviderChoice, withChoice } from "./task/provider-choice.ts";
export { resolveImageAtNodes } from "./task/resolve-image.ts";
export { type EarlierRuns, type RunInputs, runInputsOf } from "./task/run-inputs.ts";
export { isSameWork, type Work } from "./task/same-work.ts";
export { imageOf, type PreparedTask, prepareTask } from "./task/task.ts";
export type { TaskWarning } from "./task/warning.ts";
export { callWebhook, type RunNews } from "./task/webhook.ts";
/** @internal */
export { conflictWords } from "./volumes/conflicts.ts";
export type { LeaseVolumes, VolumeName } from "./volumes/keys.ts";
export { type FoundVolumes, listVolumes, removeVolumes, type Volume } from "./volumes/list.ts";
export { locateVolumes, type Project } from "./volumes/project.ts";
export { endWords, stopWords } from "./watch/end-words.ts";
export { stopRun } from "./watch/stop.ts";
export { watchRun } from "./watch/watch.ts";
export type { Notice, RunEvent, WatchOptions } from "./watch/watch-options.ts";

// Internal: these serve Dekuper's own packages. Released names stay, but new programs should not use them.

/** @internal */
export { runningOf } from "./account/allowance-reader.ts";
/** @internal */
export { returnAllowance, sendAllCoin } from "./account/allowance-return.ts";
/** @internal */
export { afterStopping, neededBy, shortfallOfRunning } from "./account/balance.ts";
/** @internal */
export { taskKeyOf } from "./account/keys.ts";
/** @internal */
export { isUsed } from "./account/sign-in.ts";
/** @internal */
export { isKeyOfEmptySignature } from "./account/signature-key.ts";
/** @internal */
export { chainError } from "./chain/errors.ts";
/** @internal */
export { transportOf } from "./chain/network-client.ts";
/** @internal */
export { receiverProblem, requireReceiver } from "./chain/receiver.ts";
/** @internal */
export { scriptStarter } from "./command/interpreter.ts";
/** @internal */
export { shellQuoted } from "./command/shell-syntax.ts";
/** @internal */
export type { Origin } from "./data/output-copy.ts";
/** @internal */
export type { Restore, Restoring } from "./data/restore.ts";
/** @internal */
export { logPath, OUTPUT } from "./data/sink.ts";
/** @internal */
export { skipWords } from "./data/skip-words.ts";
/** @internal */
export { hasSecretName, isSecret, tokensIn } from "./env/is-secret.ts";
/** @internal */
export type { EnvFiles } from "./env/task-variables.ts";
/** @internal */
export { isKeyPath } from "./inputs/key-files.ts";
/** @internal */
export { exclusionsIn, layOutPicked, pickedProject } from "./inputs/picked.ts";
/** @internal */
export { affordableSeconds } from "./order/limits.ts";
/** @internal */
export { wasOrdered } from "./order/mining.ts";
/** @internal */
export { quotedArgument, splitAtArguments } from "./project/command-text.ts";
/** @internal */
export {
  interactiveKindOf,
  NOTEBOOK_TASK,
  notebookPortOf,
  notebookTokenOf,
  SHELL_TASK,
} from "./project/interactive.ts";
/** @internal */
export { SCRIPT } from "./project/sources.ts";
/** @internal */
export { ignoredWarnings, typedPathsOf } from "./project/typed-paths.ts";
/** @internal */
export { listedPaths } from "./resume/resume-task.ts";
/** @internal */
export { endKindOf, ruleOf } from "./runs/ends.ts";
/** @internal */
export { type Lack, lackOf } from "./runs/lack.ts";
/** @internal */
export { decodeRecord, encodeRecord, isUnreadable, type RecordFormat } from "./runs/record-format.ts";
/** @internal */
export { placeOf } from "./runs/run.ts";
/** @internal */
export { isEarlierPassed } from "./runs/steps.ts";
/** @internal */
export { type RunSpending, type Spending, spendingCsv, spendingOf } from "./statement/spending.ts";
/** @internal */
export { Dekuper } from "./supervisor/dekuper.ts";
/** @internal */
export { findIn } from "./supervisor/find-run.ts";
/** @internal */
export type { Host } from "./supervisor/host.ts";
/** @internal */
export { readNote } from "./supervisor/note.ts";
/** @internal */
export { newRecord, type RunRecord, stopOf } from "./supervisor/record.ts";
/** @internal */
export { recordText } from "./supervisor/record-format.ts";
/** @internal */
export { pythonStarter, resourcesFor } from "./task/defaults.ts";
/** @internal */
export { hiringTask } from "./task/hiring-task.ts";
/** @internal */
export { setupWords } from "./task/preview.ts";
/** @internal */
export { goalOf, rankTrials } from "./task/ranking.ts";
/** @internal */
export type { ReleasedWork } from "./task/released-work.ts";
/** @internal */
export { sizedSpec } from "./task/sizing.ts";
/** @internal */
export { imageNameOf } from "./task/task.ts";
/** @internal */
export { isOverride, type TrialValues, taskOfTrial, trialsOf, trialWords } from "./task/trials.ts";
/** @internal */
export { systemClock } from "./time/clock.ts";
/** @internal */
export { poll } from "./time/polling.ts";
/** @internal */
export { FOLLOWED_LOGS } from "./watch/logs.ts";
/** @internal */
export { warningsOfSites } from "./watch/warnings.ts";
/** @internal */
export { wholeStatus } from "./watch/whole-status.ts";
