export {
  type Commitment,
  type Commitments,
  type Demand,
  readCommitments,
  type Shortfall,
  shortfallOf,
  shortfallWords,
} from "./balance.ts";
export type { AccountInfo, Funds, TokenInfo } from "./chain/account.ts";
export type { DepositOptions } from "./chain/deposit.ts";
export type { LeaseState, TaskState } from "./chain/leases.ts";
export type { MarketNode, NodeDirectory } from "./chain/nodes.ts";
export type { LeaseSummary, RunState, RunSummary } from "./chain/runs.ts";
export type { SentTransaction } from "./chain/send.ts";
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
export { type FetchedRun, fetchRun, type SignedResult } from "./fetch.ts";
export { fetchCheckpoint } from "./fetch-checkpoint.ts";
export { fetchLastOutput } from "./fetch-last-output.ts";
export { type DeclinedOffer, type FoundOffer, type FoundOffers, findOffers } from "./find.ts";
export type { InputFacts } from "./input-facts.ts";
export { readKeyFile, writeKeyFile } from "./key-file.ts";
export { deriveSpendingKey, newSpendingKey, runName, type SpendingKey, spendingKeyOf } from "./keys.ts";
export { rateOfAll } from "./limits.ts";
export {
  type AskedKind,
  createLinks,
  type Links,
  type LinksOptions,
  type LogPiece,
  type SessionKind,
} from "./links.ts";
export { listRuns, type NamedRun } from "./list-runs.ts";
export { createMarket, type Market } from "./market.ts";
export { type MissingNetwork, missingNetworkOf, networkWords } from "./missing-network.ts";
export {
  chainOf,
  type MarketWallet,
  parseNetwork,
  publicClientOf,
  walletClientOf,
} from "./network-client.ts";
export { findRun, type StartOptions, type StartProgress, startRun } from "./order.ts";
export { commandWords, warningsOf } from "./preview.ts";
export { type ReplaceOptions, replaceRun } from "./replace.ts";
export { findSavedWork, type SavedWork, type SavedWorkOptions } from "./resume/find-saved.ts";
export { type ResumeFacts, type ResumeOptions, resumeTask } from "./resume/resume-task.ts";
export {
  type HiredLease,
  type LeaseAt,
  providersOf,
  type Run,
  type RunRef,
  type RunStore,
  workersOf,
} from "./run.ts";
export { type EarlierRuns, type RunInputs, runInputsOf } from "./run-inputs.ts";
export { decodeRun, encodeRun, type ListableRuns, readableRuns } from "./run-record.ts";
export { isSameWork, type Work } from "./same-work.ts";
export { lineWords, statementCsv } from "./statement/render.ts";
export type { PayLine, Period, Statement, StatementLine, TransferLine } from "./statement/statement.ts";
export { imageOf, type PreparedTask, prepareTask, type TaskWarning } from "./task.ts";
export { endWords, stopWords } from "./watch/end-words.ts";
export { stopRun } from "./watch/stop.ts";
export { type Notice, type RunEvent, type WatchOptions, watchRun } from "./watch/watch.ts";
export type { Way } from "./ways.ts";

// Internal: these serve Dekuper's own packages. Released names stay, but new programs should not use them.

/** @internal */
export { afterStopping, shortfallOfRunning } from "./balance.ts";
/** @internal */
export { chainError } from "./chain/errors.ts";
/** @internal */
export { scriptStarter } from "./command/interpreter.ts";
/** @internal */
export type { Origin } from "./data/output-copy.ts";
/** @internal */
export type { Restore, Restoring } from "./data/restore.ts";
/** @internal */
export type { EnvFiles } from "./env/task-variables.ts";
/** @internal */
export { taskKeyOf } from "./keys.ts";
/** @internal */
export { transportOf } from "./network-client.ts";
/** @internal */
export { decodeRecord, encodeRecord, isUnreadable, type RecordFormat } from "./record-format.ts";
/** @internal */
export type { ReleasedWork } from "./released-work.ts";
/** @internal */
export { listedPaths } from "./resume/resume-task.ts";
/** @internal */
export { placeOf } from "./run.ts";
/** @internal */
export { imageNameOf } from "./task.ts";
/** @internal */
export { FOLLOWED_LOGS } from "./watch/logs.ts";
/** @internal */
export { wholeStatus } from "./watch/whole-status.ts";
