/** A light market runs code as its user. These tests hold no secret of it, like a web page or another account. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import { get } from "node:http";
import { connect } from "node:net";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { allProcesses } from "@dekuper/kubernetes/processes";
import { readOfProcess } from "@dekuper/protocol/host";
import { privateKeyToAccount } from "viem/accounts";
import { rpc } from "../../devnet/market/src/chain.ts";
import { stopLocalCluster } from "../../devnet/market/src/clusters.ts";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import { launchDapp } from "../../devnet/market/src/dapp.ts";
import { fundAccounts } from "../../devnet/market/src/funding.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { freshAccount } from "../../devnet/market/src/state.ts";
import { loadKubeconfig } from "../../oracle/src/cluster/api/kubeconfig.ts";
import { namespaceOf } from "../../oracle/src/cluster/objects/names.ts";
import { walletClientOf } from "../../packages/client/src/chain/network-client.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { processOf } from "../kit/faults.ts";
import type { TestMarket } from "../kit/market.ts";
import { Program } from "../kit/program.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";

const statusOf = async (url: string | URL, init?: RequestInit) => (await fetch(url, init)).status;
const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), "utf8"));
const commandLines = () => allProcesses().map((pid) => readOfProcess(pid, "cmdline"));

/** Guards of the market's servers, which are the same with both kinds of pod. */
export function testMarketGuards(market: TestMarket) {
  const { network, accounts } = market.record;
  const { kubeconfig, clusterDir = "", statusUrl, operator } = market.provider(0);
  const [rpcUrl = ""] = network.rpcUrls;

  return describe("a light market", { concurrency: 3 }, () => {
    it("takes no order from another key, even with money and the network file", async () => {
      const { address, privateKey } = freshAccount();
      await fundAccounts(network, accounts.deployer, [{ to: address, ether: "1", dollars: 100 }]);
      const wallet = walletClientOf(network, privateKeyToAccount(privateKey));
      await createMarket({ network, wallet }).deposit(100_000_000n);
      const stateDir = scratchFolder({
        "network.json": JSON.stringify({ ...network, burnerKey: privateKey }),
      });
      await using stranger = new User({ stateDir });
      const said = await stranger.start("run", stranger.task("other", "true"), "--yes").said(1);
      assert.match(said, /the node serves only the accounts that its owner lists/);
      assert.deepEqual(network.providers, [operator.address], "and its user orders from no other node");
    });

    it("serves its chain only at the secret URL, and lets nobody act as another account", async () => {
      const { origin, port } = new URL(rpcUrl);
      for (const method of ["POST", "OPTIONS"]) assert.equal(await statusOf(origin, { method }), 403);
      const { address } = accounts.consumer;
      await assert.rejects(rpc(rpcUrl, "anvil_impersonateAccount", [address]), /not found/);
      const forged = {
        id: 1,
        method: "eth_sendUnsignedTransaction",
        params: [{ from: address, to: address }],
      };
      const batch = await fetch(rpcUrl, {
        method: "POST",
        body: JSON.stringify([forged, { id: 2, method: "eth_chainId" }]),
      });
      assert.match(await batch.text(), /not found.*"result":"0x7a69"/);
      const [, host] =
        /--host\0(127\.[\d.]+)/.exec(readOfProcess(processOf(market, "chain").identity.pid, "cmdline")) ?? [];
      await assert.rejects(once(connect(Number(port), host), "connect"), { code: "ENETUNREACH" });
    });

    it("answers no request to the cluster without its token, and runs no pod outside a Job", async () => {
      const pods = `${loadKubeconfig(kubeconfig).getCurrentCluster()?.server}/api/v1/namespaces/any/pods`;
      assert.equal(await statusOf(pods), 401);
      assert.equal(await statusOf(pods, { method: "POST", headers: { authorization: "Bearer wrong" } }), 401);
      const exec = get(`${pods}/any/exec`, { headers: { connection: "upgrade", upgrade: "websocket" } });
      assert.equal((await once(exec, "response"))[0].resume().statusCode, 401);
      const body = { metadata: { name: "probe" } };
      await coreOf(kubeconfig).createNamespace({ body });
      await assert.rejects(coreOf(kubeconfig).createNamespacedPod({ namespace: "probe", body }), {
        code: 403,
      });
    });

    it("serves the local key only to the app's own link", async (t) => {
      const app = await launchDapp(market.state.networkFile, join(scratchFolder(), "log"), "c0ffee");
      t.after(() => stopProcess(app.server));
      await app.isReady();
      const file = new URL("/network.json", app.url);
      for (const headers of [{}, { authorization: "Bearer " }, { authorization: "Bearer c0ffe" }])
        assert.equal(await statusOf(file, { headers }), 401);
      assert.equal(await statusOf(file, { headers: { authorization: "Bearer c0ffee" } }), 200);
    });

    it("shows its secrets in no file, command line or status page that another account can read", async () => {
      const { token, podsDir } = readJson(clusterDir, "light.json");
      for (const path of [podsDir, ...globSync(market.state.path("*"))])
        assert.equal(statSync(path).mode & 0o077, 0, path);
      const pages = ["status", "metrics"].map(async (page) => (await fetch(`${statusUrl}/${page}`)).text());
      const visible = [...commandLines(), ...(await Promise.all(pages))].join();
      for (const secret of [token, new URL(rpcUrl).pathname, accounts.consumer.privateKey])
        assert.ok(!visible.includes(secret));
    });

    it("refuses an own image in the plan, with the reason", async () => {
      const file = market.user.task("image", "true", { image: "python:3.13" });
      assert.match(
        await market.user.start("plan", file).said(1),
        /cannot run python:3\.13, because its pods are local processes/,
      );
    });
  });
}

