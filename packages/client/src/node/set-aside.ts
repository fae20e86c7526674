/** Protects the finished work in a result folder from a later run that writes there, by moving it into `earlier-N/`. */
import { existsSync, globSync, readFileSync } from "node:fs";
import { mkdir, readFile, rename } from "node:fs/promises";
import { dirname, join } from "node:path";
import { tryParseJson } from "@dekuper/protocol";
import { decodeReceipt } from "../data/receipt/in-toto.ts";
import { CHECKPOINT_METADATA_FOLDER, CHECKPOINT_PREFIX, RECEIPT_PATH, RECORD_PREFIX } from "../data/sink.ts";

/** Returns the name of a new subfolder for earlier files. */
export function freeEarlierName(folder: string, reserved: readonly string[] = []): string {
  for (let number = 1; ; number++) {
    const name = `earlier-${number}`;
    if (!reserved.includes(name) && !existsSync(join(folder, name))) return name;
  }
}

/** Tells whether a folder has the result of a command that exited with 0. Without a readable receipt, it may. */
export async function mayHoldSuccess(folder: string): Promise<boolean> {
  try {
    const receipt = decodeReceipt(await readFile(join(folder, RECEIPT_PATH)));
    return receipt?.results.some(({ statement }) => statement.outcome === "Success") ?? true;
  } catch {
    return true;
  }
}

/** Moves a delivered checkpoint into a subfolder as a whole, so that it can still be loaded and resumed from. */
export async function setCheckpointAside(folder: string, subfolder: string): Promise<void> {
  if (!existsSync(join(folder, CHECKPOINT_METADATA_FOLDER))) return;
  // The files go first. Without their metadata, the next checkpoint would be mixed with them.
  for (const path of [CHECKPOINT_PREFIX, CHECKPOINT_METADATA_FOLDER]) {
    const [from, to] = [join(folder, path), join(folder, subfolder, path)];
    if (!existsSync(from)) continue;
    await mkdir(dirname(to), { recursive: true });
    await rename(from, to);
  }
}

/** Moves a result's record to where its log goes, so that the subfolder says whose result it has. */
export async function setRecordAside(folder: string, subfolder: string): Promise<void> {
  const [from, to] = [join(folder, RECORD_PREFIX), join(folder, subfolder, RECORD_PREFIX)];
  if (!existsSync(from) || existsSync(to)) return;
  await mkdir(join(folder, subfolder), { recursive: true });
  await rename(from, to);
}

/** Returns the names of a result folder's `earlier-N` subfolders. */
export const earlierNamesIn = (folder: string): string[] => globSync("earlier-+([0-9])", { cwd: folder });

/** Returns where a run's result is: in the folder that it was delivered to, unless a later run has set it aside. */
export function resultFolderOf(folder: string, run: string): string {
  const earlier = earlierNamesIn(folder).map((name) => join(folder, name));
  const isOwn = (home: string): boolean => {
    const path = join(home, RECORD_PREFIX, "run.json");
    return existsSync(path) && tryParseJson<{ id?: unknown }>(readFileSync(path, "utf8"))?.id === run;
  };
  return (earlier.length > 0 && [folder, ...earlier].find(isOwn)) || folder;
}
