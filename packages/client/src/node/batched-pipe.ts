import type { OnReadOpts, Socket } from "node:net";
import type { Writable } from "node:stream";

const READ_BUFFER_BYTES = 64 * 1024;
const BATCH_BYTES = 512 * 1024;
/** A read this large suggests that more data follows. The batch waits for it, so downstream programs wake up less often. */
const BULK_READ_BYTES = 16 * 1024;
const BULK_FLUSH_DELAY_MS = 2;

/**
 * Forwards a socket's data in batches, using reusable buffers. Node's `pipe` allocates for every read, which costs more
 * than TLS does. The target must not hold on to a buffer after calling its write callback.
 */
export class BatchedPipe {
  /** Pass this as the socket's `onread` option. */
  readonly onread: OnReadOpts = {
    buffer: Buffer.allocUnsafe(READ_BUFFER_BYTES),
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

  /** Writes the current batch to the target. */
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

  /** Adds bytes to the batch. Returns false to pause the socket, though TLS may still deliver data that it has already read. */
  private add(bytes: Uint8Array): boolean {
    if (this.length + bytes.length > BATCH_BYTES) this.flush();
    if (bytes.length < BULK_READ_BYTES) setImmediate(this.flush);
    else if (this.length === 0) this.timer = setTimeout(this.flush, BULK_FLUSH_DELAY_MS);
    this.batch.set(bytes, this.length);
    this.length += bytes.length;
    return this.writing < 2;
  }
}
