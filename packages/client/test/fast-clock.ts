import type { TestContext } from "node:test";

const MOST_STEPS = 10_000;

/**
 * Runs `work` while the clock moves by `stepMs` in each turn of the event loop. `work` must wait only for timers: the clock
 * does not wait for a disk, a socket or another thread.
 */
export async function quickly<Result>(
  context: TestContext,
  work: () => Promise<Result>,
  stepMs = 1_000,
): Promise<Result> {
  // At a whole second, so that times in seconds are rounded alike in each run.
  context.mock.timers.enable({ apis: ["Date", "setTimeout"], now: Math.ceil(Date.now() / 1_000) * 1_000 });
  let isDone = false;
  const working = work().finally(() => {
    isDone = true;
  });
  working.catch(() => undefined);
  for (let steps = 0; !isDone; steps++) {
    if (steps === MOST_STEPS) throw new Error(`The work has not ended after ${steps} steps of the clock.`);
    await new Promise(setImmediate);
    context.mock.timers.tick(stepMs);
  }
  return working;
}
