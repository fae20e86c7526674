/** An account without gas loses its provider, so that its supervisor cannot end the billing. */

import assert from "node:assert/strict";
import { it } from "node:test";
import type { RunDetails } from "@dekuper/client";
import { signalProcess } from "@dekuper/protocol/host";
import { fundAccounts } from "../../devnet/market/src/funding.ts";
import { walletClientOf } from "../../packages/client/src/chain/network-client.ts";
import { startWebhook } from "../../packages/client/test/webhook-server.ts";
import { loseProvider, processOf } from "../kit/faults.ts";
import { askHere, jsonHere, outputHere, runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

it("a run whose account has no gas when its provider is lost", async (t) => {
  await using network = await TestMarket.open({ mode: "light", providers: 2 });
  const { user, session } = await network.consumer();
  const { address } = session.key.account;
  const webhook = await startWebhook(t);
  const { deployer } = network.record.accounts;
  const sendGasAway = async (): Promise<void> => {
    const { publicClient } = session.market;
    const wallet = walletClientOf(network.record.network, session.key.account);
    const [gas, gasPrice] = [21_000n, 2n * (await publicClient.getGasPrice())];
    const value = (await publicClient.getBalance({ address })) - gas * gasPrice;
    const hash = await wallet.sendTransaction({
      to: deployer.address,
      value,
      gas,
      gasPrice,
      chain: wallet.chain,
    });
    await publicClient.waitForTransactionReceipt({ hash });
  };
  const when = (what: string, holds: (run: RunDetails) => unknown) =>
    until(what, async () => holds(await jsonHere<RunDetails>(user, "show")), { intervalMs: 1_000 });
  const screenOf = async (...args: string[]): Promise<string> => {
    const { seen } = await askHere(args, user);
    return seen.replace(/\s+/g, " ");
  };
  const command = `echo 1 > $CHECKPOINT_DIR/step; dekuper-commit; ${HOLD}`;
  await user.json("run", user.task("train", command, { notify: webhook.url }), "--detach");
  const lost = network.providerOf((await session.runs.all())[0] ?? assert.fail());

  await t.test("shows the age of its copy outside the provider", async () => {
    await when("a copy", ({ outsideCopy, status }) => outsideCopy && status?.witnesses?.length);
    assert.match(await screenOf("show"), /at risk the last [\w ]+: the newest copy is on this machine/);
  });

  await t.test("names the gas and the remedy within a minute", async () => {
    await sendGasAway();
    const lostAt = Date.now();
    await loseProvider(network, lost);
    await until(
      "the gas in `status`",
      async () => /billing\s+continues/.test(await outputHere(user, "status")),
      {
        timeoutMs: lostAt + 60_000 - Date.now(),
        intervalMs: 2_000,
      },
    );
    t.diagnostic(`It took ${Math.round((Date.now() - lostAt) / 1000)} s.`);
    for (const screen of [await screenOf("status"), await screenOf("show")])
      assert.match(screen, new RegExp(`Failing for .*billing continues: .*\\bgas\\b.* Send .*${address}`));
  });

  await t.test("tells programs and the webhook", async () => {
    const condition = { type: "stop", code: "INSUFFICIENT_GAS" };
    assert.partialDeepStrictEqual(await jsonHere(user, "status"), {
      runs: [{ state: "running", conditions: [condition] }],
    });
    assert.partialDeepStrictEqual(await jsonHere(user, "show"), {
      conditions: [condition],
      warnings: [{ kind: "failing" }],
    });
    await until("the webhook", () => webhook.got.length > 0);
    assert.partialDeepStrictEqual(webhook.got, [{ event: "failing", name: "train", condition }]);
  });

  await t.test("continues at another provider once the gas has come", async () => {
    await fundAccounts(network.record.network, deployer, [{ to: address, ether: "1", dollars: 1 }]);
    await when("the replacement", ({ phase, conditions }) => phase === "running" && conditions.length === 0);
    assert.partialDeepStrictEqual(webhook.got, [{ event: "recovered", condition: { type: "stop" } }]);
  });

  await t.test("has the whole story in its supervisor's log, which needs no RPC", async () => {
    const story = /\d{4}-\d\d-\d\dT[\d:]{8}Z Decided to leave .*INSUFFICIENT_GAS.*Resolved.*Ordering from/;
    assert.match(await screenOf("logs", "--supervisor"), story);
    const { entries } = await jsonHere<{ entries: unknown[] }>(user, "logs", "--supervisor", "-n", "2");
    assert.equal(entries.length, 2);
    assert.match(
      (await runHere(["logs", "--supervisor", "-f"], user)).stderr,
      /cannot be combined with --follow/,
    );
    signalProcess(processOf(network, "chain").identity.pid, "SIGKILL");
    assert.match(await screenOf("logs", "train", "--supervisor"), story);
  });
});
