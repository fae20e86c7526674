import type { OnReadOpts, Socket } from "node:net";
import type { Writable } from "node:stream";

const READ_BYTES = 64 * 1024;
const BATCH_BYTES = 512 * 1024;
/** After a read of this size, more will come. Then the batch waits for it, so that the programs down the line wake less often. */
const BULK_BYTES = 16 * 1024;
const BULK_WAITS_MS = 2;

/**
 * Passes on what a socket reads, in batches, and in memory that is used again. `pipe` allocates for each read, which costs more
 * than TLS. The target must not keep bytes that it has called written.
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
  private timer: NodeJS.Timeout | undefined;

  constructor(from: () => Socket, to: Writable) {
    this.from = from;
    this.to = to;
  }

  /** Writes what has been read. */
  readonly flush = (): void => {
    const { batch, length } = this;
    if (length === 0) return;
    clearTimeout(this.timer);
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
    if (bytes.length < BULK_BYTES) setImmediate(this.flush);
    else if (this.length === 0) this.timer = setTimeout(this.flush, BULK_WAITS_MS);
    this.batch.set(bytes, this.length);
    this.length += bytes.length;
    return this.writing < 2;
  }
}
