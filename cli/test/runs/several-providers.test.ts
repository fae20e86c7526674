/** The command on a run whose workers are at two providers. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();
const command = 'echo "I am $NODE_RANK of $NNODES"; echo $NODE_RANK > /output/rank';

describe("a run at two providers", () => {
  market.attach();
  let file = "";
  before(async () => {
    await market.addNode("Halle 4", 60_000n);
    file = await market.task("pair", command, { workers: 4, providers: 2 });
  });

  it("is planned with one price, and with what the way between them means", async () => {
    const { code, stdout } = await market.run(["plan", file]);
    assert.equal(code, 0, stdout);
    assert.match(stdout, /^pair: 4 workers at 2 providers with no GPU, 1 vCPU, 64Mi each/m);
    assert.match(
      stdout,
      /^links +100 Mbit\/s and 50 ms between them; for example, a sync of 1 GB takes 1m 20s$/m,
    );
    const plan = (await market.run(["plan", file, "--json"])).json();
    assert.deepEqual(plan.providers, ["Test GPUs", "Halle 4"]);
    assert.equal(plan.ratePerHour, "220000");
  });

  it("has one log, one result and one bill", async () => {
    const to = join(market.stateDir, "pair");
    const { code, stdout, stderr } = await market.run(["run", file, "--to", to, "--verbose"]);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /^Launching on Test GPUs and Halle 4 with 4 workers for 0\.22 dUSD an hour/m);
    for (const rank of [0, 1, 2, 3])
      assert.match(stdout, new RegExp(`^worker-${rank} \\| I am ${rank} of 4$`, "m"));
    assert.match(stdout, /^paid +0\.\d+ dUSD to Test GPUs and Halle 4$/m);
    assert.match(
      stdout,
      /^reuse +--after pair .*\n +run:\/\/pair is an input for other runs until 20\d\d-\d\d-\d\d .*Z$/m,
    );
    assert.equal(await readFile(join(to, "output", "rank"), "utf8"), "0\n");
    assert.equal(await readFile(join(to, "output", "worker-3", "rank"), "utf8"), "3\n");

    const [run, ...others] = (await market.run(["list", "--json"])).json<{ state: string }[]>();
    assert.deepEqual([run?.state, others], ["completed", []]);
    const shown = (await market.run(["show", "pair"])).stdout;
    assert.match(shown, /^provider +Halle 4 \(0x\w+…\w+\): worker-2 to worker-3$/m);
    assert.match(shown, /Launched on 2 providers$/m);
    const statement = (await market.run(["account", "statement"])).stdout;
    for (const text of [shown, statement])
      for (const provider of ["Test GPUs", "Halle 4"])
        assert.match(
          text.replace(/\s+/g, " "),
          new RegExp(`Paid [\\d.]+ dUSD to ${provider} \\(0x\\S+\\) for `),
        );
    const logs = (await market.run(["logs", "pair", "--worker", "3"])).stdout;
    assert.match(logs, /^I am 3 of 4$/m);
  });
});
