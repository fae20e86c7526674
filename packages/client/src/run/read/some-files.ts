/** Downloads some of a run's files. That is never its delivery: nothing is recorded, and the providers keep the result. */

import { DekuperError, isDekuperError, msg, onCommandLine } from "@dekuper/protocol";
import type { DownloadSummary } from "../../data/download.ts";
import { fetchRun } from "../../data/fetch-result.ts";
import type { ResultSink } from "../../data/sink.ts";
import { type FetchedCheckpoint, fetchCheckpoint } from "../../lease/resume/fetch-checkpoint.ts";
import { fetchLastOutput } from "../../lease/resume/fetch-last-output.ts";
import type { RunOverview } from "../overview.ts";
import { type RunReader, requireNotSuperseded } from "./reader.ts";

/** The files of a partial download, by their paths in its folder. */
export interface SomeFiles
  extends Pick<DownloadSummary, "files" | "skipped" | "unfinished">,
    Pick<FetchedCheckpoint, "older"> {
  /** False for a checkpoint, and for the last snapshot of a run that ended without a result. */
  readonly isSigned: boolean;
}

export interface SomeFilesOptions {
  /** Takes the files from a checkpoint instead of the result. */
  readonly checkpoint?: "newest" | "previous" | undefined;
  /** Called with the bytes downloaded so far and the total. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
}

/** Error codes that mean the node is unreachable or no longer knows the run. */
const RUN_UNAVAILABLE_CODES: ReadonlySet<string> = new Set(["PEER_UNREACHABLE", "TIMED_OUT", "NOT_FOUND"]);

/** Tells whether the error of a download shows that the run has no result, so that its last snapshot is all there is. */
export function lacksResult({ controller, leases }: RunOverview, error: DekuperError): boolean {
  const mayHaveNone =
    controller !== undefined || leases.every(({ state }) => state === "left" || state === "stopped");
  return (
    (error.code === "WRONG_STATE" && !error.retryable) ||
    (mayHaveNone && RUN_UNAVAILABLE_CODES.has(error.code))
  );
}

/** `sink.selection` names the files. */
export async function fetchSomeFiles(
  reader: RunReader,
  sink: ResultSink,
  { checkpoint, onProgress, signal }: SomeFilesOptions & { readonly signal?: AbortSignal | undefined } = {},
): Promise<SomeFiles> {
  const { run } = reader;
  const from = { ...reader.access, ...reader.saveSources(), sink, onProgress, signal };
  const summarize = (
    { files, skipped, unfinished, older }: Omit<SomeFiles, "isSigned">,
    isSigned = false,
  ) => ({
    ...{ files, skipped, isSigned },
    ...(unfinished && { unfinished }),
    ...(older && { older }),
  });
  const fetchOutput = async (): Promise<SomeFiles> => {
    requireNotSuperseded(run);
    try {
      return summarize(await fetchRun({ ...from, run: await reader.current() }), true);
    } catch (error) {
      if (!isDekuperError(error) || error.details.unmatchedPath !== undefined) throw error;
      const last = lacksResult(run, error) ? await fetchLastOutput(from) : undefined;
      if (last !== undefined) return summarize(last);
      throw withAlternative(error, run);
    }
  };
  try {
    return checkpoint
      ? summarize(await fetchCheckpoint({ ...from, previous: checkpoint === "previous" }))
      : await fetchOutput();
  } catch (error) {
    await sink.abort();
    throw error;
  }
}

/** Says where else the files are, if the providers cannot send them. */
function withAlternative(error: DekuperError, { local, isActive }: RunOverview): DekuperError {
  const { code, message, details, retryable } = error;
  const isUnavailable =
    code === "WRONG_STATE" || code === "BLOB_NOT_FOUND" || RUN_UNAVAILABLE_CODES.has(code);
  const hint = isActive
    ? msg`Until it ends, ${onCommandLine("`dekuper cp RUN:PATH .` copies a file out of it", "only its snapshots have its files")}.`
    : local?.folder && `What this machine has downloaded is in ${local.folder}.`;
  return isUnavailable && hint
    ? new DekuperError(code, message, { details, retryable, hint, cause: error })
    : error;
}
