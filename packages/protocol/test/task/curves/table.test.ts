import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { findCurves } from "../../../src/index.ts";
import { curves } from "./found.ts";

const LOSS = ["loss 1:0.5 2:0.25"];

describe("the curves of a CSV file", () => {
  for (const [writer, text, expected] of [
    [
      "Stable-Baselines3",
      "time/iterations,rollout/ep_rew_mean,time/total_timesteps,train/loss\n1,21.5,2048,\n2,27.0,4096,6.5\n",
      ["time/iterations 2048:1 4096:2", "rollout/ep_rew_mean 2048:21.5 4096:27", "train/loss 4096:6.5"],
    ],
    [
      "Keras",
      "epoch,accuracy,loss,val_loss\r\n0,0.5,2.0,NA\r\n1,0.75,1.0,1.5\r\n",
      ["loss 0:2 1:1", "accuracy 0:0.5 1:0.75", "val_loss 1:1.5"],
    ],
    [
      "Ultralytics",
      "   epoch,  train/box_loss,  metrics/mAP50(B)\n       1,  1.5,  0.25\n       2,  1.25,  0.5\n",
      ["train/box_loss 1:1.5 2:1.25", "metrics/mAP50(B) 1:0.25 2:0.5"],
    ],
    ["pandas, with its index", ",Unnamed: 0,epoch,loss\n0,0,1,0.5\n1,1,2,0.25\n", LOSS],
    ["pandas, with only its index", ",loss\n1,0.5\n2,0.25\n", LOSS],
    [
      "a European spreadsheet",
      "\ufeffsep=;\r\nMy run;\r\n\r\nGlobal Step;loss\r\n1;0,5\r\n2;0,25\r\n;\r\n",
      LOSS,
    ],
    ["NumPy", "# step\tloss\n1.0e+00\t5.0e-01\n2.0e+00\t2.5e-01\n", LOSS],
    ["a script that quotes", '"step","note","loss"\n"1","a, ""b""\n3,c,9\nd","0.5"\n2,6" nail,0.25', LOSS],
    [
      "a script that forgets item()",
      "step,loss,acc\n1,tensor(0.5),5%\n2,\"tensor(0.25, device='cuda:0')\",7%\n",
      [...LOSS, "acc 1:5 2:7"],
    ],
    ["a script that was killed in a row", "step,loss,note\n1,0.5,\n2,0.25,\n3,0.1", LOSS],
    ["a script that restarted after half a row", "step,loss\n1,0.5\n2,0.2,0.3\n2,0.25\n", LOSS],
    [
      "a script that restarted with other columns",
      "step,loss\n1,0.5\nacc,step,loss\n1,2,0.25\n",
      [...LOSS, "acc 2:1"],
    ],
    [
      "a script that counts in each epoch",
      "epoch,step,loss\n0,0,4\n0,1,3\n1,0,2\n1,1,1\n",
      ["loss 0:4 1:3 2:2 3:1"],
    ],
    [
      "an agent whose steps are lengths",
      "episode,steps,reward\n1,30,1\n2,12,2\n3,12,3\n",
      ["steps 1:30 2:12 3:12", "reward 1:1 2:2 3:3"],
    ],
    [
      "a script with a row for each split",
      "epoch,split,loss\n1,train,2\n1,val,3\n2,train,1\n2,val,4\n",
      ["train/loss 1:2 2:1", "val/loss 1:3 2:4"],
    ],
    [
      "a script with a row for each fold",
      "fold,epoch,loss\n0,1,2\n0,2,1\n1,1,4\n1,2,3\n",
      ["fold0/loss 1:2 2:1", "fold1/loss 1:4 2:3"],
    ],
    ["a trial that notes its seed", "seed,epoch,loss\n7,1,0.5\n7,2,0.25\n", LOSS],
    ["MLflow's export", "key,value,step\nloss,0.5,1\nloss,0.25,2\nacc,1,2\n", [...LOSS, "acc 2:1"]],
  ] as const)
    it(`are read as ${writer} writes them`, async () => {
      assert.deepEqual(await curves({ "runs/a/log.csv": text }), expected);
    });
});

describe("several CSV files with the same columns", () => {
  const from = (step: number, value: number) => `step,loss\n${step},${value}\n${step + 1},${value}\n`;

  it("give curves that are named by what differs in their paths", async () => {
    const files = { "out/train.csv": from(1, 1), "out/val.csv": "step,loss,acc\n1,2,0.5\n2,2,0.5" };
    assert.deepEqual(await curves(files), ["train/loss 1:1 2:1", "val/loss 1:2 2:2", "acc 1:0.5 2:0.5"]);
    assert.deepEqual(await curves({ "log.csv": from(1, 1), "worker-1/log.csv": from(5, 2) }), [
      "loss 1:1 2:1",
      "worker-1/loss 5:2 6:2",
    ]);
  });

  it("are joined only if Lightning's next version continues the steps", async () => {
    const versions = (step: number) => ({
      "logs/version_9/metrics.csv": from(1, 1),
      "logs/version_10/metrics.csv": from(step, 2),
    });
    assert.deepEqual(await curves(versions(2)), ["loss 1:1 2:2 3:2"]);
    assert.deepEqual(await curves(versions(1)), ["loss 1:2 2:2", "version_9/loss 1:1 2:1"]);
  });
});

describe("a data set with a column of epochs", () => {
  const samples = "epoch,id,loss,score\n1,1,9,0.1\n1,2,8,0.2\n2,1,7,0.3\n2,2,6,0.4\n";
  const log = "step 1 loss 0.5\nstep 2 loss 0.25";

  it("neither replaces the real curves nor joins them", async () => {
    const files = {
      "samples.csv": samples,
      "prices.csv": "epoch,return\n1800000000,1\n1800000060,2\n",
      "sleep.csv": "epoch,eeg\n1,5\n2,6\n",
      "grid.csv": "lr,epochs,acc\n0.1,5,0.5\n0.2,5,0.6\n",
    };
    assert.deepEqual(await curves(files, log), LOSS);
    assert.deepEqual(await curves({ ...files, "log.csv": "step,loss\n1,0.5\n2,0.25" }), LOSS);
    assert.deepEqual(await curves({ "eval.csv": "step,score\n1,3\n2,4" }, log), [...LOSS, "score 1:3 2:4"]);
  });

  it("gives a column that is asked for, by row if its steps repeat", async () => {
    assert.deepEqual(await curves({ "a.csv": samples, "b.csv": "step,kl\n5,1" }, log, ["score", "kl"]), [
      "kl 5:1",
      ...LOSS,
      "score 1:0.1 2:0.2 3:0.3 4:0.4",
    ]);
  });

  it("is read only at its start, and its thousand files do not hide a log", async () => {
    let pieces = 0;
    async function* endless() {
      for (yield Buffer.from("epoch,score\n"); ; pieces++) yield Buffer.from("1,2\n".repeat(1_000));
    }
    const paths = [...Array.from({ length: 1_000 }, (_, at) => `a/${at}/data.csv`), "z/z/z/log.csv"];
    const read = (path: string) =>
      path.startsWith("a/") ? endless() : Buffer.from(path.endsWith("csv") ? "step,loss\n1,2" : "");
    assert.deepEqual([...(await findCurves(paths, read, async () => "")).keys()], ["loss"]);
    assert.ok(pieces < 1_000);
  });
});
