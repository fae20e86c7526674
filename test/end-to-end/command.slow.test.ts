import assert from "node:assert/strict";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { signalProcess } from "@dekuper/protocol/host";
import { CoreV1Api, KubeConfig } from "@kubernetes/client-node";
import { isAlive } from "../../cli/src/base/processes.ts";
import { rpc } from "../../devnet/market/src/chain.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { NetworkState } from "../../devnet/market/src/state.ts";
import { loadConfig } from "../../oracle/src/config/load.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { killDaemon } from "../kit/faults.ts";
import { runHere } from "../kit/in-process.ts";
import { User } from "../kit/user.ts";
import { leftOf } from "../lib/leftovers.ts";
import { root } from "../lib/run-suite.ts";
import { checkDemo, type DemoJson } from "./demo-result.ts";
import { followGuide, quickGuides } from "./guides.ts";
import { describeLooks } from "./look.ts";

/** Tests the command for consumers and providers on a real network. */
describe("dekuper up, run, down", () => {
  const folder = scratchFolder();
  const user = new User({
    stateDir: join(folder, "state"),
    env: { XDG_CONFIG_HOME: join(folder, "config") },
  });
  const state = new NetworkState(user.stateDir);
  /** Runs a command in this process, which saves the start of one. */
  const here = (args: readonly string[]) => runHere(args, user);
  const json = async <Value = Record<string, unknown>>(args: readonly string[], exitCode = 0) => {
    const ran = await here([...args, "--json"]);
    assert.equal(ran.code, exitCode, ran.stdout + ran.stderr);
    return ran.json<Value>();
  };

  before(() => user.json("up", "--providers", "1"));
  after(() => here(["down"]));

  it("shows the network that runs instead of starting another", async () => {
    const { isRunning, providers } = await json<{ isRunning: boolean; providers: object[] }>(["up"]);
    assert.equal(isRunning, true);
    assert.equal(providers.length, 1);
  });

  it("runs a task at once, and its owner can withdraw the pay", async () => {
    const to = join(folder, "result");
    const run = await here(["run", join(root, "examples/hello/task.yaml"), "--to", to]);
    assert.equal(run.code, 0, run.stderr);
    assert.match(run.stdout, /^hello from /);
    assert.equal(await readFile(join(to, "output", "answer.txt"), "utf8"), "42\n");
    const [provider] = state.require().providers;
    const key = join(provider?.nodeDir ?? "", "owner-key");
    const { amount } = await json<{ amount: string }>(["node", "withdraw", "all", "--key", key, "--yes"]);
    assert.ok(BigInt(amount) > 0n);
  });

  describeLooks(user);

  describe("a reader of a guide", { concurrency: 3 }, () => {
    for (const guide of quickGuides)
      it(`can do what docs/${guide} says`, async () => {
        await followGuide(guide, join(folder, guide.replace(".md", "")), user.env);
      });
  });

  it("refuses a second daemon with the same key", async () => {
    const [provider] = state.require().providers;
    const config = join(provider?.nodeDir ?? "", "node.yaml");
    const sameFolder = user.start("node", "start", "--config", config);
    assert.equal(await sameFolder.ended, 1);
    assert.match(sameFolder.stderr(), /STATE_LOCKED/);
    const elsewhere = { DEKUPER_ORACLE_STATE_DIR: join(folder, "second"), DEKUPER_ORACLE_HTTP_PORT: "0" };
    const second = user.with({ env: elsewhere }).start("node", "start", "--config", config);
    assert.equal(await second.ended, 1);
    assert.match(second.stderr(), /LEADER_LOCK_HELD/);
  });

  it("sets up a provider's node, but not one that gives its GPUs away", async () => {
    const { network, providers } = state.require();
    const { kubeconfig = "", owner } = providers[0] ?? {};
    const init = [
      ...["node", "init", "--dir", join(folder, "node"), "--name", "mine", "--owner", `${owner?.address}`],
      ...["--kubeconfig", kubeconfig, "--agent-image", `${network.images.agent}`, "--address", "127.0.0.1"],
    ];
    const free = await json([...init, "--cpu-rate", "0.05", "--gpu-rate", "0"], 1);
    assert.match(JSON.stringify(free), /has GPUs, but --gpu-rate is 0/);
    const { config } = await json<{ config: string }>([...init, "--cpu-rate", "0.05", "--gpu-rate", "2"]);
    assert.equal(loadConfig(config, {}).rates.gpuHour, 2_000_000n);
  });

  it("ends a daemon at SIGTERM", async () => {
    const provider = state.require().providers[0] ?? assert.fail();
    await killDaemon({ state }, provider, "SIGTERM");
    await startDaemon(state, provider);
  });

  it("runs the demo on a chain and a cluster that exist already, and leaves both as they were", async () => {
    const { network, providers, accounts } = state.require();
    const { kubeconfig = "" } = providers[0] ?? {};
    const [rpcUrl = ""] = network.rpcUrls;
    const { busybox = "", agent = "" } = network.images;
    const own = join(folder, "existing");
    const demo = await user.json<DemoJson>(
      ...["demo", "--keep", "--sample", "hello", "--state", own],
      ...["--rpc-url", rpcUrl, "--deployer-key", accounts.deployer.privateKey],
      ...["--kubeconfig", kubeconfig, "--image", busybox, "--agent-image", agent],
    );
    try {
      await checkDemo(demo);
      assert.equal(demo.kubeconfig, kubeconfig);
    } finally {
      await json(["down", "--state", own]);
      await rm(join(demo.outputPath, "..", ".."), { recursive: true, force: true });
    }
    assert.equal(await rpc(rpcUrl, "eth_chainId", []), "0x7a69");
    const config = new KubeConfig();
    config.loadFromFile(kubeconfig);
    const { items } = await config.makeApiClient(CoreV1Api).listNamespace();
    const active = items
      .filter(({ status }) => status?.phase === "Active")
      .map(({ metadata }) => metadata?.name);
    assert.ok(!active.includes(demo.namespace), "the demo's namespace is gone");
  });

  it("takes everything down, also after kill -9 of a daemon, and a second time does no harm", async () => {
    const { dir } = state;
    for (const { identity, name } of state.load()?.processes ?? [])
      if (name.endsWith("daemon") && isAlive(identity)) signalProcess(identity.pid, "SIGKILL");
    assert.deepEqual(await user.json("down"), { stopped: true });
    assert.deepEqual(await leftOf(dir), []);
    assert.deepEqual(await json(["down"]), { stopped: false });
  });

  it("leaves nothing if it is interrupted while it starts", async () => {
    const own = join(folder, "early"); // a cluster's sockets need a short path
    const up = user.start("up", "--providers", "1", "--state", own);
    await up.until(/contracts deployed/);
    process.kill(up.child.pid ?? 0, "SIGINT");
    assert.equal(await up.ended, 130, `${up.child.signalCode}: ${up.stderr()}`);
    assert.deepEqual(await leftOf(own), []);
  });
});
