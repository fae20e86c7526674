/** Reads the output and log in a result folder. The folder changes while a task runs, so a missing file is not an error. */

import { createReadStream } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { join, relative } from "node:path";
import { text } from "node:stream/consumers";
import { logPath } from "../data/sink.ts";
import { type Metrics, type SavedOutput, searchOutput } from "../run/read/metrics.ts";

export function outputOnDisk(outputPath: string): SavedOutput {
  const result = join(outputPath, "..");
  return {
    async paths() {
      const entries = await readdir(outputPath, { recursive: true, withFileTypes: true }).catch(() => []);
      return entries
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => relative(outputPath, join(parentPath, name)));
    },
    read: (path) => streamOf(join(outputPath, path)),
    log: (lastBytes, rank = 0) =>
      lastBytes === undefined
        ? wholeLog(result)
        : tail(join(result, logPath(rank)), lastBytes).catch(() => ""),
  };
}

/** Reads a result's metrics from its `output` folder and the log next to it. */
export const metricsOnDisk = async (outputPath: string, wanted?: readonly string[]): Promise<Metrics> =>
  (await searchOutput(outputOnDisk(outputPath), { wanted })).curves;

async function* streamOf(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(path);
  } catch (error) {
    if (
      !["ENOENT", "ENOTDIR", "EISDIR", "EACCES", "ELOOP"].includes(`${(error as NodeJS.ErrnoException).code}`)
    )
      throw error;
  }
}

async function tail(path: string, bytes: number): Promise<string> {
  const { size } = await stat(path);
  return text(createReadStream(path, { start: Math.max(0, size - bytes) }));
}

/** Concatenates the first worker's logs from all the providers that it has run on. */
async function wholeLog(result: string): Promise<string> {
  const moves = await readdir(join(result, "earlier-logs")).catch(() => []);
  const earlier = moves
    .sort((one, other) => Number(one) - Number(other))
    .map((move) => join("earlier-logs", move, "worker-0"));
  const read = (path: string): Promise<string> => readFile(join(result, path), "utf8").catch(() => "");
  return (await Promise.all([...earlier, "log"].map(read))).join("\n");
}
