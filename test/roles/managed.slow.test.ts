/** One controller supervises all members of a task with roles. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { managedBy } from "../managed/training.ts";
import { aGroup } from "./project.ts";

reuseCommandProcesses();

it("a managed task with roles", async (t) => {
  await using network = await TestMarket.open({
    mode: "light",
    images: ["busybox", "dekuper"],
  });
  const { user, path, orders, funds, untilSeen, untilEnded } = await aGroup(network, "away", {
    budget: 2,
    server: { replicas: "1-2" },
  });
  const managed = managedBy(network.provider(1));
  const untilControllersEnd = () =>
    until("the controller's end", async () => (await orders()).every(({ state }) => state !== "running"), {
      intervalMs: 1_000,
    });
  const before = await funds();

  await t.test("has one controller and one allowance, and each role gets its own files", async () => {
    assert.equal(
      (await user.json<{ controller: { allowance: string } }>("plan", path, ...managed)).controller.allowance,
      "2000000",
    );
    await user.json("run", path, ...managed, "--detach");
    await untilSeen(/trainer, start 1, has trainer.txt and tiger nothing/);
    await untilSeen(/server-1, start 1, has server.txt and nothing salmon/);
    assert.equal((await orders()).length, 1);
  });

  await t.test("is extended and stopped from another machine", async () => {
    const other = user.otherMachine();
    await other.json("extend", "away", "10m");
    assert.equal((await user.json("show", "away-server-1")).extendedSeconds, 600);
    await other.json("stop", "away");
    await untilControllersEnd();
    const { end, cost } = await untilEnded();
    assert.equal(end?.kind, "stopped");
    assert.ok(BigInt(cost) > 0n && BigInt(cost) < before);
  });

  await t.test("resumes all members under another controller", async () => {
    await user.json("run", path, ...managed, "--resume", "--detach");
    await untilSeen(/trainer, start 2[\s\S]*server-1, start 2/);
    await user.json("stop", "away");
    await untilControllersEnd();
    await untilEnded();
  });

  await t.test("resumes without a controller", async () => {
    const run = user.start("run", path, "--resume", "--yes", "--to", "got");
    await run.until(/trainer, start 3[\s\S]*server-1, start 3/);
    await user.release("away-trainer");
    await run.output();
    assert.equal(user.read("got/trainer/output/model"), "trained\n");
  });
});
