import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { findCurves, haveCurvesDiverged, isDiverged, LogLosses, thinned } from "../../../src/index.ts";

function read(lines: readonly string[], secondsPerLine = 2): LogLosses {
  const losses = new LogLosses();
  for (const [at, line] of lines.flatMap((text) => text.split("\n")).entries())
    losses.read(line, 1_000 + at * secondsPerLine);
  return losses;
}
const verdictOn = (lines: readonly string[]) => isDiverged(read(lines).nonFinite);

/** The verdict of a sweep's ranking, which has only the outlines of a trial's curves. */
async function verdictOnCurvesOf(lines: readonly string[]): Promise<boolean> {
  const log = async () => lines.join("\n");
  const curves = await findCurves([], () => new Uint8Array(), log);
  return haveCurvesDiverged(new Map([...curves].map(([name, points]) => [name, thinned(points, 2)])));
}

type Format = (step: number, loss: string) => string;
const steps = (line: Format, losses: string) => losses.split(" ").map((loss, at) => line(at + 1, loss));
const plain: Format = (step, loss) => `step ${step}/900 loss ${loss}`;

/** Lines in the styles of public trainings. */
const FORMATS: Record<string, Format> = {
  plain,
  nanoGPT: (step, loss) => `iter ${10 * step}: loss ${loss}, time 21.34ms, mfu 9.10%`,
  "PyTorch's example": (step, loss) => `Train Epoch: 1 [${640 * step}/60000 (1%)]\tLoss: ${loss}`,
  Lightning: (step, loss) => `Epoch 0:  5%|▌   | ${step}/900 [00:01<00:30, 30.1it/s, train_loss=${loss}]`,
  "Lightning with the last epoch's mean": (step, loss) =>
    `Epoch 1:  5%|▌   | ${step}/900 [00:01<00:30, loss/train_step=${loss}, loss/val_epoch=2.1, loss/train_epoch=2.2]`,
  Keras: (step, loss) =>
    `\x1b[1m${step * step}/469\x1b[0m ━━━ \x1b[1m2s\x1b[0m 4ms/step - accuracy: 0.9 - loss: ${loss}`,
  Megatron: (step, loss) =>
    ` iteration ${step}/ 5000 | lm loss: ${loss} | loss scale: 65536.0 | number of skipped iterations: 0 |`,
  "a tensor": (_, loss) => `loss=tensor(${loss}, device='cuda:0')`,
  "a sentence": (step, loss) => `Loss at step ${step}: ${loss}`,
  "a script that recalls its best": (step, loss) => `epoch ${step} loss ${loss} (best loss 0.5)`,
  "HiFi-GAN": (step, loss) =>
    `Steps : ${5 * step}, Gen Loss Total : ${loss}, Mel-Spec. Error : 0.7, s/b : 0.3`,
  Dreamer: (step, loss) => `[${step}000] model_loss ${loss} / model_grad_norm 8.1 / actor_loss ${loss}`,
  TabDDPM: (step, loss) => `Step ${500 * step}/30000 MLoss: ${loss} GLoss: ${loss} Sum: ${loss}`,
  "OpenAI's logger": (step, loss) =>
    `| lg_loss_scale | 20.1     |\n| loss          | ${loss}    |\n| loss_q0 | ${loss} |\n| step     | ${step}  |`,
  GraphGPS: (step, loss) =>
    `train: {'epoch': ${step}, 'loss': ${loss}, 'lr': 0.001}\nval: {'epoch': ${step}, 'loss': 0.7}\n` +
    `> Epoch ${step}: took 9.1s (avg 9.3s) | Best so far: epoch 1\ttrain_loss: 0.6 train_mae: 0.6\tval_loss: 0.7`,
  MiniMind: (step, loss) => `Epoch:[1/2](${step}00/4000), loss: ${loss}, aux_loss: 0.0000, lr: 0.0005`,
  MMEngine: (step, loss) =>
    `08/03 22:09:24 - mmengine - INFO - Epoch(train)  [1][ ${step}00/2931]  loss: ${loss}  loss_rpn_cls: 0.31`,
  torchvision: (step, loss) =>
    `Epoch: [0]  [ ${step}0/231]  eta: 0:03:01  loss: ${loss} (nan)  loss_mask: 1.2 (1.3)`,
  fairseq: (step, loss) =>
    `| INFO | train_inner | epoch 001:  ${step}00 / 1374 loss=${loss}, loss_scale=0.062`,
  "an actor and a critic": (step, loss) => `step ${step} Actor Loss: ${loss}, Critic Loss: ${loss}`,
  Ultralytics: (step, loss) =>
    "      Epoch    GPU_mem   box_loss   cls_loss  Instances       Size\n" +
    `       ${step}/55      9.95G    ${loss}    ${loss}         12        640: 100%|██| 787/787 [09:07<00:00]\n` +
    "          0       1049       1186      0.929      0.872      0.933",
};

