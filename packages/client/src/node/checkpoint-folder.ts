import { link, mkdir, readdir, readFile, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { type Digest, inParallel, isDekuperError } from "@dekuper/protocol";
import { writeFileAtomicallyAsync } from "@dekuper/protocol/host";
import type { CheckpointStore, StoredCheckpoint } from "../data/checkpoint.ts";
import type { RecordFormat } from "../model/record-format.ts";
import {
  freeBytesAt,
  HEADROOM_BYTES,
  isDiskFullError,
  requireDiskSpace,
  type SpaceRequirement,
  translateDiskError,
} from "./disk.ts";
import { readRecord, writeRecord } from "./record-file.ts";

const MANIFEST_FORMAT: RecordFormat<StoredCheckpoint> = {
  name: "list of a checkpoint",
  version: 1,
  fields: { digest: "string", size: "number", takenAt: "number", parts: "array", step: "number?" },
};
/** Matches the file name of an encrypted chunk, or of its temporary file. */
const CHUNK_FILE_PATTERN = /^0x[0-9a-f]{64}/;
/** Number of files to check concurrently. */
const STAT_CONCURRENCY = 16;

interface CheckpointStoreOptions {
  /** The folder to name in errors, if it is more familiar to the user than the store's own. */
  readonly within?: string;
  /** Returns the checkpoint folder of the run being resumed, whose chunks are hard-linked instead of downloaded again. */
  lender?(): Promise<string | undefined>;
}

interface CheckpointFolder extends CheckpointStore {
  dropPrevious(parts?: ReadonlySet<Digest>): Promise<void>;
  /** Deletes the last two checkpoints. Returns true if one from before a restart remains. */
  dropLastTwo(): Promise<boolean>;
}

/**
 * Stores a run's last two checkpoints in a folder, with a file for each encrypted chunk and a manifest for each
 * checkpoint. If the training step goes backwards, the checkpoint from before is also retained until training passes its
 * step.
 */
export function openCheckpointStore(
  folder: string,
  { within = folder, lender }: CheckpointStoreOptions = {},
): CheckpointFolder {
  const pathOf = (part: Digest) => join(folder, part);
  const listOf = (name: string) => join(folder, `${name}.json`);
  const [newest, previous, earlier] = [listOf("newest"), listOf("previous"), listOf("earlier")];
  const size = async (part: Digest) => (await stat(pathOf(part)).catch(() => undefined))?.size;
  const need = (bytes: number): SpaceRequirement => ({ folder: within, what: "The checkpoint", bytes });
  const namesOf = (...lists: string[]) =>
    lists.flatMap((list) => readIntactManifest(list)?.parts ?? []).map(({ name }) => name);
  const retain = async (parts: ReadonlySet<Digest> = new Set()) => {
    const kept = new Set<string>([...parts, ...namesOf(newest, previous, earlier)]);
    for (const name of await readdir(folder).catch(() => [])) {
      const [chunk] = CHUNK_FILE_PATTERN.exec(name) ?? [];
      // Another process may be writing the temporary file of a wanted chunk.
      if (chunk && !kept.has(name) && !parts.has(chunk as Digest))
        await rm(join(folder, name), { force: true });
    }
  };
  const dropPrevious = async (parts?: ReadonlySet<Digest>) => {
    await rm(previous, { force: true });
    await retain(parts);
  };
  let expected = 0;
  return {
    newest: async () => readRecord(MANIFEST_FORMAT, newest),
    previous: async () => {
      const before = readRecord(MANIFEST_FORMAT, previous);
      if (before === undefined || before.digest === readIntactManifest(newest)?.digest) return undefined;
      return before;
    },
    earlier: async () => readIntactManifest(earlier),
    size,
    read: (part) => readFile(pathOf(part)),
    isCopying: true,
    retain,
    dropPrevious,
    dropLastTwo: async () => {
      await rm(newest, { force: true });
      await dropPrevious();
      return readIntactManifest(earlier) !== undefined;
    },
    expect: async (parts, bytes) => {
      const lent = await lender?.();
      let here = 0;
      await inParallel(parts, STAT_CONCURRENCY, async (part) => {
        if (lent !== undefined) await link(join(lent, part), pathOf(part)).catch(() => undefined);
        const found = await size(part);
        here += found ?? 0;
      });
      expected = Math.max(0, bytes - here);
      const lacking = expected + HEADROOM_BYTES - freeBytesAt(folder);
      if (lacking <= 0) return;
      // Delete the previous checkpoint, but only if that frees enough space.
      const needed = new Set([...parts, ...namesOf(newest, earlier)]);
      const spare = (readIntactManifest(previous)?.parts ?? []).filter(({ name }) => !needed.has(name));
      if (spare.reduce((sum, { size }) => sum + size, 0) >= lacking) await dropPrevious(parts);
      requireDiskSpace(need(expected));
    },
    save: async (part, bytes) => {
      try {
        await mkdir(folder, { recursive: true, mode: 0o700 });
        await writeFileAtomicallyAsync(pathOf(part), bytes);
      } catch (error) {
        if (isDiskFullError(error)) await retain(); // free the space taken by the incomplete checkpoint
        throw translateDiskError(error, need(Math.max(expected, bytes.length)));
      }
    },
    commit: async (given) => {
      const [last, kept] = [readIntactManifest(newest), readIntactManifest(earlier)];
      const checkpoint = { ...(last?.step !== undefined && { step: last.step }), ...given };
      const [{ step = 0 }, lastStep] = [checkpoint, last?.step ?? 0];
      if (last !== undefined && step < lastStep && lastStep >= (kept?.step ?? 0))
        writeRecord(MANIFEST_FORMAT, earlier, last);
      if (last !== undefined && last.digest !== checkpoint.digest)
        writeRecord(MANIFEST_FORMAT, previous, last);
      writeRecord(MANIFEST_FORMAT, newest, checkpoint);
      if (step > (readIntactManifest(earlier)?.step ?? step)) await rm(earlier, { force: true });
    },
  };
}

/** Reads a manifest, treating a damaged one as missing so that it cannot block the next checkpoint. */
function readIntactManifest(path: string): StoredCheckpoint | undefined {
  try {
    return readRecord(MANIFEST_FORMAT, path);
  } catch (error) {
    if (isDekuperError(error, "STATE_DAMAGED")) return undefined;
    throw error;
  }
}
