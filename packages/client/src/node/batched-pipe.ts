import type { OnReadOpts, Socket } from "node:net";
import type { Writable } from "node:stream";

const READ_BYTES = 64 * 1024;
const BATCH_BYTES = 256 * 1024;

/**
 * Passes on what a socket reads, with one write for each turn of the event loop, and in memory that is used again. `pipe` allocates
 * for each read, and collecting that takes as long as all else. The target must not keep bytes that it has called written.
 */
export class BatchedPipe {
  /** The socket's option `onread`. */
  readonly onread: OnReadOpts = {
    buffer: Buffer.allocUnsafe(READ_BYTES),
    callback: (length, bytes) => this.add(bytes.subarray(0, length)),
  };
  private readonly from: () => Socket;
  private readonly to: Writable;
  private readonly spare: Buffer[] = [];
  private batch: Buffer = Buffer.allocUnsafe(BATCH_BYTES);
  private length = 0;
  private writing = 0;

  constructor(from: () => Socket, to: Writable) {
    this.from = from;
    this.to = to;
  }

  /** Writes what has been read. */
  readonly flush = (): void => {
    const { batch, length } = this;
    if (length === 0) return;
    this.batch = this.spare.pop() ?? Buffer.allocUnsafe(BATCH_BYTES);
    this.length = 0;
    this.writing++;
    this.to.write(batch.subarray(0, length), () => {
      this.spare.push(batch);
      if (--this.writing === 0) this.from().resume();
    });
  };

  /** Returns false to pause the socket. TLS may still deliver what it has read. */
  private add(bytes: Uint8Array): boolean {
    if (this.length + bytes.length > BATCH_BYTES) this.flush();
    if (this.length === 0) setImmediate(this.flush);
    this.batch.set(bytes, this.length);
    this.length += bytes.length;
    return this.writing < 2;
  }
}
