export type { DownloadSummary } from "../data/download.ts";
export type { FetchedRun } from "../data/fetch-result.ts";
export { fetchSpec } from "../data/fetch-spec.ts";
export { deletionTimeOf, finalCheckpointOf } from "../data/final-checkpoint.ts";
export {
  type ByteSink,
  CHECKPOINT_PREFIX,
  checkpointSink,
  logPath,
  OUTPUT_PREFIX,
  RECEIPT_PATH,
  type ResultFile,
  type ResultSink,
} from "../data/sink.ts";
export { blobFile } from "../data/sources.ts";
export { describeConflict } from "../data/volumes/conflicts.ts";
export type { Volume } from "../data/volumes/list.ts";
export { type FetchedCheckpoint, fetchCheckpoint } from "../lease/resume/fetch-checkpoint.ts";
export { fetchFilesAfterSnapshot } from "../lease/resume/fetch-earlier.ts";
export { fetchLastOutput } from "../lease/resume/fetch-last-output.ts";
export { describeSkippedFile, type SkippedEntry } from "../model/skipped-files.ts";
export type { ExpiringVolume } from "../run/expiring-volumes.ts";
export { type ListedFile, listingSink, MAX_COPY_BYTES, RunCopies } from "../run/memory/copies.ts";
export { filesFromSources } from "../run/memory/host.ts";
export {
  fetchSomeFiles,
  lacksResult,
  type SomeFiles,
  type SomeFilesOptions,
} from "../run/read/some-files.ts";
export { describeSparedFiles } from "../run/steps/finish.ts";
export type { UnfetchedResult } from "../run/unfetched.ts";
