/** Each block takes disk space for ever. Clients cope with Ethereum's twelve seconds between blocks. */
export const IDLE_BLOCK_SECONDS = 10;
/** How long blocks come every second after a transaction. Its sender may be waiting for the block after it. */
export const BUSY_SECONDS = 3;

/**
 * Returns the timestamp of the block that is due at `now`, if any. Billing counts these seconds, so a block carries the
 * clock's time, and there is at most one a second. If the clock is set back, only transactions get blocks until it has caught up.
 */
export function nextBlockTime(now: number, headTime: number, isBusy: boolean): number | undefined {
  if (now >= headTime + (isBusy ? 1 : IDLE_BLOCK_SECONDS)) return now;
  return isBusy && headTime - now > BUSY_SECONDS ? headTime + 1 : undefined;
}
