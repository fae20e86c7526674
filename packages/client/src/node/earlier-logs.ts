import { existsSync } from "node:fs";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { ranksOfSite } from "@dekuper/protocol";
import { timeoutSignal } from "../base/clock.ts";
import { type Run, totalWorkersOf } from "../model/run.ts";
import type { PeerConnections } from "../transport/connections.ts";
import { replaceFile } from "./record-file.ts";

/** A worker's log from a provider that the run has moved away from. */
export interface EarlierLog {
  readonly rank: number;
  /** The number of the provider change that ended this log, starting at 1. */
  readonly change: number;
  readonly path: string;
}

const EARLIER_LOGS_FOLDER = "earlier-logs";
/** Time limit for downloading one log, in milliseconds. */
const DOWNLOAD_TIMEOUT_MS = 30_000;

/**
 * Returns the local copies of a run's logs from former providers, oldest first. Missing logs are downloaded, because a
 * long run can outlast the nodes' retention period. `onMissing` receives a message for each provider whose logs are
 * unavailable.
 */
export async function earlierLogs(
  { folder, links }: { readonly folder: string; readonly links: Pick<PeerConnections, "logs"> },
  run: Run,
  signal?: AbortSignal,
  onMissing?: (words: string) => void,
): Promise<EarlierLog[]> {
  const logs: EarlierLog[] = [];
  const shape = { workers: totalWorkersOf(run), providers: run.leases.length };
  for (const [at, { node, taskId, index, job, site, provider, isMoved }] of (run.former ?? []).entries()) {
    if (!isMoved) continue;
    try {
      for (const [place, rank] of ranksOfSite(shape, site).entries()) {
        const path = join(folder, EARLIER_LOGS_FOLDER, `${taskId}-${index}`, `worker-${rank}`);
        if (!existsSync(path)) {
          const until = timeoutSignal(DOWNLOAD_TIMEOUT_MS, signal);
          const pieces: Uint8Array[] = [];
          const request = { taskId, index, job, rank: place, offset: 0, follow: false };
          for await (const { bytes } of links.logs(node, request, until)) pieces.push(bytes);
          replaceFile(path, Buffer.concat(pieces));
        }
        logs.push({ rank, change: at + 1, path });
      }
    } catch (error) {
      if (signal?.aborted) break;
      onMissing?.(`The log from before the move is missing. ${provider}: ${(error as Error).message}`);
    }
  }
  return logs;
}

/** Copies earlier logs into a result folder. Returns the subfolder that holds them, or undefined if there are none. */
export async function deliverLogs(logs: readonly EarlierLog[], result: string): Promise<string | undefined> {
  for (const { rank, change, path } of logs)
    await cp(path, join(result, EARLIER_LOGS_FOLDER, `${change}`, `worker-${rank}`));
  return logs.length > 0 ? join(result, EARLIER_LOGS_FOLDER) : undefined;
}
