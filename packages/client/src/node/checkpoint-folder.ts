import { mkdir, readdir, readFile, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { type Digest, isDekuperError } from "@dekuper/protocol";
import type { CheckpointStore, HeldCheckpoint } from "../data/checkpoint.ts";
import type { RecordFormat } from "../runs/record-format.ts";
import { readRecord, writeRecord } from "./record-file.ts";
import { writeWhole } from "./write-whole.ts";

const CHECKPOINT: RecordFormat<HeldCheckpoint> = {
  name: "list of a checkpoint",
  version: 1,
  fields: { digest: "string", size: "number", takenAt: "number", parts: "array" },
};
/** A sealed part, or the draft of one. */
const PART = /^0x[0-9a-f]{64}/;

/** Keeps the last two checkpoints of a run in a folder: a file for each sealed part, and a list for each checkpoint. */
export function checkpointFolder(folder: string): CheckpointStore {
  const pathOf = (part: Digest) => join(folder, part);
  const [newest, previous] = [join(folder, "newest.json"), join(folder, "previous.json")];
  return {
    newest: async () => readRecord(CHECKPOINT, newest),
    previous: async () => {
      const before = readRecord(CHECKPOINT, previous);
      if (before === undefined || before.digest === undamaged(newest)?.digest) return undefined;
      return before;
    },
    size: async (part) => (await stat(pathOf(part)).catch(() => undefined))?.size,
    read: (part) => readFile(pathOf(part)),
    isCopying: true,
    save: async (part, bytes) => {
      await mkdir(folder, { recursive: true, mode: 0o700 });
      await writeWhole(pathOf(part), bytes);
    },
    retain: async (parts) => {
      const held = [newest, previous].flatMap((list) => undamaged(list)?.parts ?? []);
      const kept = new Set<string>([...parts, ...held.map(({ name }) => name)]);
      for (const name of await readdir(folder))
        if (PART.test(name) && !kept.has(name)) await rm(join(folder, name), { force: true });
    },
    commit: async (checkpoint) => {
      const last = undamaged(newest);
      if (last !== undefined && last.digest !== checkpoint.digest) writeRecord(CHECKPOINT, previous, last);
      writeRecord(CHECKPOINT, newest, checkpoint);
    },
  };
}

/** A damaged list must not keep the next checkpoint from being copied. */
function undamaged(path: string): HeldCheckpoint | undefined {
  try {
    return readRecord(CHECKPOINT, path);
  } catch (error) {
    if (isDekuperError(error, "STATE_DAMAGED")) return undefined;
    throw error;
  }
}
