import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { goalOf, rankTrials } from "../../src/task/ranking.ts";

const trial = (lr: string, curves: Record<string, number[]>, endKind?: string) => ({
  values: { lr },
  endKind,
  figures: new Map(
    Object.entries(curves).map(([name, values]) => [name, values.map((value, step) => ({ step, value }))]),
  ),
});
const orderOf = ({ ranked }: ReturnType<typeof rankTrials>): string =>
  ranked.map(({ values }) => values.lr).join();

describe("the direction of a metric", () => {
  it("follows from the usual names", () => {
    const names = {
      max: `acc val/acc valAccuracy mAP mAP50 metrics/mAP50-95(B) mIoU iou dice psnr top1 top_5 r2 exact_match macro_f1 rougeL
        pass@1 ndcg@10 samplesPerSecond charts/episodic_return losses/explained_variance rewards/accuracies_score`,
      min: "loss reward_loss eval/loss valLoss logloss perplexity wer top1_error fid_score rmse losses/value_loss step_time",
    };
    for (const [direction, all] of Object.entries(names))
      for (const metric of all.split(/\s+/)) assert.deepEqual(goalOf(metric), { metric, direction });
  });

  it("must be given for any other name, and overrides the usual one", () => {
    for (const name of ["fitness", "grad_accum", "reward_std", "loss_scale", "heatmap", "lr"])
      assert.throws(() => goalOf(name), {
        code: "USAGE",
        hint: `Write --metric ${name}:max or --metric ${name}:min.`,
      });
    assert.deepEqual(goalOf("a:b:MAX"), { metric: "a:b", direction: "max" });
    assert.equal(goalOf("loss:max").direction, "max");
    for (const wrong of ["", ":max", "loss:", "loss:maximize"])
      assert.throws(() => goalOf(wrong), /expected NAME, NAME:max or NAME:min/);
  });
});

describe("the ranking of trials", () => {
  it("puts failed and diverged ones last, whatever they had reached", () => {
    const ranking = rankTrials([
      trial("nan", { loss: [0.1, Number.NaN] }, "succeeded"),
      trial("-inf", { loss: [0.1, Number.NEGATIVE_INFINITY] }, "succeeded"),
      trial("failed", { loss: [0.1] }, "out-of-memory"),
      trial("silent", {}, "succeeded"),
      trial("cut", { loss: [0.2] }, "time-limit"),
      trial("worse", { loss: [0.9] }, "succeeded"),
      trial("recovered", { loss: [Number.NaN, 0.5] }),
    ]);
    assert.equal(orderOf(ranking), "recovered,worse,cut,silent,failed,nan,-inf");
    assert.equal(ranking.best?.value, 0.5);
  });

  it("sees a diverged loss behind another metric, but not one that never had a value", () => {
    const trials = [
      trial("high", { "val/acc": [0.9], val_loss: [1, Number.NaN] }),
      trial("low", { "val/acc": [0.5], mask_loss: [Number.NaN] }),
    ];
    const ranking = rankTrials(trials, "acc");
    assert.deepEqual([ranking.metric, orderOf(ranking)], ["val/acc", "low,high"]);
  });

  it("names no best among trials that all end with the same value", () => {
    const same = [trial("1", { loss: [0.9, 0.3] }), trial("2", { loss: [0.9, 0.3] })];
    for (const trials of [same, [...same, trial("3", { loss: [0.1] }, "failed")]])
      assert.partialDeepStrictEqual(rankTrials(trials), { best: undefined, isTied: true });
    assert.equal(rankTrials([...same, trial("3", { loss: [0.4] })]).best?.values.lr, "1");
    assert.equal(rankTrials(same.slice(1)).best?.values.lr, "2");
  });

  it("names no best if none is sound, or if the direction is unknown", () => {
    const broken = [trial("1", { loss: [0.1] }, "failed"), trial("2", { loss: [Number.NaN] })];
    assert.equal(rankTrials(broken).best, undefined);
    const trials = [trial("1", { fitness: [1] }), trial("2", { fitness: [2] })];
    assert.equal(rankTrials(trials).best, undefined);
    assert.equal(rankTrials(trials, "fitness:max").best?.values.lr, "2");
    assert.equal(rankTrials([trial("1", { epoch: [1], mAP: [0.2] })]).metric, "mAP");
  });
});
