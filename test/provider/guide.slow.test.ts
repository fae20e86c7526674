/** Follows install.md and operate.md of docs/providers with real Helm, on a cluster of two machines that is set up like k3s. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { after, describe, it } from "node:test";
import { clusterLayout, startCluster, stopCluster } from "@dekuper/kubernetes";
import { type Address, bytesToHex, parseEther, zeroAddress } from "viem";
import { mineEverySecond } from "../../devnet/market/src/chain.ts";
import { launchBrowser, newProfile } from "../../frontend/test/browser.ts";
import { serveOverHttps } from "../../frontend/test/https-site.ts";
import { endOfRun, runDraft } from "../../frontend/test/task-path.ts";
import { injectWallet } from "../../frontend/test/test-wallet.ts";
import { startTestChain } from "../../packages/client/test/chain.ts";
import { importImage } from "../../packages/kubernetes/src/images/image-store.ts";
import { binDir, cacheDir } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { BLOCKS, startStrictRpc } from "../chain/public-chain.ts";
import { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";
import { root } from "../lib/run-suite.ts";
import { CAMPUS_RPC, startCampusProxy } from "./campus-proxy.ts";
import { buildNodeImages } from "./node-image.ts";
import { installHelm } from "./programs.ts";
import { forwardToCluster } from "./registry.ts";
import { addStorage } from "./storage.ts";

const guide = ["install.md", "operate.md"]
  .map((page) => readFileSync(join(root, "docs", "providers", page), "utf8"))
  .join("\n");
const unread = [...guide.matchAll(/^```sh\n([\s\S]*?)\n```$/gm)].flatMap(([, block = ""]) =>
  block.split("\n"),
);
const [INSTALL = "", STATUS = ""] = unread;
const UPGRADE = "helm upgrade dekuper CHART -n dekuper-system --reset-then-reuse-values --wait";

const home = scratchFolder();
const stateDir = join(home, "cluster");
const runs: Program[] = [];
after(async () => {
  for (const { child } of runs) child.kill("SIGKILL");
  await stopCluster(stateDir, { remove: true });
});
const gpus = { count: 2, product: "NVIDIA-H100-80GB-HBM3", memoryMiB: 81_559 };
const [helmDir, images] = await Promise.all([
  installHelm(),
  buildNodeImages(join(home, "stage"), ["1", "2"]),
]);
const chain = await startTestChain();
const cluster = await startCluster({
  name: "server",
  moreMachines: [{ name: "gpus", gpus }],
  stateDir,
  cacheDir,
  images: ["busybox"],
});
after(() => chain.stop());
const [owner, consumer] = [await chain.account(), await chain.account({ balance: 100 })];
await mineEverySecond(chain.rpcUrl);
const named = Object.fromEntries(cluster.images.map(({ name, reference }) => [name, reference]));
const words: Record<string, string> = {
  OWNER: owner.address,
  // This machine may have less than a fifth of its disk free, and its kubelet evicts only at 1 %. Only the server has the images.
  CHART: "./chart-1 --set 'settings.diskReserve=1Gi,daemon.nodeSelector.kubernetes\\.io/hostname=server'",
  NEW_CHART: "./chart-2",
};
const MISTYPED = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92267";

// The cluster has no way out, but reaches this machine's end of its link.
const { port } = new URL(chain.rpcUrl);
const host = await forwardToCluster(stateDir, Number(port));
const network = {
  ...chain.network,
  rpcUrls: [`http://${host}:${port}`],
  images: { busybox: named.busybox ?? "" },
};
writeFileSync(join(home, "network.json"), JSON.stringify(network));

/** Runs a line as the provider. Returns what it printed. */
async function shell(line: string, exitCode = 0): Promise<string> {
  const PATH = [helmDir, binDir, process.env.PATH].join(delimiter);
  const env = { PATH, KUBECONFIG: cluster.kubeconfigPath, HOME: home };
  const filled = line.replace(/\b[A-Z][A-Z_]+\b/g, (word) => words[word] ?? word);
  const command = new Program("bash", ["-c", filled], { cwd: home, env });
  const code = await command.ended;
  const said = command.stdout() + command.stderr();
  if (code !== exitCode) {
    const log = new Program(
      "bash",
      ["-c", "kubectl describe pods -n dekuper-system; kubectl logs -n dekuper-system deploy/dekuper"],
      { env },
    );
    await log.ended;
    assert.fail(`${filled}\n${said}\n${log.stdout().slice(-6_000)}`);
  }
  return said;
}

