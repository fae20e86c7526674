import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LossReader } from "../../../src/leases/progress/loss-reader.ts";
import { hasDiverged } from "../../../src/leases/waste/rules.ts";

function read(lines: readonly string[], secondsPerLine = 2): LossReader {
  const reader = new LossReader();
  for (const [at, line] of lines.entries())
    reader.read(Buffer.from(`${line}\n`), 1_000 + at * secondsPerLine);
  return reader;
}
const steps = (line: (step: number, loss: string) => string, losses: string) =>
  losses.split(" ").map((loss, at) => line(at + 1, loss));

const FORMATS: Record<string, (step: number, loss: string) => string> = {
  plain: (step, loss) => `step ${step}/12 loss ${loss}`,
  nanoGPT: (step, loss) => `iter ${10 * step}: loss ${loss}, time 21.34ms, mfu 9.10%`,
  "PyTorch's example": (step, loss) => `Train Epoch: 1 [${640 * step}/60000 (1%)]\tLoss: ${loss}`,
  Lightning: (step, loss) => `Epoch 0:  5%|▌   | ${step}/900 [00:01<00:30, 30.1it/s, train_loss=${loss}]`,
  Keras: (step, loss) =>
    `\x1b[1m${step}/469\x1b[0m ━━━ \x1b[1m2s\x1b[0m 4ms/step - accuracy: 0.9 - loss: ${loss}`,
  Megatron: (step, loss) => ` iteration ${step}/ 5000 | lm loss: ${loss} | loss scale: 65536.0 |`,
  "a tensor": (_, loss) => `loss=tensor(${loss}, device='cuda:0')`,
};

describe("a loss", () => {
  for (const [name, format] of Object.entries(FORMATS))
    it(`has diverged only if it stays NaN or infinite, in the format of ${name}`, () => {
      const verdicts = [
        "2.5 1.5 nan nan",
        "2.5 inf -inf",
        "nan nan nan",
        "2.5 nan 1.5 nan",
        "2.5 nan nan nan 1.5",
      ];
      assert.deepEqual(
        verdicts.map((losses) => hasDiverged(read(steps(format, losses)).nonFinite)),
        [true, true, true, false, false],
      );
    });

  it("has diverged behind the zeros and the finite mean that Hugging Face's Trainer prints", () => {
    const summary = ["{'train_runtime': 9.1, 'train_loss': 0.52, 'epoch': 3.0}", "  train_loss = 0.52"];
    for (const zero of ["0.0, 'grad_norm': nan", "'0', 'grad_norm': 'nan'"]) {
      const lines = ["{'loss': 2.1, 'grad_norm': 1.5}", `{'loss': ${zero}}`, `{'loss': ${zero}}`, ...summary];
      assert.equal(read(lines).nonFinite?.steps, 2);
    }
  });

  const healthy = {
    "gradients overflow under mixed precision": steps(
      (_, loss) => `{'loss': ${loss}, 'grad_norm': nan}`,
      "2.5 2.4 2.3",
    ),
    "only the validation loss is NaN": steps((step) => `epoch ${step} val_loss: nan | val loss nan`, "1 2 3"),
    "the best one is still infinite": steps(
      (step, loss) => `step ${step} loss ${loss} best loss inf`,
      "2.5 2.4 2.3",
    ),
    "it is mentioned only for skipped batches": [17, 530, 611, 1_980].map(
      (step) => `step ${step}: loss nan, skipping`,
    ),
    "eight ranks print one overflow": ["step 8 loss 1.5", ...Array(8).fill("step 9 loss nan")],
  };
  for (const [name, lines] of Object.entries(healthy))
    it(`has not diverged if ${name}`, () => assert.equal(hasDiverged(read(lines).nonFinite), false));

  it("without a counter counts as one step while it comes in a short burst", () => {
    const burst = (count: number) => read(["loss 1.5", ...Array(count).fill("loss nan")], 0).nonFinite?.steps;
    assert.deepEqual([burst(8), burst(40)], [1, 3]);
  });

  it("before and after a long pause does not make that pause training", () => {
    assert.equal(read(["loss 1.5", "loss 1.4"], 7_200).trainedSeconds, 300);
  });
});
