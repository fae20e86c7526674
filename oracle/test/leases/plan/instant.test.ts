import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { WorkerFileState } from "../../../src/cluster/driver.ts";
import {
  CHECKPOINT_SKEW_LIMITS,
  decideSnapshotKind,
  type SnapshotTimingContext,
  trackCheckpointSkew,
} from "../../../src/leases/plan/instant.ts";
import { aMoment, inPhase } from "./builders.ts";

const now = 10_000;
const judge = (moments: Partial<WorkerFileState>[], facts: Partial<SnapshotTimingContext> = {}) =>
  decideSnapshotKind(moments.map(aMoment), { now, since: now, graceSeconds: 30, ...facts });
const calm = inPhase("calm");

describe("while the commands run, a snapshot", () => {
  it("waits for the slowest worker's save", () => {
    assert.deepEqual([judge([calm, inPhase("saving")]), judge([calm, calm])], [undefined, "preferred"]);
  });

  it("waits for a step after a first save, if the log names steps", () => {
    const paused = inPhase("unsure", { quietMs: 20_000, isLarge: true });
    assert.deepEqual(
      [now - 30, now - 10, undefined].map((steppedAt) => judge([paused], { steppedAt })),
      [undefined, "preferred", "preferred"],
    );
  });

  it("is forced after a minute, and later during a large save", () => {
    const large = inPhase("saving", { isLarge: true });
    assert.equal(judge([inPhase("saving")], { since: now - 60 }), "forced");
    assert.equal(judge([large], { since: now - 60 }), undefined);
    assert.equal(judge([large], { since: now - 300 }), "forced");
    assert.equal(judge([large], { since: now - 300, graceSeconds: 3_600 }), undefined);
    assert.equal(judge([inPhase("starting")], { since: 0 }), undefined);
  });

  it("follows a commit at once, and from then on only commits", () => {
    assert.equal(judge([inPhase("saving"), { ...calm, isCommitting: true }]), "commit");
    assert.equal(judge([calm], { current: "commit", since: 0 }), undefined);
  });

  it("waits for workers at different saves, until they prove independent", () => {
    let apart: SnapshotTimingContext["apart"];
    for (let count = 0; count <= CHECKPOINT_SKEW_LIMITS.saves; count++) {
      const moments = [count, count + 1].map((saves) => aMoment({ ...calm, saves: { "shard-N": saves } }));
      apart = trackCheckpointSkew(moments, apart, now);
      assert.equal(judge(moments, { apart }), count < CHECKPOINT_SKEW_LIMITS.saves ? undefined : "preferred");
    }
  });
});

describe("the files at the end", () => {
  for (const [phases, current, kind] of [
    ["finished finished", "forced", "end"],
    ["finished finished", "commit", "commit"],
    ["finished saving", "preferred", "cut"],
    ["calm calm", "preferred", "preferred"],
    ["calm unsure", "preferred", "forced"],
    ["finished calm", "commit", "unsaved"],
    ["calm starting", "preferred", "unsaved"],
  ] as const)
    it(`of workers that are ${phases}, after a snapshot of the kind ${current}, count as ${kind}`, () => {
      const moments = phases.split(" ").map((phase) => ({ ...inPhase(phase), hasEnded: true }));
      assert.equal(judge(moments, { current }), kind);
    });
});
