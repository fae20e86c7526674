/** Reads the output and the log in a result folder. A running task's folder changes meanwhile, so a missing file is no error. */

import { createReadStream } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { join, relative } from "node:path";
import { text } from "node:stream/consumers";
import { isCurveFile } from "@dekuper/protocol";
import { findMetrics, type Metrics, type SavedOutput } from "../run/read/metrics.ts";

/** Event files above this size hold pictures, and are skipped. */
const MAX_CURVE_FILE_BYTES = 256 * 2 ** 20;

export function outputOnDisk(outputPath: string): SavedOutput {
  const result = join(outputPath, "..");
  return {
    async paths() {
      const entries = await readdir(outputPath, { recursive: true, withFileTypes: true }).catch(() => []);
      return entries
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => relative(outputPath, join(parentPath, name)));
    },
    read: (path) => readUnlessHuge(join(outputPath, path)).catch(() => new Uint8Array()),
    log: (lastBytes) =>
      lastBytes === undefined ? wholeLog(result) : tail(join(result, "log"), lastBytes).catch(() => ""),
  };
}

/** Reads the curves of a result from its `output` folder and the log next to it. */
export const metricsOnDisk = (outputPath: string, wanted?: readonly string[]): Promise<Metrics> =>
  findMetrics(outputOnDisk(outputPath), wanted);

async function readUnlessHuge(path: string): Promise<Uint8Array> {
  return isCurveFile(path) && (await stat(path)).size > MAX_CURVE_FILE_BYTES
    ? new Uint8Array()
    : readFile(path);
}

async function tail(path: string, bytes: number): Promise<string> {
  const { size } = await stat(path);
  return text(createReadStream(path, { start: Math.max(0, size - bytes) }));
}

/** Joins what the first worker printed at all of its providers. */
async function wholeLog(result: string): Promise<string> {
  const moves = await readdir(join(result, "earlier-logs")).catch(() => []);
  const earlier = moves
    .sort((one, other) => Number(one) - Number(other))
    .map((move) => join("earlier-logs", move, "worker-0"));
  const read = (path: string): Promise<string> => readFile(join(result, path), "utf8").catch(() => "");
  return (await Promise.all([...earlier, "log"].map(read))).join("\n");
}
