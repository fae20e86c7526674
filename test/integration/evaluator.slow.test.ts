import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { memberOf } from "../kit/members.ts";

const EXAMPLE = join(import.meta.dirname, "../../examples/evaluator/task.yaml");

it("examples/evaluator has each of its weights scored on a cheaper machine", {
  timeout: 900_000,
}, async () => {
  await using market = await TestMarket.open({ providers: 1, images: ["torch"] });
  const { user } = market;
  const log = await user.run("run", EXAMPLE);
  const scores = [...log.matchAll(/^step (\d+) accuracy ([\d.]+)$/gm)];
  assert.deepEqual(
    scores.map(([, step]) => Number(step)),
    [500, 1000, 1500, 2000],
    log,
  );
  assert.ok(Number(scores.at(-1)?.[2]) > 0.85, log);

  const trainer = await memberOf(user, "evaluator", "trainer");
  const evaluator = await memberOf(user, "evaluator", "evaluator");
  assert.ok(existsSync(join(trainer.folder, "output/model.pt")));
  assert.ok(Number(evaluator.leases[0]?.ratePerHour) < Number(trainer.leases[0]?.ratePerHour));
  assert.equal(evaluator.phase, "ended");
});
