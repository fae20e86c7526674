import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

const MAX_PAUSE_MS = 500;

/** Returns a function that sleeps between two polls. Its pauses grow up to tenfold, so that a long wait takes little CPU time. */
export function growingPauses(firstMs: number): () => Promise<void> {
  let polls = 0;
  return () => sleep(Math.max(firstMs, Math.min(MAX_PAUSE_MS, 10 * firstMs, firstMs * 1.2 ** polls++)));
}

/** Waits for something that comes about by itself. Never asserts how fast. */
export async function until(
  isSo: () => boolean | Promise<boolean>,
  what = `${isSo}`,
  pauseMs = 5,
): Promise<void> {
  const pause = growingPauses(pauseMs);
  for (const end = Date.now() + 400_000; !(await isSo()); await pause())
    assert.ok(Date.now() < end, `it has not come to this: ${what}`);
}
