import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MarketFixture } from "../../market-fixture.ts";

describe("a run that asks for GPUs by their number", () => {
  const market = new MarketFixture();
  market.attach();

  it("is shown with their model and its cost from the plan to the stop", async (t) => {
    const stdoutOf = async (...args: string[]) => (await market.run(args)).stdout;
    const machine = {
      gpus: 2,
      gpuModel: "A100",
      gpuMemoryMiB: 81_920,
      vCpus: 8,
      memoryMiB: 8_192,
      storageMiB: 8_192,
      count: 1,
    };
    const { address } = await market.addNode("Lab", 50_000n, { machines: [machine] });
    const file = await market.task("job", "seq 5; sleep 600");
    const flags = ["--gpu", "2", "--duration", "1h", "--name", "named"];

    await t.test(
      "in `gpus` and in the plan, whose next command has the provider's full address",
      async () => {
        assert.match(await stdoutOf("gpus"), /^A100 80GB .* Lab /m);
        for (const only of ["lab", address.slice(0, 10)])
          assert.match(
            await stdoutOf("plan", file, ...flags, "--only", only),
            new RegExp(`^named: 2x A100 80GB.*--only ${address}\n$`, "s"),
          );
      },
    );

    await t.test("in `status` and `extend`", async () => {
      await market.start(["run", file, ...flags, "--only", "Lab"]).until(/^5$/m);
      assert.match(await stdoutOf("status"), /^named .* running +2x A100 80GB/m);
      assert.match(await stdoutOf("extend", "named", "1h"), /^named \(2x A100 80GB\) has 1h more/);
      assert.equal(await stdoutOf("logs", "named", "--tail", "2"), "4\n5\n");
    });

    await t.test("in a bare `stats`, although a newer run has ended", async () => {
      await market.run(["run", await market.task("newer", "true")]);
      assert.equal((await market.run(["stats", "--json"])).json().name, "named");
      assert.doesNotMatch(await stdoutOf("show", "newer"), /^goodput/m);
    });

    await t.test("in `stop` and the statement", async () => {
      assert.match(await stdoutOf("stop", "named"), /^named is stopped\. It cost 0\.\d+ dUSD\.$/m);
      assert.match(await stdoutOf("account", "statement", "--by-run"), /^total +0\.\d+ dUSD$/m);
    });
  });
});
