import { MAX_SEALED_BYTES } from "./part-format.ts";

/** A chunk buffer that threads can share. Undefined in browsers that do not allow `SharedArrayBuffer`. */
export type SharedBytes = Uint8Array<SharedArrayBuffer> | undefined;

/** A pool of reusable chunk buffers. Allocating a new buffer for each chunk would take as long as transferring it. */
export class PartMemory {
  private readonly free: SharedBytes[] = [];

  /** Lends `work` a buffer that fits one encrypted chunk, and takes it back when `work` settles. */
  async lend<T>(work: (memory: SharedBytes) => Promise<T>): Promise<T> {
    const memory = this.free.pop() ?? newPartMemory();
    try {
      return await work(memory);
    } finally {
      this.free.push(memory);
    }
  }
}

export const newPartMemory = (): SharedBytes =>
  globalThis.SharedArrayBuffer && new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES));
