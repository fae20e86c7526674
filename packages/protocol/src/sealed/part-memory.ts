import { MAX_PART_BYTES, MAX_SEALED_BYTES } from "./part-format.ts";

/** A chunk buffer that threads can share. Undefined in browsers that do not allow `SharedArrayBuffer`. */
export type SharedBytes = Uint8Array<SharedArrayBuffer> | undefined;

/**
 * A pool of reusable chunk buffers. Allocating a new buffer for each chunk would take as long as transferring it. Every
 * buffer fits any chunk, but only its touched pages take memory, so each is reused for chunks of about the same size.
 */
export class PartMemory {
  private readonly free = new Map<number, SharedBytes[]>();

  /** Takes a buffer for a chunk of about `size` bytes, until `release` is called. */
  take(size: number): { readonly memory: SharedBytes; release(): void } {
    const sizeClass = Math.ceil(Math.log2(Math.min(Math.max(size, 2 ** 20), MAX_PART_BYTES)));
    const free = this.free.get(sizeClass) ?? [];
    this.free.set(sizeClass, free);
    const memory = free.pop() ?? newPartMemory();
    return { memory, release: () => void free.push(memory) };
  }

  /** Lends `work` a buffer that fits one encrypted chunk, and takes it back when `work` settles. */
  async lend<T>(work: (memory: SharedBytes) => Promise<T>, size = MAX_PART_BYTES): Promise<T> {
    const { memory, release } = this.take(size);
    try {
      return await work(memory);
    } finally {
      release();
    }
  }
}

export const newPartMemory = (): SharedBytes =>
  globalThis.SharedArrayBuffer && new Uint8Array(new SharedArrayBuffer(MAX_SEALED_BYTES));