/** Runs the guide's next line, which must be about this. */
function follow(about: RegExp): Promise<string> {
  const line = unread.shift() ?? "";
  assert.match(line, about);
  return shell(line);
}

const inPod = (words: string, exitCode = 0) =>
  shell(STATUS.replace("node status", `node ${words}`), exitCode);
const podsOf = (selector: string) =>
  shell(`kubectl get pods -A -l ${selector} -o 'jsonpath={.items[*].metadata.uid}'`);
const daemonPod = () => podsOf("app.kubernetes.io/name=dekuper");
const isSelling = async () => !(await inPod("status")).includes("no orders");

function dekuper(...args: string[]): Program {
  const env = {
    DEKUPER_NETWORK: join(home, "network.json"),
    DEKUPER_KEY: bytesToHex(consumer.key.reveal()),
  };
  const command = new User({ stateDir: join(home, "consumer"), project: root, env }).start(...args);
  runs.push(command);
  return command;
}

function run(name: string, command: string, gpu: string, more: object = {}): Program {
  const file = join(home, `${name}.yaml`);
  const resources = { gpu, cuda: "12.4", memory: "64Mi", storage: "64Mi", duration: "1h" };
  writeFileSync(file, JSON.stringify({ name, image: "busybox", command, resources, ...more }));
  return dekuper("run", file, "--yes", "--wait", "--trust", "anyone", "--to", join(home, name));
}

