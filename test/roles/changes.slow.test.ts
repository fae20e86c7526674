/** Members of a task with roles move and lose their providers. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { loseProvider } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import type { Shown } from "../managed/training.ts";
import { aGroup } from "./project.ts";

reuseCommandProcesses();

it("members keep their names when they change providers", async (t) => {
  await using network = await TestMarket.open({ mode: "light", providers: 3 });
  const { user, path, untilSeen, untilEnded, orders } = await aGroup(network, "moving", { budget: 5 });
  const leaseOf = async (name: string) =>
    (await user.json<Shown>("show", `moving-${name}`)).leases.at(-1) ?? assert.fail();
  await user.json("run", path, "--detach");
  await untilSeen(/server-0, start 1/);
  const { node: cheapest } = await leaseOf("trainer");
  const [ofServer = assert.fail(), ofLead = assert.fail()] = [0, 1, 2]
    .map((at) => network.provider(at))
    .filter(({ operator }) => operator.address !== cheapest);

  await t.test("a moved replica restarts alone", async () => {
    await user.json("move", "moving-server-0", "--to", ofServer.operator.address);
    await untilSeen(/server-0, start 2/);
    assert.doesNotMatch(await user.run("logs", "moving-trainer"), /trainer, start 2/);
  });

  await t.test("a replica outlasts the move of its lead", async () => {
    const { taskId } = await leaseOf("server-0");
    await user.json("move", "moving-trainer", "--to", ofLead.operator.address);
    await untilSeen(new RegExp(`trainer, start 2[\\s\\S]*server-0, start 2, .* in ${taskId}`));
  });

  await t.test("a lost lead is replaced, and finds its replica", async () => {
    const { taskId } = await leaseOf("server-0");
    const run = user.start("attach", "moving");
    await run.until(/trainer, start 2/);
    await loseProvider(network, ofLead);
    await run.until(
      new RegExp(`trainer, start 2[\\s\\S]*trainer, start [\\s\\S]*server-0, start 2, .* in ${taskId}`),
    );
    assert.equal((await leaseOf("trainer")).node, cheapest);
  });

  await t.test("a lost replica is replaced, and its lead continues", async () => {
    const [lead, { taskId }] = [await leaseOf("trainer"), await leaseOf("server-0")];
    await loseProvider(network, ofServer);
    await untilSeen(new RegExp(`server-0, start \\d, .* in ${taskId}[\\s\\S]*server-0, .* in (?!${taskId})`));
    assert.equal((await leaseOf("trainer")).taskId, lead.taskId);
    await user.release("moving-trainer");
    assert.equal((await untilEnded()).end?.kind, "succeeded");
    assert.ok((await orders()).reduce((sum, { paid }) => sum + paid, 0n) <= 5_000_000n);
  });
});
