import { readFileSync } from "node:fs";
import { copyFile, readdir, stat, truncate } from "node:fs/promises";
import { join } from "node:path";

const MAX_LOG_BYTES = 16 << 20;

/** Returns the last line of a log, shortened. A program that crashes usually gives its reason there. */
export function lastLineOf(logFile: string): string {
  const lines = readFileSync(logFile, "utf8").trimEnd().split("\n");
  return (lines.at(-1) ?? "").slice(-300);
}

/** Moves the content of each large log into `NAME.log.1`. The file itself stays, because its writer has it open for appending. */
export async function rotateLogs(logDir: string, maxBytes = MAX_LOG_BYTES): Promise<void> {
  for (const name of await readdir(logDir)) {
    const path = join(logDir, name);
    if (!name.endsWith(".log") || (await stat(path)).size <= maxBytes) continue;
    await copyFile(path, `${path}.1`).finally(() => truncate(path));
  }
}
