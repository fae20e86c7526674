import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

/** Waits for something that comes about by itself. Never asserts how fast. */
export async function until(
  isSo: () => boolean | Promise<boolean>,
  what = `${isSo}`,
  pauseMs = 5,
): Promise<void> {
  for (const end = Date.now() + 400_000; !(await isSo()); await sleep(pauseMs))
    assert.ok(Date.now() < end, `it has not come to this: ${what}`);
}
