/** A light market's providers keep queues, as a lab's workstations do. The first has eight GPUs, and the second four. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { readQueue } from "../../packages/client/src/transport/read-queue.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { aGroup } from "./project.ts";

reuseCommandProcesses();

it("two groups that each need both workstations wait unbilled, hold the free one, and run in turn", async () => {
  await using network = await TestMarket.open({ mode: "light" });
  const { user, session } = network;
  const [large, small] = [{ resources: { gpu: "8x H100" } }, { resources: { gpu: "4x L40S" } }];
  const older = await aGroup(network, "older", { trainer: large, server: small });
  const younger = await aGroup(network, "younger", { trainer: small, server: large });
  const ticketsAt = async (provider: number) =>
    (await readQueue(session.links, network.provider(provider).operator.address))?.tickets ?? [];
  await user.json(
    "run",
    user.task("busy", HOLD, { gpu: "4x L40S", resources: { duration: "20m" } }),
    "--detach",
  );
  // In a CI job, a submission returns only once the run has a provider or a ticket.
  const env = { CI: "true" };
  for (const group of [older, younger])
    await group.user.with({ env }).json("run", group.path, "--wait", "--detach");
  await until(
    "both groups queue at both",
    async () => (await ticketsAt(0)).length + (await ticketsAt(1)).length === 4,
  );

  const long = user.task("long", HOLD, { gpu: "H100", resources: { duration: "2h" } });
  assert.equal((await user.with({ env }).json("run", long, "--wait", "--detach")).phase, "waiting");
  await user.json("stop", "long");
  assert.deepEqual([await older.orders(), await younger.orders()], [[], []]);
  assert.match(await older.user.run("show", "older"), /^waiting +unbilled\. Position 1/m);

  await user.json("stop", "busy", "--now");
  await older.untilSeen(/server-0, start 1/);
  assert.deepEqual(await younger.orders(), []);
  await older.user.release("older-trainer");
  await younger.untilSeen(/server-0, start 1/);
  await younger.user.json("stop", "younger");
});
