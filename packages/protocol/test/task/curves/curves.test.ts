import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { LogCurves } from "../../../src/index.ts";
import { curves } from "./found.ts";

describe("the curves of a script that knows nothing of Dekuper", () => {
  it("come from Trainer's newest state, the loss first", async () => {
    const state = (...log_history: object[]) => JSON.stringify({ log_history });
    const [first, second] = [
      { epoch: 0.1, grad_norm: 2, loss: 5, step: 9 },
      { epoch: 0.2, grad_norm: 1, loss: 4, step: 10 },
    ];
    const files = {
      "out/checkpoint-10/trainer_state.json": state(first, second, { step: 10, train_loss: 4.5 }),
      "out/checkpoint-9/trainer_state.json": state({ ...first, loss: 7 }),
      "out/checkpoint-11/trainer_state.json": '{"log_hist',
    };
    assert.deepEqual(await curves(files, "loss 1.0"), [
      "loss 9:5 10:4",
      "grad_norm 9:2 10:1",
      "train_loss 10:4.5",
    ]);
  });

  it("come from Lightning's CSV, whose rows have gaps", async () => {
    const csv = "epoch,step,train_loss,val_acc\r\n0,49,0.5,\r\n0,99,0.25,\r\n0,99,,0.9\r\n";
    assert.deepEqual(await curves({ "lightning_logs/version_0/metrics.csv": csv }), [
      "train_loss 49:0.5 99:0.25",
      "val_acc 99:0.9",
    ]);
  });

  it("come from TensorBoard's events, also from a file that is cut off or damaged", async () => {
    // Written by tensorboardX: scalars at three steps, a text and a histogram.
    const events = readFileSync(join(import.meta.dirname, "../../vectors", "tensorboard.events"));
    const read = (bytes: Uint8Array) => curves({ "runs/a/events.out.tfevents.1.host": bytes });
    assert.deepEqual(await read(events), ["train/loss 0:2 1:1 300:0.5", "lr 0:0.25 1:0.125 300:0.0625"]);
    assert.deepEqual(await read(events.subarray(0, -10)), [
      "train/loss 0:2 1:1 300:0.5",
      "lr 0:0.25 1:0.125",
    ]);
    for (let at = 0; at < events.length; at++) assert.ok((await read(events.with(at, 255))).length <= 4);
  });

  it("keep the events of different folders apart, unless the folders are a run's attempts", async () => {
    const events = readFileSync(join(import.meta.dirname, "../../vectors", "tensorboard.events"));
    const namesIn = async (...folders: string[]) =>
      (await curves(Object.fromEntries(folders.map((folder) => [`${folder}/events.out.tfevents.1`, events]))))
        .map((curve) => curve.split(" ")[0])
        .filter((name) => name?.endsWith("lr"));
    assert.deepEqual(await namesIn("logs/train", "logs/validation"), ["train/lr", "validation/lr"]);
    assert.deepEqual(await namesIn("runs/Jan31_23-59-01_a", "runs/Feb01_00-10-00_a"), ["lr"]);
  });

  it("come from files of many pieces, and from after an image or an endless line", async () => {
    const events = readFileSync(join(import.meta.dirname, "../../vectors", "tensorboard.events"));
    const image = Buffer.alloc(3_000_016);
    image.writeUInt32LE(3_000_000);
    assert.equal((await curves({ "events.out.tfevents.1": Buffer.concat([image, events]) })).length, 2);
    const lines = `{"step": 1, "loss": 2, "text": "${"x".repeat(3e6)}"}\n{"step": 2, "loss": 1}`;
    assert.deepEqual(await curves({ "metrics.jsonl": lines }), ["loss 2:1"]);
    const log_history = Array.from({ length: 5_000 }, (_, step) => ({ step, loss: 1, per: { "}": "{" } }));
    const [loss = ""] = await curves({ "trainer_state.json": JSON.stringify({ log_history }, null, 2) });
    assert.equal(loss.split(" ").length, 5_001);
  });

  it("are the results that it printed once, if it has no others", async () => {
    const log = "top_p 0.9 precision: 16\nDownloading torch 10.5 MB\nFinal test accuracy: 0.5\nkl 0.25";
    assert.deepEqual(await curves({}, log), ["test_accuracy 1:0.5"]);
    assert.deepEqual(await curves({}, `loss 2.0\n${log}`), ["loss 1:2"]);
    assert.deepEqual((await curves({}, `loss 2.0\n${log}`, [], true)).slice(-2), [
      "test_accuracy 1:0.5",
      "kl 1:0.25",
    ]);
  });

  it("keep what a diverged training writes", async () => {
    const rows = '{"step": 1, "loss": NaN, "note": "a NaN"}, {"step": 2, "loss": 0.0, "grad_norm": Infinity}';
    assert.deepEqual(await curves({ "trainer_state.json": `{"log_history": [${rows}]}` }), [
      "loss 1:NaN 2:NaN",
      "grad_norm 2:Infinity",
    ]);
    assert.deepEqual(await curves({ "metrics.csv": "step,loss\n1,-inf\n2,\n3,nan" }), [
      "loss 1:-Infinity 3:NaN",
    ]);
    const events = readFileSync(join(import.meta.dirname, "../../vectors", "tensorboard.events"));
    events.writeFloatLE(Number.NaN, events.lastIndexOf(Buffer.from(new Float32Array([0.5]).buffer)));
    assert.equal((await curves({ "events.out.tfevents.1": events }))[0], "train/loss 0:2 1:1 300:NaN");
  });

  it("come from further sources until there is a loss, and each metric that is asked for", async () => {
    const log = "step 5 loss 0.5 val acc 0.9 acc5 0.99 | 'mAP@.5': 1";
    assert.deepEqual(await curves({ "metrics.csv": "step,lr\n5,1" }, log), ["loss 5:0.5", "lr 5:1"]);
    assert.deepEqual(await curves({ "metrics.csv": "step,loss\n5,2" }, log, ["acc", "mAP@.5", "f1"]), [
      "loss 5:2",
      "val_acc 5:0.9",
      "mAP@.5 5:1",
      "acc5 1:0.99",
    ]);
  });

  it("come from the lines of its log", async () => {
    for (const [log, found] of [
      [
        "step 0: train loss 4.25, val loss 4.5\niter 0: loss 4.2, time 9.1ms\niter 10: loss 3.5",
        ["loss 0:4.2 10:3.5", "train_loss 0:4.25", "val_loss 0:4.5"],
      ],
      ["{'loss': 5.06, 'epoch': 0.1}\n{'loss': '3.64', 'epoch': 0.2}", ["loss 1:5.06 2:3.64"]],
      ["step 2 | Loss: 2.5e-1\rstep 1 | Loss: 0.125", ["loss 1:0.25 2:0.125"]],
      ["step 1 loss 3e-05\nstep 2 loss=tensor(1E+30)\nstep 3 loss: NaN", ["loss 1:0.00003 2:1e+30 3:NaN"]],
      ["loss inf\nloss -inf\nloss info", ["loss 1:Infinity 2:-Infinity"]],
      ["{'loss': 0.0, 'grad_norm': 0.0}\n{'loss': 0.0, 'grad_norm': nan}", ["loss 1:0 2:NaN"]],
      ["step 10 loss 1.0\nstep 20 loss 2.0\nstep 30 loss 3.0\nstep 20 loss 4.0", ["loss 10:1 20:4 30:3"]],
      ["step 10 loss 1.0\nstep 20 loss 2.0\nstep 10 loss 3.0", ["loss 1:1 2:2 3:3"]],
      ["first loss 9.0\nstep 10 loss 1.0\nstep 20 loss 2.0", ["loss 0:9 10:1 20:2"]],
      ["loss_scale 1.0, aux_loss=0.1, the loss is low, loss 2", []],
      ["step 1 model_loss 2.0\nstep 2 model_loss nan", ["model_loss 1:2 2:NaN"]],
      [
        "step 1 loss 2.0 (best loss 0.5)\nTest set: Average loss: 3.0",
        ["loss 1:2", "best_loss 1:0.5", "test_loss 1:3"],
      ],
    ] as const)
      assert.deepEqual(await curves({}, log), found, log);
  });
});

