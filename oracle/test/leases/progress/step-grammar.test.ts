import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { stripVTControlCharacters } from "node:util";
import { LogCurves, tokenizeLogLine } from "@dekuper/protocol";
import { PaceReader } from "../../../src/leases/progress/pace-reader.ts";
import { TrainingStepReader } from "../../../src/leases/progress/step-reader.ts";

/** The last step that goodput, pace and the loss's curve have. A curve without steps numbers its 20 values. */
type Steps = readonly [goodput: number | undefined, pace: number | undefined, curve: number | undefined];

/** Prints 20 lines up to step 5000. `#` stands for the step, and `@` for the same with a thousands separator. */
function stepsIn(format: string): Steps {
  const [goodput, pace, curves] = [new TrainingStepReader(), new PaceReader(), new LogCurves()];
  for (let step = 4810; step <= 5000; step += 10) {
    const line = format.replaceAll("#", `${step}`).replaceAll("@", step.toLocaleString("en"));
    for (const reader of [goodput, pace]) reader.read(Buffer.from(`${line}\n`), 1_800_000_000 + step);
    curves.read(stripVTControlCharacters(line));
  }
  const [, losses] = [...curves.figures()].findLast(([name]) => name.endsWith("loss")) ?? [];
  return [goodput.steps?.last, pace.pace?.step, losses?.at(-1)?.step];
}

const ALL: Steps = [5000, 5000, 5000];
const NONE: Steps = [undefined, undefined, undefined];
const ONLY_PACE: Steps = [undefined, 5000, 20];
const ONLY_LOSSES: Steps = [undefined, undefined, 20];

const LINES: readonly (readonly [source: string, format: string, Steps])[] = [
  ["a plain step", "step # loss 2.5", ALL],
  ["a thousands separator", "step @ loss 2.5", ALL],
  ["a total with a separator", "Step @ of 9,000: loss 2.5", ALL],
  ["brackets", "Step [#/9000], Loss: 0.2500", ALL],
  ["a prefix", "train_step # loss 2.5", ALL],
  ["no space", "iter# loss 2.5", ALL],
  ["an unknown total", "step #/? loss 2.5", ALL],
  ["a total that is one epoch's", "step #/600 loss 2.5", ALL],
  ["a setting before the step", "warmup_step=100 tokens/step: 524288 step=# loss=2.5", ALL],
  ["JSON", '{"train/global_step": #, "loss": 2.5}', ALL],
  ["Transformers' bar", " 55%|█████▌    | #/9000 [41:40<33:20,  2.00it/s]", [5000, 5000, undefined]],
  [
    "Transformers' metrics",
    "{'loss': 1.2345, 'grad_norm': 0.81, 'learning_rate': 2e-05, 'epoch': 0.56}",
    ONLY_LOSSES,
  ],
  ["Transformers' saves", "Saving model checkpoint to out/checkpoint-#", NONE],
  [
    "Lightning's bar",
    "Epoch 0:  55%|█████▌    | #/9000 [41:40<33:20,  2.00it/s, v_num=0, train_loss=0.250]",
    ONLY_PACE,
  ],
  [
    "Lightning's saves",
    "Epoch 0, global step #: 'val_loss' reached 0.25000 (best 0.25000), saving model to 'epoch=0-step=#.ckpt' as top 1",
    [5000, 5000, undefined],
  ],
  ["nanoGPT's steps", "iter #: loss 3.1416, time 183.21ms, mfu 38.12%", ALL],
  ["nanoGPT's evaluations", "step #: train loss 3.1416, val loss 3.2012", ALL],
  ["modded-nanogpt", "step:#/9000 train_loss:3.1416 train_time:714221ms step_avg:142.84ms", ALL],
  [
    "torchtitan",
    "[rank0]:[titan] 2025-06-10 10:00:00,123 - root - INFO - \x1b[31mstep: #  \x1b[32mloss:  3.1416  \x1b[33mmemory: 47.19GiB(49.67%)  \x1b[34mtps: 6,512  \x1b[35mmfu: 38.13%\x1b[39m",
    ALL,
  ],
  [
    "Megatron",
    " [2025-06-10 10:00:00] iteration     #/    9000 | consumed samples:      2560000 | elapsed time per iteration (ms): 1234.5 | learning rate: 1.500000E-04 | lm loss: 3.141593E+00 | loss scale: 1.0 | number of skipped iterations:   0 |",
    ALL,
  ],
  ["MMEngine", "06/10 10:00:00 - mmengine - INFO - Iter(train) [ #/9000]  lr: 1.0000e-04  loss: 0.2500", ALL],
  [
    "Keras",
    "\x1b[1m#/9000\x1b[0m \x1b[32m━━━━━━━━━━━\x1b[0m\x1b[37m━━━━━━━━━\x1b[0m \x1b[1m8s\x1b[0m 2ms/step - accuracy: 0.9123 - loss: 0.2500",
    ONLY_PACE,
  ],
  [
    "tqdm with a description",
    "Training:  55%|█████▌    | #/9000 [41:40<33:20,  2.00it/s, loss=0.25]",
    ONLY_PACE,
  ],
  ["tqdm over a data set", "Map:  55%|█████▌    | #/9000 [00:01<00:01, 4120.11 examples/s]", NONE],
  ["tqdm over bytes", " 55%|█████▌    | #M/9000M [00:41<00:33, 120MB/s]", NONE],
  ["another loop", "eval step # loss 2.5", [undefined, 5000, 5000]],
  ["another loop in MMEngine", "Iter(val) [#/9000]  loss: 0.2500", [undefined, 5000, 5000]],
  ["settings", "max_steps=# save_steps: # max_iters = #", NONE],
  ["rates", "loss 2.5, tokens/step: #, tokens per iteration: @, ms_per_step=#", ONLY_LOSSES],
  ["durations and decimals", "loss 2.5 step: #ms iter #.25 step #e-4 step #-9000", ONLY_LOSSES],
  ["paths", "saved runs/step_#/model.pt, runs/step=#/model.pt and epoch=0-step=#.ckpt", NONE],
  ["a longer word", "timestep # loss 2.5", ONLY_LOSSES],
];

describe("goodput, pace and curves read the same step from a log", () => {
  for (const [source, format, steps] of LINES)
    it(`with ${source}`, () => assert.deepEqual(stepsIn(format), steps));
});

it("hostile lines are tokenized in linear time", () => {
  for (const piece of [
    "1",
    "1,111",
    "1/",
    "1/2 ",
    "a",
    "a_",
    " ",
    "step ",
    "step 1 ",
    "step[",
    "1%|",
    "1%",
    "\x1b[1;",
  ]) {
    const before = process.cpuUsage();
    tokenizeLogLine(`${piece.repeat(200_000 / piece.length)} 1/2`);
    // Linear time is some milliseconds, and quadratic time some minutes.
    assert.ok(process.cpuUsage(before).user < 2_000_000, piece);
  }
});
