import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PROTOCOL } from "@dekuper/protocol";
import { until } from "../../../../test/kit/until.ts";
import { MarketFixture } from "../../market-fixture.ts";

const PROVIDER_MUST_UPGRADE = /The provider must upgrade: its node speaks protocol/;
const RESOURCES = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "30m" };
const oneLine = ({ stdout, stderr }: { stdout: string; stderr: string }): string =>
  `${stdout} ${stderr}`.replace(/\s+/g, " ");

describe("a provider of another protocol number", () => {
  const market = new MarketFixture();
  market.attach();

  it("says who must upgrade, lets its runs stop on the chain, and delivers after its upgrade", async () => {
    const say = async (...args: string[]) => oneLine(await market.run([...args, "--yes"]));
    for (const name of ["gentle", "abrupt"]) {
      const task = await market.task(name, `until [ -e ${market.stateDir}/end ]; do sleep 0.2; done`, {
        resources: RESOURCES,
      });
      await market.run(["run", task, "--detach", "--yes"]);
      await market.untilPhase(name, "running");
    }
    await market.node.speak(PROTOCOL - 1);
    const third = await market.task("third", "true");
    for (const command of ["plan", "run"]) assert.match(await say(command, third), PROVIDER_MUST_UPGRADE);
    assert.match(await say("logs", "gentle"), PROVIDER_MUST_UPGRADE);
    const shown = await market.run(["show", "gentle"]);
    assert.equal(shown.code, 0, shown.stderr);
    assert.match(oneLine(shown), /must upgrade.* or use the release that it runs/);

    // A replacement could be ordered here.
    await market.addNode("Upgraded", 50_000n);
    for (const args of [["gentle"], ["abrupt", "--now"]])
      assert.match(await say("stop", ...args), /is stopped/);
    await market.market.pass(60);
    await until("both have ended", async () => (await market.list()).every(({ phase }) => phase === "ended"));
    const orders = (await market.list()).filter(({ taskId }) => taskId);
    assert.deepEqual(orders.map(({ name }) => name).sort(), ["abrupt", "gentle"]);
    assert.match(await say("fetch", "gentle"), PROVIDER_MUST_UPGRADE);
    const withdrawn = await market.run(["account", "withdraw", "1", "--yes"]);
    assert.equal(withdrawn.code, 0, withdrawn.stderr);

    await market.node.speak(PROTOCOL);
    await market.write("end", "");
    await until("the result", async () => (await market.run(["fetch", "gentle"])).code === 0);
  });

  it("is marked in the list of GPUs", async () => {
    const machines = [{ count: 1, gpus: 1, gpuModel: "H100", vCpus: 8, memoryMiB: 1024, storageMiB: 1024 }];
    await (await market.addNode("Ahead", 50_000n, { machines })).speak(PROTOCOL + 1);
    const marked = /Ahead! .* ! Upgrade Dekuper here: the provider's node speaks protocol/;
    await until("its heartbeat", async () => marked.test(oneLine(await market.run(["gpus"]))));
  });
});
