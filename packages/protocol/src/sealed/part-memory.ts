import { MAX_SEALED_BYTES } from "./part-format.ts";

/** Memory for sealed parts, which threads share. Undefined in browsers that allow none. */
export type SharedBytes = Uint8Array<SharedArrayBuffer> | undefined;

/** Lends memory for parts again and again, because fresh memory for each part would take as long as its transfer. */
export class PartMemory {
  private readonly free: SharedBytes[] = [];

  /** Gives `work` room for one sealed part until it has ended. */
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
