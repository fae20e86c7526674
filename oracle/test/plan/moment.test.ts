import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Moment } from "../../src/cluster/driver.ts";
import { APART, FIRST_SAVE_SECONDS, judgeMoment, type Looks } from "../../src/plan/moment.ts";
import { aMoment } from "./builders.ts";

const at = (count: number, more: Partial<Moment> = {}) => aMoment({ saves: { "shard-N": count }, ...more });
const folders = (...numbers: number[]) =>
  aMoment({ saves: {}, numbered: { "step-": numbers.map((number) => `step-${number}`) } });

/** Looks at the workers again and again. Returns which of the moments count. */
function look(...looks: (readonly [seconds: number, ...Moment[]])[]): boolean[] {
  let before: Looks = {};
  return looks.map(([now, ...moments]) => {
    const verdict = judgeMoment(moments, before, now);
    before = verdict.looks;
    return verdict.isWhole;
  });
}

describe("the workers' checkpoint folders make a checkpoint", () => {
  it("only while all have made the same number of saves, and none is saving", () => {
    const seen = look(
      [0, at(391), at(391)],
      [1, at(392), at(391)],
      [2, at(392), at(392, { isSaving: true })],
      [3, at(392), at(392)],
    );
    assert.deepEqual(seen, [true, false, false, true]);
  });

  it("also if only the first worker saves, once the others have had time to begin", () => {
    const idle = aMoment({ saves: {}, isEmpty: true });
    assert.deepEqual(look([0, at(1), idle], [FIRST_SAVE_SECONDS, at(1), idle], [99, at(2), idle]), [
      false,
      true,
      true,
    ]);
    assert.deepEqual(look([0, at(1, { hasEnded: true }), { ...idle, hasEnded: true }]), [true]);
  });

  it("at any quiet moment if the workers never meet, because they do not save together", () => {
    const drifting = Array.from(
      { length: APART.saves + 1 },
      (_, step) => [step, at(2 * step + 9), at(step)] as const,
    );
    assert.deepEqual(look(...drifting), [...Array(APART.saves).fill(false), true]);
    assert.deepEqual(look([0, at(2), at(1)], [APART.seconds, at(2), at(1)]), [false, true]);
  });

  it("after a kill only if it came between two saves, and always after a success", () => {
    const [killed, finished] = [{ hasEnded: true }, { hasEnded: true, isFinished: true }];
    assert.deepEqual(look([0, at(8, killed), at(7, killed)], [0, at(8, finished), at(7, finished)]), [
      false,
      true,
    ]);
  });

  it("never with an older copy of a half-written file beside newer files", () => {
    const repaired = { isRepaired: true, hasNews: false };
    const seen = look(
      [0, at(1, repaired)],
      [0, at(1, { ...repaired, hasNews: true })],
      [0, at(1, repaired), at(1)],
    );
    assert.deepEqual(seen, [true, false, false]);
  });

  it("without a numbered folder that one worker has not begun or not finished", () => {
    const unfinished = { ...folders(200, 100), heldBack: [{ path: "step-300" }] };
    for (const other of [folders(200, 100), unfinished])
      assert.partialDeepStrictEqual(judgeMoment([folders(300, 200, 100), other], {}, 0), {
        isWhole: true,
        heldBack: ["step-300"],
      });
    assert.deepEqual(look([0, folders(300), { ...folders(), heldBack: [{ path: "step-300" }] }]), [false]);
  });
});