describe("all metrics of a log", () => {
  function found(lines: Iterable<string>, most?: number) {
    const log = new LogCurves(undefined, most);
    for (const line of lines) log.read(line);
    return { curves: log.figures(), progress: log.progress };
  }
  const namesIn = (line: string) => [...found([line, line.replace("10", "20")]).curves.keys()];

  it("are found without their names, but no dates, counters, settings or prose", () => {
    for (const [line, names] of [
      ["step 10/5000 loss 2.5 acc 0.31 lr 3e-4", ["loss", "acc", "lr"]],
      ["iter 10: loss 4.2, time 9.1ms, mfu 45.20%", ["loss", "time", "mfu"]],
      [
        "{'loss': 5.06, 'grad_norm': 1.5, 'learning_rate': 5e-05, 'epoch': 0.10}",
        ["loss", "grad_norm", "learning_rate"],
      ],
      [
        "Epoch 10: 50%| 3/6 [00:01<00:01, 2.5it/s, train/loss=0.5, val acc=0.9, tok/s: 1234]",
        ["train_loss", "val_acc", "tok/s"],
      ],
      ["date: 2026-12-29 time: 12:30:10 torch 2.4.1 rank=0 step 10 done in 1.5 s, batch: 3/10", []],
      ["Downloading torch 10.5 MB", []],
    ] as const)
      assert.deepEqual(namesIn(line), names, line);
    assert.equal(found(["steps=5000 lr=0.1"]).curves.size, 0);
  });

  it("keep their beginning, their peak and their steps in a log of 100,000 lines, in bounded room", () => {
    const lines = Array.from(
      { length: 100_000 },
      (_, step) => `step ${step}/200000 loss ${step === 77 ? "99.0" : "1.0"} x${step} 0.5`,
    );
    const { curves, progress } = found(lines, 200);
    const loss = curves.get("loss") ?? [];
    assert.deepEqual([...curves.keys()], ["loss"]);
    assert.ok(loss.length <= 400 && loss.some(({ step, value }) => step === 77 && value === 99));
    assert.ok(
      loss.every(({ step }, at) => step - (loss[at - 1]?.step ?? 0) <= 5_000),
      "no stretch is left out",
    );
    assert.deepEqual(progress, { step: 99_999, total: 200_000 });
  });

  it("are named to somebody who asks for one that is not there", async () => {
    assert.deepEqual(await curves({}, "step 1 loss 2.0 acc 0.1\nstep 2 loss 1.0 acc 0.2", ["f1"]), [
      "loss 1:2 2:1",
      "acc 1:0.1 2:0.2",
    ]);
  });
});
