/**
 * Hands a controller's copies of results and checkpoints over to the user. The controller moves them into its own output,
 * and the user's machine downloads them from there.
 */
import { cp, lstat, mkdir, readdir, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { ResultSink } from "../../data/sink.ts";
import type { RunRecord } from "../../run/record.ts";
import { folderSink } from "../folder-sink.ts";
import { type Entry, readState, writeState } from "../folder-state.ts";
import { localPathIn } from "../place-in.ts";
import { checkpointsFolder } from "./copy-folders.ts";

const isNonEmptyFolder = async (path: string): Promise<boolean> =>
  (await readdir(path).catch(() => [])).length > 0;

/** Moves a folder, unless it is empty or its target has files. Returns true if it did. */
async function move(from: string, to: string): Promise<boolean> {
  if (!(await isNonEmptyFolder(from)) || (await isNonEmptyFolder(to))) return false;
  await mkdir(dirname(to), { recursive: true });
  await rename(from, to).catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== "EXDEV") throw error;
    await cp(from, to, { recursive: true, verbatimSymlinks: true, preserveTimestamps: true });
  });
  return true;
}

/**
 * Moves a run's copies into `held` for the user to download. The checkpoint is omitted if the provider has signed a result
 * or is still running, because then the provider has it.
 */
export async function exportControllerCopies(state: string, record: RunRecord, held: string): Promise<void> {
  const { folder, end, isClosed, vacancies, run } = record;
  const isVacant = run?.leases.some(({ taskId, index }) => vacancies[`${taskId}/${index}`]);
  if (!isClosed && !isVacant) return;
  if (folder !== undefined) await move(folder, join(held, "result"));
  if (end?.outcome === undefined || isVacant)
    await move(checkpointsFolder(state, record), join(held, "checkpoints"));
}

/**
 * Adopts the copies that `exportControllerCopies` set aside, without overwriting local ones. `fetch` downloads them and returns their
 * path within the sink.
 */
export async function importControllerCopies(
  state: string,
  record: RunRecord,
  folder: string,
  fetch: (sink: ResultSink) => Promise<string>,
): Promise<void> {
  const incoming = join(state, "held", record.id);
  const held = join(incoming, await fetch(await folderSink(incoming)));
  await move(join(held, "checkpoints"), checkpointsFolder(state, record));
  const written = (await move(join(held, "result"), folder)) ? await readState(folder) : undefined;
  if (written !== undefined) {
    // Record the modification times on this disk, or every file would count as edited by the user.
    const entries: Record<string, Entry> = {};
    for (const [path, entry] of Object.entries(written.entries)) {
      const { size, mtimeMs } = (await lstat(localPathIn(folder, path)).catch(() => undefined)) ?? {};
      const isWhole = entry.kind === "file" && size === entry.onDisk.size && mtimeMs !== undefined;
      entries[path] = isWhole ? { ...entry, onDisk: { size, mtimeMs } } : entry;
    }
    await writeState(folder, { ...written, entries });
  }
  await rm(incoming, { recursive: true, force: true });
}
