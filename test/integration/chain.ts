/** The chain falls silent, or its clock jumps. That concerns all runs of the market. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { lowestRateOf } from "@dekuper/protocol";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { locateWorker } from "../../packages/client/src/model/run.ts";
import { freeze, passTime } from "../kit/faults.ts";
import type { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";

export function testChainOutage(network: TestMarket): void {
  it("a run goes on while no RPC answers, and ends when one is back", async () => {
    const run = await network.start({
      script: "echo begun; until [ -e /tmp/.dekuper-go ]; do sleep 0.1; done; echo survived > /output/x",
    });
    await network.untilLogged(run, "begun");
    const { node, taskId, index } = locateWorker(run, 0, 1);
    {
      using _ = freeze(network, "chain");
      const readiness = async () => (await fetch(`${network.providerOf(run).statusUrl}/readyz`)).text();
      await until("a daemon that misses the chain", async () => /chain/.test(await readiness()));
      await network.exec(run, ["touch", "/tmp/.dekuper-go"]);
      await until("the end of the command", async () => {
        const { workers } = await network.session.links.ask(node, "status", { taskId, index });
        return workers[0] !== "running";
      });
    }
    const { statement, output } = await network.result(run);
    assert.deepEqual([statement.outcome, output.get("x")], ["Success", "survived\n"]);
  });
}

export function testMoneyRunningOut(network: TestMarket, provider: LocalProvider): void {
  it("a run is handed over before the consumer's money runs out", async () => {
    const { offer = assert.fail() } = await network.session.market.node(provider.operator.address);
    const small = {
      gpus: 0,
      gpuModel: "",
      vCpus: 1,
      memoryMiB: 64,
      storageMiB: 64,
      shmMiB: 0,
      isolation: "container",
    } as const;
    await using poor = await network.consumer((lowestRateOf(offer, small, 1) * 6n) / 5n); // a little more than the first hour
    const script = "echo begun > /output/x; echo begun; sleep 600";
    const run = await poor.start({ script, resources: { duration: "6h" }, at: [provider] });
    await poor.untilLogged(run, "begun");
    const { fundedUntil = 0 } = (await poor.session.market.lease(run.taskId)) ?? {};
    const { timestamp } = await poor.session.market.head();
    await passTime(network, fundedUntil - Number(timestamp) - 300);
    const { statement, output } = await poor.result(run);
    assert.equal(statement.outcome, "OutOfMoney");
    assert.equal(output.get("x"), "begun\n");
  });
}
