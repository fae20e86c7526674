import { equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { type CheckpointEvidence, expectsCheckpoint } from "../../../src/run/after/missed-checkpoint.ts";

const LOAD = `checkpoint = os.path.join(os.environ.get("CHECKPOINT_DIR", "."), "last.pt")
if os.path.exists(checkpoint):
    model.load_state_dict(torch.load(checkpoint))`;
const TRAIN = `${LOAD}\nloss.backward()\ntorch.save(state, checkpoint)\ntorch.save(weights, "model.pt")`;
const files = (...paths: string[]) => ({ inherited: paths.map((path) => ({ path, size: 1 })) });

type Case = [title: string, command: string, texts: string[], more?: Partial<CheckpointEvidence>];

const check = (expected: boolean, cases: Case[]): void => {
  for (const [title, command, texts, more] of cases)
    it(title, () =>
      equal(
        expectsCheckpoint({ command, texts, sharesVolume: false, ...files("model.pt"), ...more }),
        expected,
      ),
    );
};

describe("a task expects the earlier run's checkpoint", () => {
  check(true, [
    ["if its code only loads from CHECKPOINT_DIR", "python score.py", [`${LOAD}\njson.dump(scores, file)`]],
    ["if its command passes that folder to an evaluation", "python eval.py $CHECKPOINT_DIR/model.pt", []],
    ["if it names the folder by its path", "python score.py", ['torch.load("/checkpoint/last.pt")']],
    ["if the training script only evaluates", "python train.py --eval-only", [TRAIN]],
    ["if an evaluation imports the training script", "python eval.py", ["from train import model", TRAIN]],
    ["if it trains on, and the result has no model", "python train.py", [TRAIN], files("metrics.json")],
  ]);
});

describe("a task does not expect the earlier run's checkpoint", () => {
  check(false, [
    ["if it never names the folder", "python eval.py", ['# CHECKPOINT_DIR\ntorch.load(f"{run}/checkpoint")']],
    ["if it is a second stage, whose settings may name the model", "python train.py --eval-steps 9", [TRAIN]],
    ["if a tool saves there", "swift sft --output_dir $CHECKPOINT_DIR --load base", []],
    ["if it loads the inherited model", "python eval.py", ['torch.load(out / "model.pt")', TRAIN]],
    ["if its command names the model's folder", "python eval.py --from final", [TRAIN], files("final/a.bin")],
    [
      "if it trains on prepared data",
      "python train.py",
      [TRAIN],
      { inherited: [{ path: "a", size: 2 ** 30 }] },
    ],
    [
      "if the earlier work may be in a volume",
      "python train.py",
      [TRAIN],
      { ...files(), sharesVolume: true },
    ],
  ]);
});
