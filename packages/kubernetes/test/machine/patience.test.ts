import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { describe, it } from "node:test";
import { until } from "../../../../test/kit/until.ts";
import { isBusy, Patience } from "../../src/machine/patience.ts";

/** Returns the second in which a limit of ten seconds is over. */
function endOf(isBusyAt: (second: number) => boolean, renewAt = -1): number {
  let second = 0;
  const patience = new Patience(
    10_000,
    () => isBusyAt(second),
    () => second * 1_000,
  );
  for (; !patience.isOver(); second++) if (second === renewAt) patience.renew();
  return second;
}

describe("the time limit for local processes", () => {
  it("counts only the time in which they sleep", () => {
    assert.deepEqual([endOf(() => false), endOf((second) => second <= 60)], [11, 71]);
  });

  it("starts again after each step", () => {
    assert.equal(
      endOf(() => false, 8),
      19,
    );
  });

  it("also ends for a process that spins", () => {
    assert.equal(
      endOf(() => true),
      151,
    );
  });

  it("tells a process that computes from one that sleeps or has ended", async (t) => {
    const [spinning, sleeping] = ["while :; do :; done", "exec sleep 600"].map(
      (line) => spawn("sh", ["-c", line], { signal: t.signal }).on("error", () => undefined).pid ?? 0,
    );
    await until("both states", () => isBusy(spinning ?? 0) && !isBusy(sleeping ?? 0));
    assert.equal(isBusy(0), false);
  });
});
