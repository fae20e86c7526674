/** A real daemon and the real command on a lab's chain, while that is down, and after it has returned to a backup. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { createMarket } from "@dekuper/client";
import { labFetch } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { stateFolder } from "../../../cli/src/base/folders.ts";
import { FINALITY_DEPTH_BLOCKS } from "../../../oracle/src/chain/transactions.ts";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { restartDaemon } from "../../../test/kit/faults.ts";
import { jsonHere, outputHere } from "../../../test/kit/in-process.ts";
import { TestMarket } from "../../../test/kit/market.ts";
import { GO, HOLD } from "../../../test/kit/tasks.ts";
import { until } from "../../../test/kit/until.ts";
import type { RpcReply } from "../../src/chain/ipc.ts";
import { serviceOf } from "../../src/founder/lab-service.ts";
import { serveGate } from "../chain/serve-gate.ts";
import { TestLab } from "../founder/test-lab.ts";

it("a market on a lab's chain", async (t) => {
  await using fixture = await TestLab.open();
  await using _restored = { [Symbol.asyncDispose]: () => serviceOf(fixture.lab, fixture.env).stop() };
  const { network, key, url } = fixture.lab;
  const { lab = assert.fail() } = network;
  const founder = { stateDir: stateFolder(fixture.env), env: { DEKUPER_UNIT_DIR: fixture.home } };
  // A local market cannot pin a certificate while it starts, so it gets a second gate, without TLS.
  const gate = await serveGate(t, {
    blockNumber: 0,
    call: async (call) => {
      const response = await labFetch(lab)(`${url}/rpc`, { method: "POST", body: JSON.stringify(call) });
      const { result, error } = (await response.json()) as RpcReply;
      return error ? { error } : { result };
    },
  });
  await using market = await TestMarket.open({
    mode: "light",
    providers: 1,
    rpcUrl: gate.url,
    deployerKey: bytesToHex(key.reveal()),
  });
  const { user, record } = market;
  const provider = market.provider(0);
  market.state.save({
    ...record,
    network: { ...record.network, lab: { ...lab, founder: record.accounts.consumer.address } },
  });
  await restartDaemon(market, provider);
  const readiness = async () => (await fetch(`${provider.statusUrl}/readyz`)).text();
  const launch = (name: string, script: string) =>
    user.start("run", user.task(name, script), "--to", name, "--yes");
  const states = async () => (await jsonHere<{ state: string }[]>(user, "list")).map(({ state }) => state);

  await t.test("finishes a run while the founder's machine is down, and delivers it afterwards", async () => {
    const run = launch("first", `echo begun; ${HOLD}; echo saved > "$DEKUPER_OUTPUT_DIR/work"; echo ended`);
    await run.until(/^begun$/m);
    const shell = user.startOnTerminal(
      "shell",
      "first",
      "--",
      "sh",
      "-c",
      `echo at $((6 * 7)); read line; touch ${GO}`,
    );
    await shell.until(/at 42/);
    await jsonHere(founder, "market", "backup", user.path("lab.tar"), "--no-encrypt");
    await fixture.stop();
    await until("a daemon that misses the chain", async () => /chain/.test(await readiness()));
    shell.type("\n");
    await run.until(/^ended$/m);
    await fixture.start();
    await run.output();
    assert.equal(user.read("first/output/work"), "saved\n");
  });

  await t.test(
    "settles that run again after a restore, and takes a new one, with no restart of the daemon",
    async () => {
      await until("the payment", async () => (await states()).includes("completed"));
      const issuer = createMarket({ network, wallet: walletClientOf(network, key.account) });
      const final = Number((await issuer.head()).number) + FINALITY_DEPTH_BLOCKS + 3;
      while ((await issuer.issue(1n, key.account.address)).block < final);
      await states(); // caches the ended run
      await fixture.stop();
      await jsonHere(founder, "market", "restore", user.path("lab.tar"));
      await until("the second payment", async () => (await states()).includes("completed"));
      await launch("second", "true").output();
      await until("both payments", async () => (await states()).join() === "completed,completed");
      await outputHere(user, "fetch", "first", "--to", user.path("again"));
      assert.equal(user.read("again/output/work"), "saved\n");
    },
  );

  await t.test("stays within the gate's limits", async () => {
    assert.equal((await jsonHere(user, "show", "second")).hasAllPayments, true);
    await outputHere(user, "account", "statement");
    await outputHere(user, "market", "show", "--all");
    assert.deepEqual([...gate.statuses].sort(), [200, 503]);
  });
});
