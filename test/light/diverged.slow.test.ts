/** A run that ends with a NaN loss has overwritten its save, and resumes from the one before. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";

it("a diverged run delivers its last save from before the NaN, and resumes from it", async () => {
  await using network = await TestMarket.open({ mode: "light" });
  const { user } = await network.consumer();
  const command = `save() { echo $1 >model; echo $1 >$CHECKPOINT_DIR/weights; dekuper-commit; }
if [ -f model ]; then echo "resumed from $(cat model) and $(cat $CHECKPOINT_DIR/weights)"; exit; fi
save good; sleep 2; echo step 1 model_loss 0.5; echo trained; ${HOLD}
for step in 2 3 4; do echo step $step model_loss nan; done; save broken`;
  const file = user.task("fit", command);
  const run = user.start("run", file, "--yes", "--to", "result");
  await run.until(/^trained$/m);
  await user.release("fit");
  await run.output(1);
  assert.match(
    (run.stderr() + run.stdout()).replace(/\s+/g, " "),
    /diverged.*before the NaN is kept.*--resume/,
  );
  assert.deepEqual(
    [user.read("result/output/model"), user.read("result/snapshot/model")],
    ["broken\n", "good\n"],
  );
  assert.match(await user.run("run", file, "--yes", "--resume"), /resumed from good and good/);
});
