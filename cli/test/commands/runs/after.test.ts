import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();

/** Returns the exit code and all that a command prints, on one line. */
async function said(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await market.run(args);
  return `${code} ${stderr} ${stdout}`.replace(/\s+/g, " ");
}

describe("dekuper run --after", () => {
  market.attach();

  it("does not launch without what the earlier run has saved", async (t) => {
    const wait = `until [ -e ${join(market.stateDir, "go")} ]; do sleep 0.1; done`;
    const script = `${wait}; echo trained > $CHECKPOINT_DIR/last; echo 1 > /output/part`;
    const score = await market.task("score", "cat $CHECKPOINT_DIR/last || echo random");
    await said("run", await market.task("fit", script), "--detach", "--to", join(market.stateDir, "fit"));

    await t.test("a waiting run that would load the checkpoint is never ordered", async () => {
      assert.match(await said("run", score, "--after", "fit", "--detach"), /^0 /);
      await market.write("go", "");
      await market.untilPhase("fit", "ended");
      await market.untilPhase("score", "ended");
      assert.match(await said("show", "score"), /seems to load the checkpoint of fit/);
    });

    await t.test("such a launch is refused, and its advice works", async () => {
      const refusal = await said("run", score, "--after", "fit");
      const [, flag = ""] =
        /^1 .*use `(--resume=\w+)`.*--allow checkpoint-not-inherited/.exec(refusal) ?? assert.fail(refusal);
      assert.match(
        await said("run", score, "--after", "fit", "--allow", "checkpoint-not-inherited"),
        /^0 .* random /,
      );
      assert.match(await said("run", score, flag, "--to", join(market.stateDir, "scored")), /^0 .* trained /);
    });

    await t.test("a launch is refused once a file exists only as an edited copy", async () => {
      const next = ["run", await market.task("next", "true"), "--after", "fit"];
      await market.node.forget();
      assert.match(await said(...next), /^0 /);
      await market.write("fit/output/part", "edited");
      assert.match(
        await said(...next),
        /^1 .*Not inherited from fit: \/output\/part.*--allow inherited-files-lost/,
      );
    });
  });
});