/** Guards around a task. The last one kills the cluster. */
export function testPodGuards(market: TestMarket) {
  const { kubeconfig, clusterDir = "" } = market.provider(0);
  const isPlain = market.record.network.light === "processes";
  const { podsDir } = readJson(clusterDir, "light.json");

  /** Starts a task that leaves a process behind in a session of its own, and one like it outside. */
  async function startWithOrphan() {
    const seconds = String(900 + Math.random());
    const count = () => commandLines().filter((line) => line === `sleep\0${seconds}\0`).length;
    const run = await market.start({
      script: `(trap '' TERM; setsid sleep ${seconds} &); mkdir -p ~/a/b; chmod 0 ~/a; ${HOLD}`,
    });
    const bystander = new Program("sleep", [seconds]);
    await until("both sleep", () => count() === 2);
    return { run, bystander, count };
  }

  return it("a pod of a light market", async (t) => {
    await t.test("has its own home and temporary folder, and none of the user's variables", async () => {
      const script = `echo "$HOME"; mktemp; ls "$HOME"; env > /output/env`;
      const { log, output } = await market.result(await market.start({ script }));
      const [home = "", temporary = "", ...files] = log.trim().split("\n");
      assert.deepEqual(files, []);
      assert.equal(dirname(temporary), join(dirname(home), "tmp"));
      if (isPlain) assert.ok(home.startsWith(podsDir), home);
      assert.doesNotMatch(output.get("env") ?? assert.fail(log), /USERS_SECRET/);
    });

    await t.test("refuses callers without a secret at its agent, proxy and gateway", async () => {
      const run = await market.start({
        script: `echo waits; ${HOLD}`,
        more: { network: ["listed.invalid"] },
      });
      await market.untilLogged(run, "waits");
      const { items } = await coreOf(kubeconfig).listNamespacedPod({
        namespace: namespaceOf({ ...run, index: 0 }),
      });
      const [gateway, worker] = ["gateway", "worker"].map(
        (name) =>
          items.find(({ metadata }) => metadata?.name?.startsWith(name))?.status?.podIP ?? assert.fail(name),
      );
      for (const path of ["exec?argv=true", "start", "snapshot", "log"])
        assert.equal(await statusOf(`http://${worker}:29399/${path}`, { method: "POST" }), 403, path);
      const atProxy = once(get(`http://${worker}:29398`), "response");
      if (isPlain) assert.equal((await atProxy)[0].resume().statusCode, 407);
      else await assert.rejects(atProxy, { code: "ECONNREFUSED" });
      assert.deepEqual(await connect(29_397, gateway).end("wrong unlisted.invalid:80\n").toArray(), []);
      await market.release(run).catch(() => undefined);
    });

    await t.test("takes its orphans with it, and no other process", async () => {
      const { run, bystander, count } = await startWithOrphan();
      await using _ = bystander;
      await market.release(run).catch(() => undefined);
      await until("the orphan has ended", () => count() < 2);
      assert.deepEqual([count(), bystander.child.signalCode], [1, null]);
    });

    await t.test("ends when its cluster is killed, and leaves no file after the stop", async () => {
      const { bystander, count } = await startWithOrphan();
      await using _ = bystander;
      process.kill(readJson(clusterDir, "process.json").pid, "SIGKILL");
      await until("the pod has ended", () => count() < 2 && !commandLines().join().includes(podsDir));
      assert.deepEqual([count(), bystander.child.signalCode], [1, null]);
      await stopLocalCluster(clusterDir);
      assert.equal(existsSync(podsDir), false);
    });
  });
}
