/**
 * Stores a success's final checkpoint as plain files in its result folder's `checkpoint/`, which is then this machine's only
 * copy: a resume encrypts those files again. They have a state file of their own, so no update of the output touches them.
 */
import { constants, copyFile, link, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Hex } from "viem";
import type { SaveInfo, UnpackedCheckpoint } from "../data/checkpoint.ts";
import type { CheckpointDestination } from "../data/final-checkpoint.ts";
import {
  CHECKPOINT_METADATA_FOLDER,
  CHECKPOINT_PREFIX,
  CHECKPOINT_SHADOWED_PREFIX,
  checkpointSink,
  type ResultFile,
} from "../data/sink.ts";
import type { RecordFormat } from "../model/record-format.ts";
import { FolderSink } from "./folder-sink.ts";
import { readState } from "./folder-state.ts";
import { readCopyOfState } from "./output-copy.ts";
import { tryReadRecord, writeRecord } from "./record-file.ts";
import { earlierNamesIn, freeEarlierName, setCheckpointAside } from "./set-aside.ts";

/** Whose checkpoint a folder has. It is written once all the files are in place. */
interface CheckpointSource {
  /** The id of the run's record. */
  readonly run: Hex;
  /** By site. Null for one that has saved nothing. */
  readonly saves: readonly (SaveInfo | null)[];
}

const SOURCE_FORMAT: RecordFormat<CheckpointSource> = {
  name: "source of a result's checkpoint",
  version: 1,
  fields: { run: "string", saves: "array" },
};
const sourcePathIn = (folder: string): string => join(folder, CHECKPOINT_METADATA_FOLDER, "source.json");
const digestsOf = (saves: CheckpointSource["saves"]): string => saves.map((save) => save?.digest).join();

/** Returns the place for a run's final checkpoint in its result folder. Another run's moves to `earlier-N/checkpoint/`. */
export function checkpointDestination(folder: string, run: Hex): CheckpointDestination {
  return {
    path: join(folder, "checkpoint"),
    write: async (saves, download) => {
      const before = tryReadRecord(SOURCE_FORMAT, sourcePathIn(folder));
      if (before !== undefined && digestsOf(before.saves) !== digestsOf(saves))
        await setCheckpointAside(folder, freeEarlierName(folder));
      const sink = new CheckpointFolderSink(folder, await readState(folder, CHECKPOINT_METADATA_FOLDER));
      const summary = await download(checkpointSink(sink, false));
      writeRecord(SOURCE_FORMAT, sourcePathIn(folder), { run, saves });
      return { ...summary, spared: sink.spared };
    },
  };
}

/** Returns one site's share of a run's final checkpoint, unless any of its files has been changed or removed. */
export async function readUnpackedCheckpoint(
  folder: string,
  run: Hex,
  site: number,
): Promise<UnpackedCheckpoint | undefined> {
  for (const name of ["", ...earlierNamesIn(folder)]) {
    const home = join(folder, name);
    const source = tryReadRecord(SOURCE_FORMAT, sourcePathIn(home));
    const save = source?.run === run && source.saves[site];
    const state = save && (await readState(home, CHECKPOINT_METADATA_FOLDER));
    const copy = state && (await readCopyOfState(home, state, locateInCheckpoint));
    if (save && copy && copy.edited.length === 0) return { ...save, copy };
  }
  return undefined;
}

function locateInCheckpoint(path: string): { path: string; isShadowed: boolean } | undefined {
  const prefix = [CHECKPOINT_PREFIX, CHECKPOINT_SHADOWED_PREFIX].find((one) => path.startsWith(one));
  if (prefix === undefined) return undefined;
  return { path: path.slice(prefix.length), isShadowed: prefix !== CHECKPOINT_PREFIX };
}

/** Smaller files are not worth a hard link. */
const MIN_LINKED_BYTES = 2 ** 20;

/** After a restart, each worker has the files of all others. Such duplicates become hard links, so that they take no space. */
class CheckpointFolderSink extends FolderSink {
  readonly #originals = new Map<string, ResultFile>();
  readonly #duplicates = new Map<ResultFile, ResultFile>();

  constructor(folder: string, state: ConstructorParameters<typeof FolderSink>[1]) {
    super(folder, state, false, CHECKPOINT_METADATA_FOLDER);
  }

  override async has(file: ResultFile): Promise<boolean> {
    const key = `${file.content} ${file.path.replace(/^checkpoint\/(worker-\d+\/)?/, "")}`;
    const original = this.#originals.get(key);
    if (original === undefined) {
      if ((file.size ?? 0) >= MIN_LINKED_BYTES) this.#originals.set(key, file);
      return super.has(file);
    }
    const duplicate = { ...file, mode: original.mode, mtime: original.mtime };
    if (!(await super.has(duplicate))) this.#duplicates.set(duplicate, original);
    return true;
  }

  override async commit(): Promise<void> {
    for (const [duplicate, original] of this.#duplicates) {
      const [from, to] = [await this.locate(original), this.placeOf(duplicate)];
      // Some file systems, such as exFAT, have no hard links.
      await link(from, to)
        .catch(() => copyFile(from, to, constants.COPYFILE_FICLONE))
        .catch(this.failed);
      await super.has(duplicate);
    }
    await super.commit();
  }

  override abort(): Promise<void> {
    return rm(this.incoming, { recursive: true, force: true });
  }
}
