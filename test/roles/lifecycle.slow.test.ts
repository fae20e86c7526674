/** A task with roles from its launch to its bill, through the command and the SDK. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { killSupervisors } from "../kit/supervisors.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { aGroup } from "./project.ts";

reuseCommandProcesses();

type Failure = { error: { message: string } };
type Plan = {
  atMost: string;
  roles: { name: string; offers: { node: string }[]; price: { atMost: string } }[];
};

const network = await TestMarket.open({ mode: "light" });
after(() => network[Symbol.asyncDispose]());
const [first, second] = [0, 1].map((at) => network.provider(at).operator.address);
const sumOf = (amounts: readonly (string | bigint)[]) =>
  amounts.reduce<bigint>((sum, amount) => sum + BigInt(amount), 0n);

describe("a task with roles", { concurrency: 3 }, () => {
  it("runs each role where it is cheapest, with only its own files and secrets, on one bill", async () => {
    const { user, path, orders, untilSeen, show } = await aGroup(network, "apart", {
      budget: 5,
      trainer: { resources: { gpu: "H100" } },
      server: { resources: { gpu: "L40S" } },
    });
    const plan = await user.json<Plan>("plan", path);
    assert.deepEqual(
      plan.roles.map(({ name, offers }) => [name, offers[0]?.node]),
      [
        ["trainer", first],
        ["server", second],
      ],
    );
    assert.equal(BigInt(plan.atMost), sumOf(plan.roles.map(({ price }) => price.atMost)));
    const run = user.start("run", path, "--yes", "--to", "got");
    await run.until(/server-0, start 1, has server.txt and nothing salmon/);
    await untilSeen(/trainer, start 1, has trainer.txt and tiger nothing/);
    await user.release("apart-trainer");
    assert.match(await run.output(), /^outcome +The command succeeded/m);
    assert.equal(user.read("got/trainer/output/model"), "trained\n");
    assert.ok(user.has("got/server-0/receipt.json"));
    await user.run("fetch", "apart"); // succeeds with the lead, although the server was stopped
    const paid = await until("the end of billing", async () => {
      const all = await orders();
      return all.every(({ state }) => state !== "running") ? all : undefined;
    });
    assert.deepEqual(paid.map(({ leases }) => leases[0]?.node).sort(), [first, second].sort());
    assert.partialDeepStrictEqual(await show(), { budget: "5000000", end: { kind: "succeeded" } });
    await until(
      "one bill",
      async () => BigInt((await show()).cost) === sumOf((await orders()).map((one) => one.paid)),
      { intervalMs: 1_000 },
    );
  });

  it("runs at one provider, whose node ends all billing with the lead although no client is left", async () => {
    const { user, path, orders, untilSeen } = await aGroup(network, "alone", { server: { replicas: 2 } });
    await user.json("run", path, "--detach");
    await untilSeen(/server-0[\s\S]*server-1|server-1[\s\S]*server-0/);
    await killSupervisors(user.stateDir, network.record.network);
    await user.release("alone-trainer");
    const ended = await until("the end of billing", async () => {
      const all = await orders();
      return all.every(({ state }) => state === "completed") ? all : undefined;
    });
    assert.deepEqual([ended.length, new Set(ended.map(({ leases }) => leases[0]?.node)).size], [3, 1]);
    const times = ended.map(({ endedAt = Infinity }) => endedAt);
    assert.ok(Math.max(...times) - Math.min(...times) <= 120);
  });

  it("fails with its lead, and stops when a role falls below its minimum", async () => {
    const failing = await aGroup(network, "failing", { trainer: { command: "exit 7" } });
    assert.equal(await failing.user.start("run", failing.path, "--yes").ended, 7);
    const short = await aGroup(network, "short", { server: { command: "echo no vllm; exit 1" } });
    const run = short.user.start("run", short.path, "--yes");
    assert.notEqual(await run.ended, 0);
    assert.match(run.stdout().replace(/\s+/g, " "), /fewer replicas left than its minimum/);
    assert.match(run.stdout(), /^server-0: .*exit code 1/m);
    assert.match(run.stderr(), /dekuper logs short-server-0/);
  });

  it("continues without a replica that the user stops", async () => {
    const { user, path, untilSeen, untilEnded } = await aGroup(network, "fewer", { server: { replicas: 2 } });
    await user.json("run", path, "--detach");
    await untilSeen(/server-0/);
    assert.match(await user.run("stop", "fewer-server-0"), /The other members continue without it/);
    await user.json("extend", "fewer", "10m");
    await user.release("fewer-trainer");
    const { members } = await untilEnded();
    assert.deepEqual(
      members.map(({ end }) => end?.kind),
      ["succeeded", "stopped", "lead-ended"],
    );
  });

  it("is extended, stopped and resumed as a whole, and is not paid for twice", async () => {
    const { user, path, orders, untilSeen, untilEnded } = await aGroup(network, "whole");
    await user.json("run", path, "--detach", "--env", "SEED=7");
    await untilSeen(/server-0, start 1/);
    await user.json("run", path, "--detach", "--env", "SEED=7");
    assert.equal((await orders()).length, 2);
    await user.json("extend", "whole", "10m");
    for (const name of ["whole-trainer", "whole-server-0"])
      assert.equal((await user.json("show", name)).extendedSeconds, 600);
    assert.match(await user.run("logs", "whole"), /trainer, start 1/);
    assert.match(await user.run("show", "whole-server-0"), /^link +to trainer: up/m);
    assert.match(await user.run("status"), /dekuper stop whole$/m);
    const role = await user.start("show", "whole-server", "--json").json<{ error: { hint: string } }>(1);
    assert.match(role.error.hint, /^Did you mean whole-server-0\?/);
    await user.json("stop", "whole");
    assert.equal((await untilEnded()).end?.kind, "stopped");
    const resumed = user.start("run", path, "--resume", "--yes");
    await resumed.until(/trainer, start 2[\s\S]*server-0, start 2/);
    assert.match(resumed.stderr(), /Keeping the resumed run's settings: --env SEED/);
    await user.release("whole-trainer");
    await resumed.output();
  });
});

// It holds all of the first provider's GPUs for a moment, so it runs alone.
it("orders nothing unless each role's minimum has room, and fits the budget", async () => {
  const { user, path, orders } = await aGroup(network, "large", {
    server: { replicas: 3, resources: { gpu: "4x H100" } },
  });
  const { error } = await user.start("run", path, "--json", "--yes").json<Failure>(1);
  assert.match(error.message, /^server/);
  const poor = await user.start("run", path, "--json", "--yes", "--budget", "1").json<Failure>(1);
  assert.match(poor.error.message, /each role's minimum may cost .* together, and the budget is 1\.00/);
  assert.deepEqual(await orders(), []);
  // The replicas that did fit hold their machines only until the node misses their client.
  await network.user.json("run", network.user.task("all", "true", { gpu: "8x H100" }), "--wait");
});

it("Python's handle acts on all members", async () => {
  const { user, path, orders, untilSeen } = await aGroup(network, "snake");
  await user.python(`import dekuper; dekuper.run("${path}", to="got")`).output();
  await untilSeen(/server-0, start 1/);
  const program = `
import dekuper, json
run = dekuper.find("snake")
run.extend("10m")
run.stop()
fetched, status = run.fetch("copy", check=False), run.show()
members = [[one["name"], one["extendedSeconds"], one["end"]["kind"]] for one in status["members"]]
is_total = int(status["cost"]) == sum(int(one["cost"]) for one in status["members"])
print(json.dumps([run.name, members, is_total, len(fetched["members"])]))`;
  assert.deepEqual(JSON.parse(await user.python(program).output()), [
    "snake",
    [
      ["snake-trainer", 600, "stopped"],
      ["snake-server-0", 600, "stopped"],
    ],
    true,
    2,
  ]);
  assert.ok(user.has("copy/trainer/receipt.json") && user.has("copy/server-0/receipt.json"));
  assert.equal((await orders()).length, 2);
});

it("the SDK's handle extends a replica once, even if that has got the lead's new deadline meanwhile, and stops all", async () => {
  const withoutSecrets = { trainer: { env: [] }, server: { env: [] } };
  const { consumer, user, path, untilSeen } = await aGroup(network, "once", withoutSecrets);
  const { dekuper } = consumer.session;
  const result = (await dekuper.run(user.path(path), { to: user.path("got") })).result();
  await untilSeen(/server-0, start 1/);
  const [group, replica] = [await dekuper.attach("once"), await dekuper.attach("once-server-0")];
  await group.extend(600, { confirm: async () => void (await replica.extend(598)) });
  assert.equal((await replica.overview()).extendedSeconds, 598);
  await group.extend(60);
  const { extendedSeconds } = await replica.overview();
  assert.ok(Math.abs(extendedSeconds - 660) <= 30, `${extendedSeconds}`);
  assert.equal((await group.overview()).extendedSeconds, 660);
  await group.stop();
  const ended = await result;
  assert.equal(ended.end.kind, "stopped");
  assert.deepEqual(
    ended.group?.members.map(({ run }) => [run.name, run.end?.kind]),
    [
      ["once-trainer", "stopped"],
      ["once-server-0", "stopped"],
    ],
  );
});

it("a further replica joins when there is room, without a restart", async () => {
  const { user, path, untilSeen, show } = await aGroup(network, "late", {
    server: { replicas: "1-2", resources: { gpu: "2x L40S" } },
  });
  const other = network.user;
  await other.json("run", other.task("other", HOLD, { gpu: "2x L40S" }), "--detach", "--wait");
  await other.untilLogged("other", /^/);
  await user.json("run", path, "--detach");
  await untilSeen(/server-0, start 1/);
  assert.deepEqual(
    (await show()).members.map(({ phase }) => phase),
    ["running", "running", "waiting"],
  );
  await other.release("other");
  await untilSeen(/server-1, start 1/);
  assert.doesNotMatch(await user.run("logs", "late-trainer"), /start 2/);
  await user.json("stop", "late");
});
