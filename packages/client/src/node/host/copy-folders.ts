/** Locates the checkpoints, inputs and logs of runs in a market's state folder. Run records and result folders are separate. */
import { existsSync } from "node:fs";
import { lstat, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { inParallel } from "@dekuper/protocol";
import type { RunRecord } from "../../run/record.ts";
import { replaceFile } from "../record-file.ts";

/** The checkpoints, inputs and logs stored on disk for one run. */
export interface StoredCopy {
  /** Undefined for checkpoints whose run record is damaged, missing, or from a newer release. */
  readonly record: RunRecord | undefined;
  /** The copy's files and folders. The checkpoint folder comes first, if there is one. */
  readonly paths: readonly [string, ...string[]];
  readonly hasCheckpoint: boolean;
  /** When the copy was last updated, in Unix time. */
  readonly changedAt: number;
}

const COPY_SUBFOLDERS = ["checkpoints", "inputs", "earlier-logs", "supervisors"] as const;
const REMINDER_FILE = "told";
/** The manifests of the saves that a run may have left. The one before the newest never exists alone. */
const MANIFESTS = ["newest.json", "earlier.json"];

export function checkpointsFolder(state: string, { id, run }: RunRecord): string {
  // A resumed run shares its salt with the earlier one.
  return join(
    state,
    "checkpoints",
    run === undefined ? id : run.spec.after === undefined ? run.spec.salt : run.taskId,
  );
}

/** Returns every path where a run may have local copies. The trials of a sweep share some of them. */
export function pathsOf(state: string, record: RunRecord): string[] {
  const { id, run, task } = record;
  return [
    checkpointsFolder(state, record),
    join(state, "inputs", task?.inputs ?? run?.taskId ?? id),
    ...(run?.former ?? []).map(({ taskId, index }) => join(state, "earlier-logs", `${taskId}-${index}`)),
    join(state, "supervisors", `${id}.log`),
  ];
}

const listFolder = (folder: string): Promise<string[]> => readdir(folder).catch(() => []);
const tryLstat = (path: string) => lstat(path).catch(() => undefined);

/** Lists what each folder of copies holds. The checkpoints come first. */
export const listCopyPaths = (state: string): Promise<string[][]> =>
  Promise.all(
    COPY_SUBFOLDERS.map(async (kind) =>
      (await listFolder(join(state, kind))).map((name) => join(state, kind, name)),
    ),
  );

/** Finds the copies of these runs, and orphaned checkpoints. A shared path is assigned to the first record that uses it. */
export async function storedCopies(state: string, records: readonly RunRecord[]): Promise<StoredCopy[]> {
  const [checkpoints = [], ...others] = await listCopyPaths(state);
  const isCheckpoint = new Set(checkpoints);
  const unclaimed = new Set([...checkpoints, ...others.flat()]);
  const owned = records.map((record) => ({
    record,
    paths: pathsOf(state, record).filter((path) => unclaimed.delete(path)),
  }));
  const orphans = checkpoints
    .filter((path) => unclaimed.has(path))
    .map((path) => ({ record: undefined, paths: [path] }));
  const copies: StoredCopy[] = [];
  for (const { record, paths } of [...owned, ...orphans]) {
    const [first, ...rest] = paths;
    if (first === undefined) continue;
    const sites = isCheckpoint.has(first) ? await listFolder(first) : [];
    const lists = await Promise.all(
      MANIFESTS.flatMap((name) => sites.map((site) => tryLstat(join(first, site, name)))),
    );
    const newest = lists.find(Boolean);
    copies.push({
      record,
      paths: [first, ...rest],
      hasCheckpoint: newest !== undefined,
      changedAt: Math.floor(((newest ?? (await tryLstat(first)))?.mtimeMs ?? 0) / 1000),
    });
  }
  return copies;
}

/** Tells whether the user has been reminded that this folder of checkpoints takes up space. */
export const wasReminded = (folder: string): boolean => existsSync(join(folder, REMINDER_FILE));

export function recordReminder(folder: string, now: number): void {
  try {
    replaceFile(join(folder, REMINDER_FILE), `${now}`);
  } catch {
    // If the marker cannot be written, the user is simply reminded again.
  }
}

export async function diskUsageOf({ paths }: Pick<StoredCopy, "paths">): Promise<number> {
  let bytes = 0;
  for (const path of paths) {
    const below = await readdir(path, { recursive: true }).catch(() => [""]);
    await inParallel(below, 16, async (name) => {
      const facts = await tryLstat(join(path, name));
      bytes += facts?.isFile() ? facts.size : 0;
    });
  }
  return bytes;
}

/** Deletes a file or folder. Checkpoint manifests go first, so that an interruption leaves no manifest without its chunks. */
export async function removeCopy(path: string): Promise<void> {
  for (const site of await listFolder(path))
    for (const name of await listFolder(join(path, site)))
      if (name.endsWith(".json")) await rm(join(path, site, name), { force: true });
  await rm(path, { recursive: true, force: true });
}