describe("a loss", () => {
  const histories = [
    "2.5 1.5 nan nan",
    "2.5 inf -inf",
    "nan nan nan",
    "2.5 nan 1.5 nan",
    "2.5 nan nan nan 1.5",
  ];
  for (const [name, format] of Object.entries(FORMATS))
    it(`has diverged only if it stays NaN or infinite, in the format of ${name}`, async () => {
      const logs = histories.map((losses) => steps(format, losses));
      const expected = [true, true, true, false, false];
      assert.deepEqual(logs.map(verdictOn), expected);
      assert.deepEqual(await Promise.all(logs.map(verdictOnCurvesOf)), expected);
    });

  it("has diverged behind the zeros and the finite mean that Hugging Face's Trainer prints", async () => {
    const summary = ["{'train_runtime': 9.1, 'train_loss': 0.52, 'epoch': 3.0}", "  train_loss = 0.52"];
    for (const zero of ["0.0, 'grad_norm': nan", "'0', 'grad_norm': 'nan'"]) {
      const lines = ["{'loss': 2.1, 'grad_norm': 1.5}", `{'loss': ${zero}}`, `{'loss': ${zero}}`, ...summary];
      assert.equal(read(lines).nonFinite?.steps, 2);
      assert.equal(await verdictOnCurvesOf(lines), true);
    }
  });

  const broken = steps(plain, "2.5 nan nan");
  const diverged = {
    "the best one is printed at the end": [...broken, "Best loss: 0.5 at epoch 3"],
    "a test of the best weights follows": [...broken, "Test: [30/30] Loss 0.5"],
    "only one of two networks has it": steps(
      (step, loss) => `step ${step} g_loss ${loss} d_loss 0.0`,
      "2.5 nan nan",
    ),
    "a setting is named like a loss": [
      "dice_loss: 0.5",
      ...steps((step, loss) => `step ${step} ce_loss ${loss}`, "nan nan nan"),
    ],
    "a warning follows each line": broken.flatMap((line) => [line, "Warning: loss nan detected"]),
    "every batch is skipped": [
      plain(1, "2.5"),
      ...[2, 3, 4].map((step) => `step ${step}: loss nan, skipping`),
    ],
    "a validation score comes first": steps(
      (step, loss) => `epoch ${step} val acc 0.1 loss ${loss}`,
      "2.5 nan nan",
    ),
  };
  for (const [name, lines] of Object.entries(diverged))
    it(`has diverged if ${name}`, () => assert.equal(verdictOn(lines), true));

  const trained = steps(plain, "2.5 2.4 2.3");
  const then = (line: Format) => [...trained, ...steps(line, "nan nan nan")];
  const healthy = {
    "gradients overflow under mixed precision": steps(
      (_, loss) => `{'loss': ${loss}, 'grad_norm': nan}`,
      "2.5 2.4 2.3",
    ),
    "only the validation loss is NaN": steps((step) => `epoch ${step} val_loss: nan | val loss nan`, "1 2 3"),
    "a test loop's is NaN": then((step, loss) => `Test: [${step}0/3000] Time 0.1 Loss ${loss}`),
    "a test set's mean is NaN": then((_, loss) => `Test set: Average loss: ${loss}, Accuracy: 98/100`),
    "a validation bar's is NaN": then(
      (step, loss) => `Validation DataLoader 0: 5%|# | ${step}/900 [loss=${loss}]`,
    ),
    "a short bar without a heading has NaN": then((step, loss) => ` 5%|# | ${step}/30 [loss=${loss}]`),
    "MMEngine's validation has NaN": then((step, loss) => `Epoch(val) [1][${step}/900]  loss: ${loss}`),
    "the best one is still infinite": steps(
      (step, loss) => `step ${step} loss ${loss} best loss inf`,
      "2.5 2.4 2.3",
    ),
    "a term was never finite": steps(
      (step, loss) => `step ${step} ce_loss ${loss} mask_loss nan`,
      "2.5 2.4 2.3",
    ),
    "a term has turned NaN beside a finite total": steps(
      (step, loss) => `step ${step} loss 1.5\nstep ${step} mask_loss ${loss}`,
      "2.5 nan nan nan",
    ),
    "one overflow has spoiled its running mean": steps(
      (step, loss) => `step ${step} loss 1.5 avg loss ${loss}`,
      "2.5 nan nan nan",
    ),
    "only its scale is infinite": steps((step, loss) => `step ${step} loss_scale ${loss}`, "2.0 inf inf inf"),
    "it is mentioned only for some batches": [17, 530, 611, 1_980].map((step) => `step ${step}: loss nan`),
    "some batches are skipped between two reports": [
      ...trained,
      ...[17, 530, 611, 1_980].map((step) => `step ${step}: loss nan, skipping`),
    ],
    "eight ranks print one overflow": ["step 8 loss 1.5", ...Array(8).fill("step 9 loss nan")],
  };
  for (const [name, lines] of Object.entries(healthy))
    it(`has not diverged if ${name}`, () => assert.equal(verdictOn(lines), false));

  it("without a counter counts as one step while it comes in a short burst", () => {
    const burst = (count: number) => read(["loss 1.5", ...Array(count).fill("loss nan")], 0).nonFinite?.steps;
    assert.deepEqual([burst(8), burst(40)], [1, 3]);
  });

  it("before and after a long pause does not make that pause training", () => {
    assert.equal(read(["loss 1.5", "loss 1.4"], 7_200).trainedSeconds, 300);
  });
});
