import type { Digest } from "@dekuper/protocol";
import { bytesToString, stringToBytes } from "viem";
import type { CheckpointStore, StoredCheckpoint } from "../../data/checkpoint.ts";
import { isLocalDiskFull } from "../../data/sink.ts";
import { type BackupStorage, loadedOnce, readChunk } from "./storage.ts";

/** Stores one site's newest checkpoint. A chunk's name ends with its digest and size, so that listing reads no chunk. */
export function backedUpCheckpoints(storage: BackupStorage, site: number): CheckpointStore {
  const manifestName = `checkpoint ${site}`;
  const prefix = `${manifestName} `;
  const nameOf = (digest: Digest, size = 0): string => `${prefix}${digest} ${size}`;
  const load = loadedOnce(async () => {
    const manifest = await storage.read(manifestName);
    const sizes = new Map<Digest, number>();
    for (const name of await storage.namesStartingWith(prefix)) {
      const [digest, size] = name.slice(prefix.length).split(" ");
      sizes.set(digest as Digest, Number(size));
    }
    return { sizes, newest: manifest && (JSON.parse(bytesToString(manifest)) as StoredCheckpoint) };
  });
  const retain = async (wanted: ReadonlySet<Digest>): Promise<void> => {
    const { sizes, newest } = await load();
    const held = new Set(newest?.parts.map(({ name }) => name));
    const unused = [...sizes].filter(([digest]) => !wanted.has(digest) && !held.has(digest));
    for (const [digest] of unused) sizes.delete(digest);
    await storage.delete(unused.map(([digest, size]) => nameOf(digest, size)));
  };
  return {
    size: async (digest) => (await load()).sizes.get(digest),
    read: async (digest) => readChunk(storage, nameOf(digest, (await load()).sizes.get(digest))),
    save: async (digest, bytes) => {
      const { sizes } = await load();
      try {
        await storage.write(nameOf(digest, bytes.length), bytes);
      } catch (error) {
        // The run's record needs the same storage, so a copy that cannot be finished must not fill it.
        if (isLocalDiskFull(error)) await retain(new Set());
        throw error;
      }
      sizes.set(digest, bytes.length);
    },
    retain,
    commit: async (checkpoint) => {
      const state = await load();
      await storage.write(manifestName, stringToBytes(JSON.stringify(checkpoint)));
      state.newest = checkpoint;
    },
    newest: async () => (await load()).newest,
  };
}
