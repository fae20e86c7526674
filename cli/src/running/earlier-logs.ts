import { existsSync } from "node:fs";
import { cp, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { type Run, workersOf } from "@dekuper/client";
import { ranksOfSite } from "@dekuper/protocol";
import type { Session } from "../session.ts";
import { writeWhole } from "../write-whole.ts";

/** What a worker wrote at a provider from which its run has moved. */
export interface EarlierLog {
  readonly rank: number;
  /** Counts the run's changes of provider, from 1. */
  readonly change: number;
  readonly path: string;
}

const FOLDER = "earlier-logs";
/** Time limit for one log, in milliseconds. */
const READ_MS = 30_000;

/**
 * Returns this machine's copies of a run's earlier logs, the oldest first. It fetches those that are missing, because a long
 * run outlasts the time for which nodes keep them. `onMissing` gets the words for a provider that does not give its logs.
 */
export async function earlierLogs(
  { folder, links }: Pick<Session, "folder" | "links">,
  run: Run,
  signal: AbortSignal,
  onMissing?: (words: string) => void,
): Promise<EarlierLog[]> {
  const logs: EarlierLog[] = [];
  const shape = { workers: workersOf(run), providers: run.leases.length };
  for (const [at, { node, taskId, index, site, provider, isMoved }] of (run.former ?? []).entries()) {
    if (!isMoved) continue;
    try {
      for (const [place, rank] of ranksOfSite(shape, site).entries()) {
        const path = join(folder, FOLDER, `${taskId}-${index}`, `worker-${rank}`);
        if (!existsSync(path)) {
          const until = AbortSignal.any([signal, AbortSignal.timeout(READ_MS)]);
          const pieces: Uint8Array[] = [];
          const request = { taskId, index, rank: place, offset: 0, follow: false };
          for await (const { bytes } of links.logs(node, request, until)) pieces.push(bytes);
          writeWhole(path, Buffer.concat(pieces));
        }
        logs.push({ rank, change: at + 1, path });
      }
    } catch (error) {
      if (signal.aborted) break;
      onMissing?.(`The log from before the move is missing. ${provider}: ${(error as Error).message}`);
    }
  }
  return logs;
}

/** Copies logs into a result folder. Returns their folder there, if there are any. */
export async function deliverLogs(logs: readonly EarlierLog[], result: string): Promise<string | undefined> {
  for (const { rank, change, path } of logs)
    await cp(path, join(result, FOLDER, `${change}`, `worker-${rank}`));
  return logs.length > 0 ? join(result, FOLDER) : undefined;
}

/** Reads what the first worker wrote at all its providers, from a result folder. */
export async function wholeLogIn(result: string): Promise<string> {
  const changes = await readdir(join(result, FOLDER)).catch(() => []);
  const earlier = changes
    .sort((one, other) => Number(one) - Number(other))
    .map((change) => join(FOLDER, change, "worker-0"));
  const read = (path: string): Promise<string> => readFile(join(result, path), "utf8").catch(() => "");
  return (await Promise.all([...earlier, "log"].map(read))).join("\n");
}
