import { DekuperError, type Digest, requireName } from "@dekuper/protocol";
import type { ChunkStorage } from "../../cluster/driver.ts";

/** Holds a test's encrypted chunks in memory. */
export class InMemoryChunkStorage implements ChunkStorage {
  readonly parts = new Map<Digest, Uint8Array>();

  async has(name: Digest): Promise<boolean> {
    return this.parts.has(name);
  }

  async read(name: Digest): Promise<Uint8Array> {
    const part = this.parts.get(name);
    if (part === undefined) throw new DekuperError("BLOB_NOT_FOUND", `There is no part ${name}.`);
    return part;
  }

  async put(name: Digest, bytes: Uint8Array): Promise<void> {
    await requireName(name, bytes);
    this.parts.set(name, bytes);
  }
}
