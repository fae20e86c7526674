export {
  afterStopping,
  type Commitment,
  type Commitments,
  type Demand,
  readCommitments,
  type Shortfall,
  shortfallOf,
  shortfallOfRunning,
  shortfallWords,
} from "./balance.ts";
export type { AccountInfo, Funds, TokenInfo } from "./chain/account.ts";
export type { DepositOptions } from "./chain/deposit.ts";
export { chainError } from "./chain/errors.ts";
export type { LeaseState, TaskState } from "./chain/leases.ts";
export type { MarketNode, NodeDirectory } from "./chain/nodes.ts";
export type { LeaseSummary, RunState, RunSummary } from "./chain/runs.ts";
export type { SentTransaction } from "./chain/send.ts";
export { scriptStarter } from "./command/interpreter.ts";
export type { CheckpointStore, Checkpoints, HeldCheckpoint } from "./data/checkpoint.ts";
export type { Delivered } from "./data/download.ts";
export type { Skipped } from "./data/layout.ts";
export type { Origin, OutputCopy } from "./data/output-copy.ts";
export type { Restore, Restoring } from "./data/restore.ts";
export {
  type ByteSink,
  type MemorySink,
  memorySink,
  type NewStart,
  type ResultFile,
  type ResultSink,
} from "./data/sink.ts";
export { blobFile, bytesFile } from "./data/sources.ts";
export type { EnvFiles } from "./env/task-variables.ts";
export { type FetchedRun, fetchRun, type SignedResult } from "./fetch.ts";
export { fetchCheckpoint } from "./fetch-checkpoint.ts";
export { fetchLastOutput } from "./fetch-last-output.ts";
export { type DeclinedOffer, type FoundOffer, type FoundOffers, findOffers } from "./find.ts";
export type { InputFacts } from "./input-facts.ts";
export { readKeyFile, writeKeyFile } from "./key-file.ts";
export {
  deriveSpendingKey,
  newSpendingKey,
  runName,
  type SpendingKey,
  spendingKeyOf,
  taskKeyOf,
} from "./keys.ts";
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
  transportOf,
  walletClientOf,
} from "./network-client.ts";
export { findRun, type StartOptions, type StartProgress, startRun } from "./order.ts";
export { commandWords, warningsOf } from "./preview.ts";
export { decodeRecord, encodeRecord, isUnreadable, type RecordFormat } from "./record-format.ts";
export type { ReleasedWork } from "./released-work.ts";
export { type ReplaceOptions, replaceRun } from "./replace.ts";
export { findSavedWork, type SavedWork, type SavedWorkOptions } from "./resume/find-saved.ts";
export { listedPaths, type ResumeFacts, type ResumeOptions, resumeTask } from "./resume/resume-task.ts";
export {
  type HiredLease,
  type LeaseAt,
  placeOf,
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
export {
  imageNameOf,
  imageOf,
  type PreparedTask,
  prepareTask,
  type TaskWarning,
} from "./task.ts";
export { endWords, stopWords } from "./watch/end-words.ts";
export { FOLLOWED_LOGS } from "./watch/logs.ts";
export { stopRun } from "./watch/stop.ts";
export { type Notice, type RunEvent, type WatchOptions, watchRun } from "./watch/watch.ts";
export { wholeStatus } from "./watch/whole-status.ts";
export type { Way } from "./ways.ts";
