import type { Digest } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { CheckpointStore, StoredCheckpoint } from "../src/data/checkpoint.ts";
import { stageCheckpoint } from "../src/data/checkpoint.ts";
import type { RunStore } from "../src/model/run.ts";
import { decodeRun, encodeRun } from "../src/model/stored-run.ts";

/** Runs as text, as every store has them. */
export function memoryRuns(): RunStore {
  const texts = new Map<Hex, string>();
  const read = (text = "") => decodeRun(text);
  return {
    save: async (run) => void texts.set(run.taskId, encodeRun(run)),
    load: async (taskId) => read(texts.get(taskId)),
    all: async () => [...texts.values()].flatMap((text) => read(text) ?? []),
  };
}

export function memoryCheckpoints(): CheckpointStore {
  const parts = new Map<Digest, Uint8Array>();
  let newest: StoredCheckpoint | undefined;
  return {
    size: async (part) => parts.get(part)?.length,
    read: async (part) => parts.get(part) ?? new Uint8Array(),
    save: async (part, bytes) => void parts.set(part, bytes),
    retain: async (kept) => {
      for (const { name } of newest?.parts ?? []) if (!parts.has(name)) throw new Error(`${name} is missing`);
      for (const name of parts.keys())
        if (!kept.has(name) && !newest?.parts.some((part) => part.name === name)) parts.delete(name);
    },
    commit: async (checkpoint) => {
      newest = checkpoint;
    },
    newest: async () => newest,
  };
}

/** Downloads a node's checkpoint. Transfers only parts that are missing here. Refuses more than `mostBytes`. */
export async function copyCheckpoint(from: Parameters<typeof stageCheckpoint>[0]): Promise<void> {
  const commit = await stageCheckpoint(from);
  await commit();
}
