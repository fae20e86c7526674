/** The limits that RPCs put on the block range of one `eth_getLogs` call, largest first. */
const BLOCK_RANGE_LIMITS = [100_000, 10_000, 2_000, 1_000, 500, 100, 50, 10, 5, 1];
/** A range may be rejected only because it held many logs, so a larger range is tried again after this many successes. */
const SUCCESSES_BEFORE_WIDENING = 50;

/** Learns by trial and error the largest block range that an RPC accepts for `eth_getLogs`. */
export class LogRange {
  private step = 0;
  private answers = 0;

  /** The maximum number of blocks to request in the next call. */
  get blocks(): number {
    return BLOCK_RANGE_LIMITS[this.step] ?? 1;
  }

  served(blocks: number): void {
    if (blocks < this.blocks || ++this.answers < SUCCESSES_BEFORE_WIDENING) return;
    this.step = Math.max(0, this.step - 1);
    this.answers = 0;
  }

  /** Shrinks the range after the RPC has rejected a request for this many blocks, which must be more than 1. */
  refused(blocks: number): void {
    this.step = BLOCK_RANGE_LIMITS.findIndex((range) => range < blocks);
    this.answers = 0;
  }
}
