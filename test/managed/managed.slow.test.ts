/** Managed runs, through the command. `test/integration` has their moves and losses, and `test/lab` a controller on Kubernetes. */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { LOCAL_MARKET } from "@dekuper/protocol";
import type { Run } from "../../packages/client/src/model/run.ts";
import { startWebhook } from "../../packages/client/test/webhook-server.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killWorker } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { aTraining, managedBy, type Shown, UNDISTURBED } from "./training.ts";

reuseCommandProcesses();

const webhook = await startWebhook({ after });
const notify = webhook.url.replace("127.0.0.1", LOCAL_MARKET.host);
const network = await TestMarket.open({
  mode: "light",
  providers: 3,
  unendorsed: [], // a list of providers would qualify each of them for a controller
  images: ["busybox", "dekuper"],
  hosts: { privateHosts: [new URL(notify).host] },
});
after(() => network[Symbol.asyncDispose]());
const third = network.provider(2);
const MANAGED = managedBy(third);

describe("a managed run", { concurrency: 3 }, () => {
  it("is planned with its controller's price and power, and refused before any money moves", async () => {
    const { user, path, funds } = await aTraining(network, "planned");
    const before = await funds();
    const plan = user.start("plan", path, ...MANAGED);
    await plan.output();
    assert.match(
      plan.stdout().replace(/\s+/g, " "),
      /controller provider3, .* risk provider3 could take the budget, 1\.00 \w+, and read your data/,
    );
    const refusal = async (...flags: string[]) =>
      (await user.start("run", path, "--json", "--yes", ...flags).json<{ error: { message: string } }>(2))
        .error.message;
    assert.match(await refusal("--managed"), /needs a provider that you trust/);
    assert.match(await refusal(...MANAGED, "--keep", "5m"), /cannot `keep` its machine/);
    assert.equal(await funds(), before);
  });

  it("runs a sweep, which another machine follows to its results", async () => {
    const { user, path, funds, untilControllerEnds } = await aTraining(network, "sweep");
    const before = await funds();
    await user.json("run", path, ...MANAGED, "--sweep", "SEED=a,b", "--detach");
    await untilControllerEnds();
    const spent = before - (await funds());
    const other = user.otherMachine();
    const runs = await other.json<Shown[]>("list");
    assert.deepEqual(runs.map(({ name, end }) => `${name} ${end?.kind}`).sort(), [
      "sweep-1 succeeded",
      "sweep-2 succeeded",
    ]);
    const rest = spent - runs.reduce((sum, { cost }) => sum + BigInt(cost), 0n);
    assert.ok(rest >= 0n && rest < 2n, `${rest} base units are neither paid nor back`);
    const weights = new Set<string>();
    for (const { name } of runs) {
      const to = other.path(name);
      await other.json("fetch", name, "--to", to);
      weights.add(await readFile(join(to, "output", "weights"), "utf8"));
    }
    assert.equal(weights.size, 2);
  });

  it("is started from Python at two providers, and its controller calls the webhook", async () => {
    const fields = { providers: 2, workers: 2, notify };
    const { user, path, untilControllerEnds } = await aTraining(network, "pair", fields);
    const program = `import dekuper; dekuper.run("${path}", controller="${third.operator.address}", detach=True)`;
    await user.python(program).output();
    await untilControllerEnds();
    assert.partialDeepStrictEqual(webhook.got, [{ name: "pair", event: "ended" }]);
    const { end, leases } = await user.json<Shown>("show", "pair");
    assert.deepEqual([end?.kind, leases.length], ["succeeded", 2]);
    await user.json("fetch", "pair", "--to", user.path("got"));
    const files = globSync("got/**/weights", { cwd: user.project });
    assert.ok(files.length > 0);
    for (const file of files) assert.equal(await readFile(user.path(file), "utf8"), UNDISTURBED);
  });

  it("prints why it has failed, also if the user's machine slept from its launch to its end", async () => {
    const command = "echo no module named torhc; exit 3";
    const { user, path, untilControllerEnds } = await aTraining(network, "typo", { command });
    const run = user.start("run", path, ...MANAGED, "--yes", "--to", user.path("got"));
    await run.until(/waiting for the controller to start/);
    run.child.kill("SIGSTOP");
    await untilControllerEnds().finally(() => run.child.kill("SIGCONT"));
    assert.notEqual(await run.ended, 0);
    assert.match(run.stdout(), /^no module named torhc\n[\s\S]*^outcome /m, run.stderr());
  });

  // A light market's providers serve only listed accounts, so this also shows that they admit nested allowances.
  it("of a lab's member is listed, read, stopped and accounted for by the lab", async () => {
    const { user: lab, path, funds } = await aTraining(network, "train", { env: { HOLD: "1" } });
    const before = await funds();
    await lab.json("allowance", "give", "ada", "50", "--export", "ada.key");
    const workstation = lab.otherMachine();
    const ada = workstation.with({ env: { DEKUPER_KEY: lab.path("ada.key") } });
    await ada.json("run", path, ...MANAGED, "--detach");

    const listed = async () =>
      (await lab.json<[{ running: number; spent: string }]>("allowance", "list", "--all"))[0];
    await until("controller and run are billed", async () => (await listed()).running === 2, {
      intervalMs: 2_000,
    });
    const shared = await workstation.json<Shown[]>("list");
    assert.deepEqual(
      shared.map(({ phase }) => phase),
      ["running", "running"],
      "the member's stale record is ignored",
    );
    await lab.untilLogged("ada/train", /step 10/);
    await lab.json("stop", "ada/train", "--now");
    await until("the controller ends, with no replacement", async () => (await listed()).running === 0, {
      intervalMs: 2_000,
    });

    await until("the last claim", async () => (await lab.json("allowance", "close", "ada")).locked === "0", {
      intervalMs: 2_000,
    });
    const cost = `${before - (await funds())}`;
    assert.equal((await listed()).spent, cost);
    assert.partialDeepStrictEqual(await lab.json("account", "statement", "--by-run"), {
      spending: [{ allowance: "ada", cost, runs: [{ name: "train" }] }],
    });
    assert.match(await ada.start("run", path, "--yes", "--new").said(1), /an allowance that has been closed/);
  });

  it("is extended and stopped from another machine, and hires once after its controller's restart", async () => {
    const { user, consumer, path, market, when } = await aTraining(network, "wishes", {
      env: { HOLD: "1" },
      budget: 20,
    });
    await user.json("run", path, ...MANAGED, "--detach");
    const other = user.otherMachine();
    const { controller, leases } = await when("a provider", ({ phase }) => phase === "running", other);
    await other.untilLogged("wishes", /step 10/);
    const shell = other.start("shell", "wishes", "--", "cat", "data/start");
    assert.deepEqual([await shell.ended, shell.stdout()], [0, "seed"]);
    const { consumer: allowance } = await market.run(leases[0]?.taskId ?? assert.fail());
    const before = await market.funds(allowance);
    await other.json("extend", "wishes", "4d");
    assert.equal((await user.json<Shown>("show", "wishes")).extendedSeconds, 4 * 86_400);
    const paidFor = (await market.lease(controller.taskId))?.endsAt ?? 0;
    assert.ok(paidFor > Date.now() / 1000 + 4 * 86_400, "the controller outlasts the run");
    // Four days have four replacements, at ten times the fee. The extension itself has used a little of the gas.
    const added = (await market.funds(allowance)).coin - before.coin;
    assert.ok(added > 9n * (await market.coinFor(4)), `${added} wei were added`);
    const own = { taskId: controller.taskId, index: 0, node: controller.node, workers: 1 };
    await killWorker(network, { leases: [own] } as unknown as Run, 0);
    await until(
      "the controller's next pod",
      async () => (await consumer.session.links.ask(own.node, "status", own)).attempt > 1,
    );
    await user.untilLogged(controller.taskId, /running[\s\S]*wishes: running/);
    await other.json("stop", "wishes");
    const stopped = await when("its end", ({ phase }) => phase === "ended");
    assert.deepEqual(
      [stopped.end?.kind, stopped.controller.isGone, stopped.leases],
      ["stopped", false, stopped.leases.slice(0, 1)],
    );
    assert.equal(stopped.leases[0]?.taskId, leases[0]?.taskId);
  });
});
