import { fetchRun } from "@dekuper/client";
import type { AccountSigner } from "@dekuper/client/internal/account";
import { fetchLastOutput, listingSink } from "@dekuper/client/internal/results";
import { locateWorker, mergeSiteStatuses, type RunRef } from "@dekuper/client/internal/runs";
import { isDekuperError, type RunStatus } from "@dekuper/protocol";
import { runCache } from "../storage/run-cache.ts";
import { collectMetrics, downsampleMetrics, type MetricCurves } from "./figures.ts";
import { LogBuffer } from "./log-buffer.ts";
import { failedRank } from "./run-view.ts";

/** The metrics and last log line that this browser caches for a finished run, or for one of its orders. */
export interface Summary {
  readonly figures: MetricCurves;
  readonly lastLine: string;
}

/** Maximum number of points to cache for each metric. */
const MAX_CACHED_POINTS = 600;
const REQUEST_TIMEOUT_MS = 10_000;

const store = runCache<Summary>("histories");

/** The cached summaries, keyed by `idOf(run)` or by `orderKey`. */
export const summaries = {
  get: (key: string): Promise<Summary | undefined> => store.get(`summary ${key}`),
  put: (key: string, { figures, lastLine }: Summary): Promise<void> =>
    store.put(`summary ${key}`, { figures: downsampleMetrics(figures, MAX_CACHED_POINTS), lastLine }),
};

/** Returns the cache key for the part of a run that took place at a former provider. */
export const orderKey = ({ taskId, job }: Pick<RunRef["leases"][number], "taskId" | "job">): string =>
  `order ${taskId}${job ? ` ${job}` : ""}`;

/** Requests the status from every provider of a run. */
export function fetchSiteStatuses(
  { links }: AccountSigner,
  { leases }: Pick<RunRef, "leases">,
): Promise<RunStatus[]> {
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  return Promise.all(
    leases.map(({ node, taskId, index, job }) => links.ask(node, "status", { taskId, index, job }, signal)),
  );
}

/** Logs are large, so they are read one after the other. */
let downloadQueue: Promise<unknown> = Promise.resolve();

/**
 * Returns the summary of a finished run from the browser's cache, or else from its providers, which does not shorten their
 * retention period. Undefined if the run is not over or its log exceeds `mostBytes`. Throws if a provider does not answer.
 */
export async function readSummary(
  access: AccountSigner,
  key: string,
  run: RunRef,
  mostBytes = Number.POSITIVE_INFINITY,
): Promise<Summary | undefined> {
  const kept = await summaries.get(key);
  if (kept !== undefined) return kept;
  const status = mergeSiteStatuses(await fetchSiteStatuses(access, run));
  if (status?.phase !== "over") return undefined;
  const reading = downloadQueue.then(async () => {
    const summary = (await summaries.get(key)) ?? (await download(access, run, status, mostBytes));
    if (summary !== undefined) await summaries.put(key, summary);
    return summary;
  });
  downloadQueue = reading.catch(() => undefined);
  return reading;
}

async function download(
  access: AccountSigner,
  run: RunRef,
  status: RunStatus,
  mostBytes: number,
): Promise<Summary | undefined> {
  const [log, failed] = [new LogBuffer(), failedRank(status)];
  let size = 0;
  for (const rank of new Set([0, failed])) {
    const { node, ...worker } = locateWorker(run, rank, status.workers.length);
    for await (const { bytes } of access.links.logs(node, { ...worker, offset: 0, follow: false })) {
      size += bytes.length;
      if (size > mostBytes) return undefined;
      log.write(rank, bytes);
    }
  }
  const sink = listingSink(() => false);
  const from = { ...access, run, sink, isPreview: true };
  await (status.result ? fetchRun(from) : fetchLastOutput(from)).catch((error: unknown) => {
    if (!isDekuperError(error, "BLOB_NOT_FOUND")) throw error; // providers retain the log longer than the files
  });
  return { figures: await collectMetrics(sink.files, log), lastLine: log.newest(failed) };
}
