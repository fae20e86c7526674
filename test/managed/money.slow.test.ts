/** What a managed run costs, what its controller learns, and where its money returns. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { LOCAL_MARKET } from "@dekuper/protocol";
import type { Address } from "viem";
import { sendAllCoin } from "../../packages/client/src/account/move-balance.ts";
import { startWebhook } from "../../packages/client/test/webhook-server.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killDaemon, restartDaemon } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { aTraining, managedBy, type Shown, UNDISTURBED } from "./training.ts";

reuseCommandProcesses();

const webhook = await startWebhook({ after });
const notify = webhook.url.replace("127.0.0.1", LOCAL_MARKET.host);
const network = await TestMarket.open({
  mode: "light",
  providers: 3,
  images: ["busybox", "dekuper"],
  hosts: { privateHosts: [new URL(notify).host] },
});
after(() => network[Symbol.asyncDispose]());
const trusted = network.provider(1);
const MANAGED = managedBy(trusted);
/** A provider has four cheap controllers. If more launch there at once, the price rises after their plans. */
const ELSEWHERE = managedBy(network.provider(2));
const HOLDING = { env: { HOLD: "1" } };

describe("a managed run", { concurrency: true }, () => {
  it("on an H100 fits an allowance of 20, pays under 5 % for its controller, and returns its gas", async () => {
    const { user, market } = await aTraining(network, "unused");
    user.write({ "h100.yaml": "name: h100\ntemplate: batch\ncommand: echo done\ngpu: H100\nduration: 1h\n" });
    await user.json("allowance", "give", "ci", "20", "--export", user.path("ci.key"));
    const ci = user.otherMachine().with({ env: { DEKUPER_KEY: user.path("ci.key") } });
    const task = [user.path("h100.yaml"), ...MANAGED, "--budget", "5"];
    const plan = await ci.run("plan", ...task);
    assert.match(plan, /^gas +[\d.]+ ETH, enough for/m);
    await ci.json("run", ...task, "--detach");
    const { controller } = await ci.json<Shown>("show", "h100");
    const { offer } = await market.node(network.provider(0).operator.address);
    assert.ok(20n * (await market.run(controller.taskId)).ratePerHour < (offer?.rates.gpuHour ?? 0n));
    await until(
      "the controller's end",
      async () => (await market.run(controller.taskId)).state === "completed",
      { intervalMs: 1_000 },
    );
    const [own] = await ci.json<{ address: Address }[]>("allowance", "list", "--all");
    const { free, coin } = await market.funds(own?.address ?? assert.fail());
    assert.equal(free, 0n);
    assert.ok(10n * coin < (await market.coinFor(3)), `${coin} wei are left`);
  });

  it("moves on a budget that cannot prepay two leases, after a plan without warnings", async () => {
    const fields = { ...HOLDING, resources: { gpu: 1, duration: "30m" }, budget: 2.5 };
    const { user, path } = await aTraining(network, "tight", fields);
    const warningsWith = async (...flags: string[]): Promise<string[]> =>
      (await user.json<{ controller: { warnings: string[] } }>("plan", path, ...MANAGED, ...flags)).controller
        .warnings;
    assert.deepEqual(await warningsWith(), []);
    assert.match((await warningsWith("--budget", "1.5")).join(), /may not cover a move/);
    await user.json("run", path, ...MANAGED, "--detach");
    await user.untilLogged("tight", /step 10/);
    // The run may have begun at a dearer provider, because a search does not wait long for a busy one.
    const moved = /moved from (provider\d) to (?!\1)provider\d, with its checkpoint/;
    assert.match(await user.run("move", "tight"), moved);
    await user.untilLogged("tight", /begins at step 10/);
  });

  it("resumes with a new key each time, with or without a controller, and any machine reads the result", async () => {
    const { user, path, market, when } = await aTraining(network, "again", HOLDING);
    await user.json("run", path, ...ELSEWHERE, "--detach");
    await user.untilLogged("again", /step 10/);
    await user.json("stop", "again");
    await when("its end", ({ phase }) => phase === "ended");
    assert.match(await user.run("run", path, ...ELSEWHERE, "--resume", "--yes"), /begins at step 10/);
    // That run has succeeded, so its allowance is closed.
    assert.match(await user.run("run", path, "--resume", "--yes"), /begins at step 20/);
    const other = user.otherMachine();
    const orders = await Promise.all(
      (await other.json<Shown[]>("list")).map(({ leases }) => market.run(leases[0]?.taskId ?? assert.fail())),
    );
    assert.equal(new Set(orders.map(({ consumer }) => consumer)).size, 3);
    await other.json("fetch", orders[0]?.taskId ?? "", "--to", other.path("got"));
    assert.equal(other.read("got/output/weights"), UNDISTURBED);
    for (const { consumer } of orders) assert.equal((await market.funds(consumer)).free, 0n);
  });

  it("keeps a private RPC from its controller, and refunds the new key after a rotation", async () => {
    const { user: owner, path, market, when } = await aTraining(network, "rotated", HOLDING);
    // A local market's own key cannot be replaced, and DEKUPER_RPC_URL does not apply to its own file.
    const elsewhere = owner.otherMachine();
    owner.write({ "market/network.json": JSON.stringify(market.network) });
    await owner.json("account", "key", "--export", owner.path("key"));
    const env = {
      DEKUPER_NETWORK: owner.path("market/network.json"),
      DEKUPER_RPC_URL: `${market.network.rpcUrls[0]}#my-password`,
    };
    const user = elsewhere.with({ env });
    const { account: old } = await user.json<{ account: Address }>(
      "account",
      "key",
      "--import",
      owner.path("key"),
    );
    await user.json("run", path, ...ELSEWHERE, "--detach");
    const { controller } = await when("a provider", ({ phase }) => phase === "running", user);
    const print = 'read -r line <"$DEKUPER_INPUT_DIR/.cache/dekuper/network.json"; echo "$line"';
    const seen = await user.run("shell", controller.taskId, "--", "sh", "-c", print);
    assert.match(seen, /rpcUrls/);
    assert.doesNotMatch(seen, /my-password/);
    const { account } = await user.json<{ account: Address }>("account", "key", "--rotate");
    const { cost } = await user.json<Shown>("stop", "rotated");
    const { lines } = await market.statement(old);
    assert.equal(lines.filter(({ kind }) => kind === "deposited").length, 1);
    assert.deepEqual(
      [(await market.funds(old)).free, await market.funds(account).then(({ free }) => free + BigInt(cost))],
      [0n, 200_000_000n],
    );
  });

  it("warns and calls the webhook if its files do not fit the controller's disk, and still succeeds", async () => {
    const command = `head -c 3000000 /dev/urandom | tee $CHECKPOINT_DIR/last > $DEKUPER_OUTPUT_DIR/model; ${HOLD}`;
    const { user, path } = await aTraining(network, "large", { command, notify });
    const run = user.start("run", path, ...MANAGED, "--controller-disk", "2Mi", "--yes", "--to", "got");
    await run.until(/needs\s+2\.9\s+MiB\s+at\s+the\s+controller[\s\S]*--controller-disk/);
    await until("the webhook", () => webhook.got.length > 0);
    await user.release("large");
    await run.output();
    assert.ok(user.has("got/output/model"));
    assert.partialDeepStrictEqual(webhook.got, [{ event: "disk-full" }, { event: "ended" }]);
  });
});

it("another machine ends all billing when the controller's provider is gone and the allowance has no gas", async (t) => {
  const {
    user,
    path,
    market,
    when,
    consumer: { session },
  } = await aTraining(network, "orphan", HOLDING);
  await user.json("run", path, ...MANAGED, "--detach");
  const other = user.otherMachine();
  const { controller, leases } = await when("a provider", ({ phase }) => phase === "running", other);
  const { taskId, consumer } = await market.run(leases[0]?.taskId ?? assert.fail());
  await session.dekuper.allowances.list();
  await sendAllCoin(session.dekuper.account.access(consumer).market, session.key.account.address);
  t.after(() => restartDaemon(network, trusted));
  await killDaemon(network, trusted);
  await using stop = other.start("stop", "orphan", "--now");
  await stop.until(/billing has ended; making sure/);
  const { timestamp } = await market.head();
  for (const id of [taskId, controller.taskId])
    assert.ok(((await market.lease(id))?.endsAt ?? 0) <= timestamp + 60n);
});
