import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { acquireLock } from "../../../protocol/src/node/host/index.ts";
import { type Progress, silent, tellEachSecond } from "../progress.ts";
import { readJson } from "../settings.ts";

export interface CacheOptions {
  /** Holds programs and images for all clusters; see `defaultCacheDir`. */
  cacheDir: string;
  /** Default: silent. */
  onProgress?: Progress;
  signal?: AbortSignal | undefined;
}

/** Two hours. Even on a slow machine, waiting for another build is faster than building again. */
const WAIT_MS = 2 * 3600 * 1000;

/**
 * Makes a folder of the cache unless it exists, and returns it. The folder appears when `make` has filled the draft.
 * `make` also gets a folder for temporary files. Processes that wait for the same lock see its progress,
 * and with `hidesWait` they show it as their own.
 */
export async function makeOnce(
  folder: string,
  {
    lockFile,
    onProgress = silent,
    signal,
    hidesWait,
  }: CacheOptions & { lockFile: string; hidesWait?: boolean },
  make: (draft: string, tell: Progress, scratch: string) => Promise<void>,
): Promise<string> {
  if (existsSync(folder)) return folder;
  const [draft, scratch, shared] = [`${folder}.draft`, `${folder}.run`, `${lockFile}.progress`];
  const clear = (): void => {
    for (const path of [draft, scratch, shared])
      rmSync(path, { recursive: true, force: true, maxRetries: 3 });
  };
  let maker = process.pid;
  const lock = await tellEachSecond(
    (line) => maker !== process.pid && onProgress(line),
    (seconds) =>
      (hidesWait ? "" : `waiting for process ${maker}, ${Math.round(seconds)} s: `) +
      (readJson<string>(shared) ?? ""),
    () => acquireLock(lockFile, { waitMs: WAIT_MS, signal, onWait: ({ pid }) => (maker = pid) }),
  );
  const tell: Progress = (line) => {
    writeFileSync(shared, JSON.stringify(line)); // in place, so that a killed maker leaves no other file
    onProgress(line);
  };
  try {
    if (existsSync(folder)) return folder;
    clear();
    for (const path of [draft, scratch]) mkdirSync(path);
    await make(draft, tell, scratch);
    renameSync(draft, folder);
    return folder;
  } finally {
    clear();
    lock.release();
  }
}
