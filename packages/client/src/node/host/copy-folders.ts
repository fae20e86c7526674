/** Where this machine keeps copies of runs in a deployment's folder, apart from their records and result folders. */
import { lstat, readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { inParallel } from "@dekuper/protocol";
import type { RunRecord } from "../../run/record.ts";
import { replaceFile } from "../record-file.ts";

/** All that is on the disk of one run. */
export interface StoredCopy {
  /** Missing for checkpoints whose record is damaged, gone, or of a newer release. */
  readonly record: RunRecord | undefined;
  /** Files and folders. That of the checkpoints comes first, if it is there. */
  readonly paths: readonly [string, ...string[]];
  readonly hasCheckpoint: boolean;
  /** Unix times: of the last copy, and when the user was told that it expires. */
  readonly changedAt: number;
  readonly toldAt: number | undefined;
}

const KINDS = ["checkpoints", "inputs", "earlier-logs", "supervisors"] as const;
const TOLD = "told";

export function checkpointsFolder(state: string, { id, run }: RunRecord): string {
  // A resumed run shares its salt with the earlier one.
  return join(
    state,
    "checkpoints",
    run === undefined ? id : run.spec.after === undefined ? run.spec.salt : run.taskId,
  );
}

/** Returns the paths that a run may have. The trials of a sweep share some. */
export function pathsOf(state: string, record: RunRecord): string[] {
  const { id, run, task } = record;
  return [
    checkpointsFolder(state, record),
    join(state, "inputs", task?.inputs ?? run?.taskId ?? id),
    ...(run?.former ?? []).map(({ taskId, index }) => join(state, "earlier-logs", `${taskId}-${index}`)),
    join(state, "supervisors", `${id}.log`),
  ];
}

const namesIn = (folder: string): Promise<string[]> => readdir(folder).catch(() => []);
const factsOf = (path: string) => lstat(path).catch(() => undefined);

/** Finds the copies of these runs, and checkpoints of no run. A path counts for the first record that has it. */
export async function storedCopies(state: string, records: readonly RunRecord[]): Promise<StoredCopy[]> {
  const listed = KINDS.map(async (kind) =>
    (await namesIn(join(state, kind))).map((name) => join(state, kind, name)),
  );
  const [checkpoints = [], ...others] = await Promise.all(listed);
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
    const sites = checkpoints.includes(first) ? await namesIn(first) : [];
    const lists = await Promise.all(sites.map((site) => factsOf(join(first, site, "newest.json"))));
    const newest = lists.find(Boolean);
    copies.push({
      record,
      paths: [first, ...rest],
      hasCheckpoint: newest !== undefined,
      changedAt: Math.floor(((newest ?? (await factsOf(first)))?.mtimeMs ?? 0) / 1000),
      toldAt:
        (sites.includes(TOLD) && Number(await readFile(join(first, TOLD), "utf8").catch(() => 0))) ||
        undefined,
    });
  }
  return copies;
}

/** Notes that the user knows when a checkpoint expires. Without that note, it stays. */
export function noteTold({ paths: [folder] }: StoredCopy, now: number): void {
  try {
    replaceFile(join(folder, TOLD), `${now}`);
  } catch {
    // The user is told again.
  }
}

export async function bytesOf({ paths }: Pick<StoredCopy, "paths">): Promise<number> {
  let bytes = 0;
  for (const path of paths) {
    const below = await readdir(path, { recursive: true }).catch(() => [""]);
    await inParallel(below, 16, async (name) => {
      const facts = await factsOf(join(path, name));
      bytes += facts?.isFile() ? facts.size : 0;
    });
  }
  return bytes;
}

/** Deletes a file or a folder. The lists of checkpoints go first, so that an interruption leaves none that lacks its parts. */
export async function removeCopy(path: string): Promise<void> {
  for (const site of await namesIn(path))
    for (const name of await namesIn(join(path, site)))
      if (name.endsWith(".json")) await rm(join(path, site, name), { force: true });
  await rm(path, { recursive: true, force: true });
}