describe("a provider who installs and operates a node by the manual", { timeout: 3_600_000 }, () => {
  let node: Address;
  let long: Program;

  it("gets a chart that refuses wrong values", async () => {
    for (const [at, image] of images.entries()) {
      await importImage(binDir, clusterLayout(stateDir).containerdSocket, image);
      await shell(
        `${process.execPath} ${root}/scripts/chart.ts chart-${at + 1} ${image.reference} ${named.agent}`,
      );
    }
    await addStorage(cluster, join(home, "volume"));
    assert.match(await shell(INSTALL.replace("OWNER", "0x12"), 1), /owner.*does not match/);
    assert.match(await shell(INSTALL.replace("--set-file", "--set"), 1), /--set-file network=network\.json/);
    assert.match(await shell(INSTALL.replace("gpuHour", "gpuhour"), 1), /gpuhour/);
    assert.match(await shell(`${INSTALL} --set settings.maxDuraton=1h,settings.owner=0x1`, 1), /maxDuraton/);
    assert.match(await shell(INSTALL.replace("OWNER", MISTYPED), 1), /owner: got .* right checksum/);
    const monitored = `${INSTALL.replace(/upgrade --install(.*) --wait/, "template$1")} --api-versions monitoring.coreos.com/v1`;
    const all = await shell(
      `${monitored} --set monitoring.enabled=true,monitoring.dcgmNamespace=gpu,address=gpus.example,tlsSecret=gpus`,
    );
    for (const part of [
      "kind: PodMonitor",
      "DekuperGpuFault",
      "dekuper.json",
      "pods/proxy",
      'secretName: "gpus"',
    ])
      assert.ok(all.includes(part), part);
  });

  it("earns with two commands and one transfer, from a task that sees exactly its GPU", async (t) => {
    assert.ok((await follow(/^helm upgrade --install/)).includes(STATUS), "the notes name the next command");
    const fresh = await follow(/node status$/);
    t.diagnostic(fresh);
    const [, amount = "", address] = /Send ([\d.]+) ETH to (0x\w{40})/.exec(fresh) ?? assert.fail();
    node = address as Address;
    await chain.deployer.market.deposit(0n, { to: node, coin: parseEther(amount) });
    await until("the node sells", isSelling);
    assert.match(
      (await owner.market.node(node)).offer?.addresses.at(-1) ?? "",
      /\/udp\/4001\/webrtc-direct\/certhash\//,
    );
    const first = run("first", "ls /dev/nvidia*; nvidia-smi -L", "H100");
    await first.output();
    assert.equal(first.stdout().match(/^\/dev\/nvidia\d$/gm)?.length, 1, first.stdout());
    assert.equal(first.stdout().match(/^GPU \d: NVIDIA H100/gm)?.length, 1);
    assert.ok((await owner.market.funds(owner.address)).free >= 10_000n, "a cent");
  });

  it("sees runs, earnings and requests, and the doctor finds nothing", async (t) => {
    const script =
      "trap 'echo saved > /output/state; exit 0' TERM; echo $((6 * 7)) begun; while :; do sleep 1; done";
    long = run("long", script, "H100");
    await long.until(/42 begun/);
    const said = [
      await follow(/node status$/),
      await follow(/node earnings/),
      await follow(/node why$/),
      await follow(/node doctor$/),
    ];
    for (const text of said) t.diagnostic(text);
    const [status = "", earnings = "", why = "", doctor = ""] = said;
    assert.match(status, /running +1x H100 +2\.05 dUSD/);
    assert.match(status, /^isolation +user-namespace$/m);
    assert.match(earnings, /^H100 +0\.02 +0\.03\d* dUSD/m);
    assert.match(why, /Took 2 of 2 requests\./);
    for (const check of ["limits", "GPU pod", "gateway", "ports", "disk", "former keys", "RPC", "gas"])
      assert.match(doctor, new RegExp(`^✓ +${check} `, "m"));
    assert.match(doctor, /free on the kubelet's disk/);
    assert.ok(doctor.includes(`next: ${STATUS}`));
    assert.doesNotMatch(status, /OWNER_KEY_FILE/);
  });

  it("is told by Helm why the daemon would refuse a value, and the daemon runs on", async (t) => {
    const before = await daemonPod();
    for (const [value, why] of [
      ["settings.volumes.maxBytes=100Gig", /volumes\.maxBytes: got \\?"100Gig\\?", expected a size/],
      [`owner=${consumer.address}`, /but the node was registered for/],
      ["rates.gpuHour=0", /the cluster has machines with 2 GPUs/],
    ] as const) {
      const said = await shell(`${UPGRADE} --set ${value}`, 1);
      t.diagnostic(said);
      assert.match(said, why);
    }
    assert.equal(await daemonPod(), before);
  });

  it("changes a price without a restart", async () => {
    const before = await daemonPod();
    await follow(/^helm upgrade .*H100=2\.50/);
    await until(
      "the new price",
      async () => (await owner.market.node(node)).offer?.rates.gpuHour === 2_500_000n,
    );
    assert.equal(await daemonPod(), before);
    assert.match(await inPod("price --gpu-rate 3 --yes", 1), /helm upgrade/);
  });

  it("upgrades during a run, whose pod stays", async () => {
    const ofRun = `dekuper.io/node=${node.toLowerCase()}`;
    const [daemon, worker] = [await daemonPod(), await podsOf(ofRun)];
    await follow(/^helm upgrade dekuper NEW_CHART/);
    await until("the node sells", isSelling);
    assert.notEqual(await daemonPod(), daemon);
    assert.equal(await podsOf(ofRun), worker);
    assert.match(await inPod("status"), /running +1x H100 +2\.05 dUSD/);
  });

  it("reads the daemon's log, and goes back to the release before", async () => {
    assert.match(await follow(/^kubectl logs/), /peer-started/);
    const deployed = /^(\d+)\s.*superseded/gm;
    words.REVISION = [...(await follow(/^helm history/)).matchAll(deployed)].at(-1)?.[1] ?? "";
    await follow(/^helm rollback/);
    assert.match(
      await shell("kubectl get deploy -n dekuper-system -o yaml"),
      new RegExp(images[0]?.reference ?? "none"),
    );
    await until("the node sells", isSelling);
  });

  it("backs up during a run, is told of a lost volume, and restores the node with that run", async (t) => {
    const ofRun = `dekuper.io/node=${node.toLowerCase()}`;
    const worker = await podsOf(ofRun);
    await follow(/node backup/);
    assert.equal(statSync(join(home, "node.tar")).mode & 0o077, 0);
    assert.match(await shell(unread[0] ?? "", 1), /would end 1 run/);
    // A client that follows the run would give up its provider after two minutes.
    long.child.kill("SIGSTOP");
    t.after(() => long.child.kill("SIGCONT"));
    await shell("helm uninstall dekuper -n dekuper-system");
    await until("the daemon is gone", async () => (await daemonPod()) === "");
    for (const name of readdirSync(join(home, "volume")))
      rmSync(join(home, "volume", name), { recursive: true });
    await shell(INSTALL);
    const told = new RegExp(
      `${node} ran in this cluster.* lost its volume.* run 0x\\w+ \\(dkp-\\w+-0/worker-0-\\w+\\)`,
    );
    await until("the former key in the status", async () => told.test(await inPod("status")));
    t.diagnostic(await inPod("status"));
    assert.match(await shell("kubectl logs -n dekuper-system deploy/dekuper"), told);
    assert.match(await inPod("doctor", 1), told);
    assert.match(await follow(/node restore/), new RegExp(`the daemon is ${node}[^]*${unread[0]}`));
    await follow(/rollout restart/);
    await follow(/rollout status/);
    await until("the node sells", isSelling);
    const status = await inPod("status");
    assert.match(status, new RegExp(`^node +${node}[^]*running +1x H100`, "m"));
    assert.doesNotMatch(status, /former key/);
    assert.equal(await podsOf(ofRun), worker);
  });

  it("drains: the consumer gets notice, and at the deadline the run saves and ends", async (t) => {
    const drained = await follow(/node drain --by 2h$/);
    t.diagnostic(drained);
    assert.match(drained, /1 run will save and end/);
    await long.until(/The provider drains its machines at/);
    const plan = dekuper("plan", join(home, "first.yaml"));
    await plan.ended;
    assert.match(plan.stdout() + plan.stderr(), /drained for maintenance/);
    await inPod("drain --by now");
    // The only provider is drained, so the search for another would last for days.
    await long.until(/looking for another provider/);
    const { leases } = await until("the lease's end", async () => {
      const shown = dekuper("show", "long", "--json");
      await shown.ended;
      const run = JSON.parse(shown.stdout());
      return run.leases[0].state === "running" ? undefined : run;
    });
    assert.equal(leases[0].state, "completed");
    assert.equal(await dekuper("stop", "long", "--yes").ended, 0);
    await long.ended;
    assert.equal(readFileSync(join(home, "long", "output", "state"), "utf8"), "saved\n");
    await follow(/node resume$/);
    await until("the node sells", isSelling);
  });

  it("serves a page from a plain https host, which has the strictest RPC and survives a reload", async (t) => {
    const strict = await startStrictRpc(t, chain.rpcUrl, BLOCKS.year, {
      isLimited: (_, count) => count % 25 === 0,
    });
    using site = await serveOverHttps({ ...network, rpcUrls: [strict.url] });
    await using browser = await launchBrowser(undefined, ["--ignore-certificate-errors"]);
    const context = await newProfile(browser);
    const key = bytesToHex((await chain.account({ wallet: 100 })).key.reveal());
    await injectWallet(context, { network: chain.network, key, batches: true });
    const page = await context.newPage();
    const task = {
      template: "batch",
      command: "nvidia-smi -L",
      gpu: "H100",
      memory: "64Mi",
      duration: "20m",
    };
    await page.goto(`${site.url}/submit#${new URLSearchParams({ "task.yaml": JSON.stringify(task) })}`);
    await runDraft(page, "Browser wallet");
    assert.equal((await page.reload())?.status(), 404);
    assert.equal(await endOfRun(page), "Succeeded");
    await page.getByRole("log").getByText("GPU 0: NVIDIA H100").waitFor();
  });

  it("works through a proxy with its own authority, and gives that proxy to gateways", async () => {
    const proxy = await startCampusProxy(host, Number(port));
    const behind = `${UPGRADE} --set 'proxy=${proxy.url},settings.rpcUrls={https://${CAMPUS_RPC}}'`;
    assert.match(await shell(behind, 1), /RPC/);
    await shell(`${behind} --set-file privateCa=${proxy.caFile}`);
    await until("the node sells", isSelling);
    const online = run("online", 'grep -c BEGIN "$SSL_CERT_FILE"; sleep 1000', "H100", {
      network: ["example.invalid"],
    });
    await online.until(/^1$/m);
    const objects = await shell("kubectl get pods,networkpolicies -A -l dekuper.io/task -o yaml");
    for (const part of [`value: ${proxy.address}`, `cidr: ${host}/32`])
      assert.ok(objects.includes(part), part);
    assert.equal(await dekuper("stop", "online", "--yes").ended, 0);
    await online.ended;
    assert.deepEqual(proxy.refused, []);
  });

  it("keeps the node's key over an uninstall, and no test pod", async () => {
    const testPods = () =>
      shell(
        `kubectl get namespaces -l dekuper.io/node=${zeroAddress} -o 'jsonpath={.items[*].metadata.name}'`,
      );
    await shell("kubectl rollout restart -n dekuper-system deploy/dekuper");
    await until("the node tests its cluster", async () => (await testPods()).includes("dkp-probe-"));
    await follow(/^helm uninstall/);
    await until("the test pods are gone", async () => (await testPods()) === "");
    await until("the daemon is gone", async () => (await daemonPod()) === "");
    await shell(INSTALL);
    assert.match(await inPod("status"), new RegExp(`^node +${node}`, "m"));
    assert.deepEqual(unread, []);
  });
});
