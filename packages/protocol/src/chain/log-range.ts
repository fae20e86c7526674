/** Limits on the blocks of one `eth_getLogs` that RPCs have, the largest first. */
const RANGES = [100_000, 10_000, 2_000, 1_000, 500, 100, 50, 10, 5, 1];
/** A refusal may be due to many logs in few blocks, so a larger range is tried again after this many answers. */
const RETRY_AFTER = 50;

/** Learns how many blocks of logs an RPC serves at once. */
export class LogRange {
  private step = 0;
  private answers = 0;

  /** The most blocks to ask for. */
  get blocks(): number {
    return RANGES[this.step] ?? 1;
  }

  served(blocks: number): void {
    if (blocks < this.blocks || ++this.answers < RETRY_AFTER) return;
    this.step = Math.max(0, this.step - 1);
    this.answers = 0;
  }

  /** `blocks` must be more than 1. */
  refused(blocks: number): void {
    this.step = RANGES.findIndex((range) => range < blocks);
    this.answers = 0;
  }
}
