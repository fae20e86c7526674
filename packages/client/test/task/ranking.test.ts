import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { goalOf } from "../../src/task/metric-goal.ts";
import { outlinesOf, rankTrials } from "../../src/task/ranking.ts";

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
      for (const metric of all.split(/\s+/)) assert.equal(goalOf(metric).direction, direction, metric);
  });

  it("must be given for any other name, and overrides the usual one", () => {
    for (const name of ["fitness", "grad_accum", "reward_std", "loss_scale", "heatmap", "lr"])
      assert.throws(() => goalOf(name), {
        code: "USAGE",
        hint: `Write --metric ${name}:max or --metric ${name}:min.`,
      });
    assert.deepEqual(goalOf("a:b:MAX:best"), { metric: "a:b", direction: "max", rankedBy: "best" });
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

  it("sees a diverged loss behind another metric, but neither a validation loss nor a term that never had a value", () => {
    const nan = Number.NaN;
    const trials = [
      trial("high", { "val/acc": [0.9], model_loss: [1, nan, nan] }),
      trial("low", {
        "val/acc": [0.5],
        ce_loss: [3, 2, 1],
        mask_loss: [nan, nan, nan],
        val_loss: [1, nan, nan],
      }),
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

describe("a validation metric", () => {
  const trials = [
    trial("steady", { loss: [0.5, 0.1], val_loss: [0.9, 0.6, 0.5, 0.41] }),
    trial("overfits", { loss: [0.5, 0.2], val_loss: [0.6, 0.35, 0.2, 0.2, 0.44, 0.58] }),
  ];

  it("ranks a sweep by default, with its best value", () => {
    for (const given of [trials, trials.map((one) => ({ ...one, figures: outlinesOf(one.figures) }))])
      assert.partialDeepStrictEqual(rankTrials(given), {
        metric: "val_loss",
        best: { values: { lr: "overfits" }, score: 0.2, peak: { step: 2, value: 0.2 }, value: 0.58 },
      });
  });

  it("counts with its last value if the user says so, as any other metric does", () => {
    assert.equal(orderOf(rankTrials(trials, "val_loss:last")), "steady,overfits");
    const by = (names: string) => new Set(names.split(" ").map((name) => goalOf(name).rankedBy));
    assert.deepEqual(
      by("val/acc eval_f1 valLoss valloss validation_error dev_bleu loss:best"),
      new Set(["best"]),
    );
    assert.deepEqual(
      by("loss test_acc value_loss retrieval_recall eval_samples_per_second"),
      new Set(["last"]),
    );
  });
});

describe("trials that differ only in a seed or a fold", () => {
  const seeded = (lr: string, name: string, ...losses: number[]) =>
    losses.map((loss, at) => ({ ...trial(lr, { loss: [loss] }), values: { lr, [name]: `${at}` } }));

  it("count with their mean, so that a lucky one does not win", () => {
    for (const name of "SEED ++seed data.fold cv_fold FOLD_IDX random_state randomSeed PYTHONHASHSEED".split(
      " ",
    )) {
      const ranking = rankTrials([...seeded("lucky", name, 0.25, 1), ...seeded("good", name, 0.5, 0.375)]);
      assert.equal(orderOf(ranking), "good,good,lucky,lucky", name);
      assert.partialDeepStrictEqual(ranking, {
        averagedOver: [name],
        best: { score: 0.375 },
        means: [{ values: { lr: "good" }, mean: 0.4375, count: 2 }, { mean: 0.625 }],
      });
      assert.equal(ranking.means[1]?.deviation?.toFixed(4), "0.5303");
    }
  });

  it("are not told by a name that counts seeds or folds", () => {
    for (const name of ["n_folds", "num_seed", "seed_size", "unfold", "speed"])
      assert.deepEqual(rankTrials(seeded("1", name, 1, 2)).means, [], name);
  });

  it("come after the others if one of them has diverged", () => {
    const ranking = rankTrials([
      ...seeded("wild", "seed", 0.1, Number.NaN),
      ...seeded("calm", "seed", 0.5, 0.6),
    ]);
    assert.equal(orderOf(ranking), "calm,calm,wild,wild");
    assert.partialDeepStrictEqual(ranking.means[1], { count: 1, mean: 0.1 });
  });

  it("are tied if all means are equal", () => {
    assert.equal(rankTrials([...seeded("1", "seed", 1, 2), ...seeded("2", "seed", 1, 2)]).isTied, true);
  });
});

it("the jobs of a list or an array stay in their order, unless a metric is asked for", () => {
  for (const name of ["command line", "SLURM_ARRAY_TASK_ID"]) {
    const jobs = [2, 1].map((loss) => ({ ...trial("", { loss: [loss] }), values: { [name]: `${loss}` } }));
    const { ranked, ...ranking } = rankTrials(jobs);
    assert.partialDeepStrictEqual(ranking, { isRanked: false, metric: "", best: undefined });
    assert.equal(ranked[0]?.values[name], "2");
    assert.equal(rankTrials(jobs, "loss").best?.values[name], "1");
  }
});
