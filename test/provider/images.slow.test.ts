/** Follows deploy/README.md: a founder publishes to a real registry, and a provider's Helm and cluster pull from it. */

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { clusterLayout, startCluster, stopCluster } from "@dekuper/kubernetes";
import { type Address, bytesToHex, parseEther } from "viem";
import { mineEverySecond } from "../../devnet/market/src/chain.ts";
import { createKubernetesDriver } from "../../oracle/src/cluster/kubernetes-driver.ts";
import { anOrder, node as otherNode } from "../../oracle/test/cluster/builders.ts";
import { startTestChain } from "../../packages/client/test/chain.ts";
import { binDir, cacheDir } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { readImagesFile } from "../../scripts/images/images-file.ts";
import { until } from "../kit/until.ts";
import { root } from "../lib/run-suite.ts";
import { OWN_ARCHITECTURE } from "./node-image.ts";
import { installHelm } from "./programs.ts";
import { forwardToCluster, startRegistry } from "./registry.ts";
import { addStorage } from "./storage.ts";

const blockOf = (page: string, about: string) =>
  [...readFileSync(join(root, page), "utf8").matchAll(/^```sh\n([\s\S]*?)\n```$/gm)]
    .map(([, block = ""]) => block)
    .find((block) => block.includes(about)) ?? assert.fail(about);
const [INSTALL = "", STATUS = ""] = blockOf("docs/providers/install.md", "helm upgrade --install").split(
  "\n",
);

const home = scratchFolder();
const stateDir = join(home, "cluster");
const { kubeconfig, containerdSocket } = clusterLayout(stateDir);
const registry = await startRegistry();
after(() => registry.stop());
const { host, login } = registry;
const auth = Buffer.from(`${login.username}:${login.password}`).toString("base64");
writeFiles(home, {
  "docker/config.json": JSON.stringify({ auths: { [host]: { auth } } }),
  "nobody/config.json": "{}",
  token: login.password,
});

const REGISTRY = `${host}/north`;
const words: Record<string, string> = {
  CHART: `oci://${REGISTRY}/dekuper:1.2.3`,
  ...{ HOST: host, USER: login.username, TOKEN_FILE: "token" },
};
/** The test's machine is small, and shares its disk with others. */
const settings = { imageHosts: [host], cpuRequestShare: 0.05, diskReserve: "1Gi" };
const SETTINGS = `--set-json 'settings=${JSON.stringify(settings)}'`;
const made = () => readImagesFile(join(home, "dist/images/images.json"));

/** Runs lines in the scratch folder, without a login unless `env` has one. Returns what they printed. */
async function shell(
  lines: string,
  exitCode = 0,
  env: Readonly<Record<string, string>> = {},
): Promise<string> {
  const own = {
    PATH: [await installHelm(), binDir, process.env.PATH].join(delimiter),
    ...{ KUBECONFIG: kubeconfig, KUBECACHEDIR: join(home, "kube") },
    ...{ HELM_CONFIG_HOME: join(home, "helm"), HELM_CACHE_HOME: join(home, "helm") },
    ...{ DOCKER_CONFIG: join(home, "nobody"), INIT_CWD: home },
  };
  const filled = lines.replace(/\b[A-Z][A-Z_]+\b/g, (word) => words[word] ?? word);
  const command = registry.start("bash", ["-ec", filled], { cwd: home, env: { ...own, ...env } });
  const code = await command.ended;
  const said = command.stdout() + command.stderr();
  assert.equal(code, exitCode, `${filled}\n${said}`);
  return said;
}

const script = (name: string) => `${process.execPath} ${join(root, name)}`;
const IMAGES = script("scripts/images.ts");
/** The market exists, so this only adds the images. */
const DEPLOY = `cd ${root} && ${script("scripts/found-market.ts")} --name labs --to . --images dist/images/images.json`;
const networkFile = () => JSON.parse(readFileSync(join(home, "network.json"), "utf8"));
const namedImages = () => networkFile().images;
const byEnvironment = (password: string) => ({
  DEKUPER_REGISTRY_USER: login.username,
  DEKUPER_REGISTRY_PASSWORD: password,
});
const CTR = `ctr --address ${containerdSocket} --namespace k8s.io images`;

describe("images in a founder's registry", { timeout: 1_800_000 }, () => {
  it("are not built without a login that may push", async () => {
    for (const env of [{}, byEnvironment("a guess")]) {
      const said = await shell(`${IMAGES} ${REGISTRY}`, 1, env);
      assert.match(said, /Cannot push to .*UNAUTHORIZED.*docker login/s);
    }
    assert.match(await shell(`${IMAGES} ${host.replace(/\d+$/, "1")}/north`, 1), /refused.*registry's name/s);
    assert.ok(!existsSync(join(home, "dist")));
  });

  it("are pushed with Docker's login, and count only as private while a stranger cannot pull them", async (t) => {
    const push = `${IMAGES} ${REGISTRY} --archive --version 1.2.3 --arch ${OWN_ARCHITECTURE}`;
    const said = await shell(push, 1, { DOCKER_CONFIG: join(home, "docker") });
    t.diagnostic(said);
    assert.match(said, /a stranger cannot pull it.*npm run images -- --check/s);
    assert.match(await shell(DEPLOY, 2), /Nobody has pulled the images/);
    assert.match(await shell(`${IMAGES} --check --private`, 1), /your login cannot pull it/);
    const checked = await shell(`${IMAGES} --check --private`, 0, byEnvironment(login.password));
    assert.ok(checked.includes(`chart    ${words.CHART}\n`) && !checked.includes("Anybody"), checked);
  });
});

describe("a provider of that founder's market", { timeout: 1_800_000 }, () => {
  let chain: Awaited<ReturnType<typeof startTestChain>>;
  let consumerKey: string;
  let busybox: string;

  before(async () => {
    chain = await startTestChain();
    const cluster = await startCluster({ name: "server", stateDir, cacheDir, images: ["busybox"] });
    await Promise.all([registry.serve(stateDir), addStorage(cluster, join(home, "volume"))]);
    words.OWNER = (await chain.account()).address;
    consumerKey = bytesToHex((await chain.account({ balance: 100 })).key.reveal());
    busybox = cluster.images.find(({ name }) => name === "busybox")?.reference ?? "";
    const port = Number(new URL(chain.rpcUrl).port);
    const rpcUrls = [`http://${await forwardToCluster(stateDir, port)}:${port}`];
    writeFiles(home, { "network.json": JSON.stringify({ ...chain.network, rpcUrls, images: { busybox } }) });
    await mineEverySecond(chain.rpcUrl);
  });
  after(() => Promise.all([stopCluster(stateDir, { remove: true }), chain?.stop()]));

  function run(image: string, command: string): Promise<string> {
    const resources = { cpu: 1, memory: "512Mi", storage: "64Mi", duration: "20m" };
    writeFileSync(join(home, "task.yaml"), JSON.stringify({ name: image, image, command, resources }));
    return shell(`${script("cli/bin/dekuper.mjs")} run task.yaml --yes --wait --trust anyone`, 0, {
      ...{ DEKUPER_STATE: join(home, "consumer"), XDG_CONFIG_HOME: join(home, "config") },
      ...{ DEKUPER_NETWORK: join(home, "network.json"), DEKUPER_KEY: consumerKey },
    });
  }

  it("finds only the agent in the network file while the images are private", async () => {
    await shell(DEPLOY);
    assert.deepEqual(namedImages(), { busybox, agent: made().agent });
    assert.match(networkFile().chart, /^oci:\/\/.*\/dekuper\b/);
  });

  it("pulls the chart, the daemon and the agent with a login", async () => {
    assert.match(await shell(INSTALL, 1), /credential|unauthorized/i);
    await shell(blockOf("deploy/README.md", "helm registry login"));
    assert.ok(!(await shell(`${CTR} list`)).includes(host));
    await shell(`${INSTALL} ${SETTINGS} --set pullSecret=pull`);
    const [, amount = "", node] =
      /Send ([\d.]+) .*?to\s+(0x\w{40})/s.exec(await shell(STATUS)) ?? assert.fail();
    await chain.deployer.market.deposit(0n, { to: node as Address, coin: parseEther(amount) });
    await until("the node sells", async () => !(await shell(STATUS)).includes("no orders"));
    const pulled = await shell(`${CTR} list --quiet`);
    for (const image of [made().node, made().agent]) assert.ok(pulled.includes(image), pulled);
  });

  it("pulls the agent in the namespace of a lease, whose task does not find the login", async () => {
    await shell(`${CTR} remove --sync ${made().agent}`);
    const said = await run(
      "busybox",
      "env; cat /proc/mounts; ls /var/run/secrets || true; echo $((6 * 7)) done",
    );
    assert.match(said, /42 done/);
    assert.doesNotMatch(said, /a secret|agent-login|kubernetes\.io~secret/);
    assert.ok((await shell(`${CTR} list --quiet`)).includes(made().agent));
  });

  it("opens no image of a task with that login", async (t) => {
    const signal = t.signal;
    const missing = `@sha256:${"ab".repeat(32)}`;
    const options = { kubeconfig, node: otherNode, cpuRequestShare: 0.05 };
    const pullSecretFile = join(home, "docker/config.json");
    // The registry tells only those who have logged in that an image is missing.
    const DENIED = /no basic auth credentials|401 Unauthorized/;
    for (const [index, [agentImage, image, answer]] of (
      [
        [`${REGISTRY}/agent${missing}`, busybox, /: not found/],
        [made().agent, `${REGISTRY}/node${missing}`, DENIED],
        [made().agent, `${REGISTRY}/agent-secret${missing}`, DENIED],
        [made().agent, `${REGISTRY}/agent${missing}`, DENIED],
      ] as const
    ).entries()) {
      const driver = createKubernetesDriver({ ...options, agentImage, pullSecretFile });
      const order = anOrder({ vCpus: 1, memoryMiB: 64, storageMiB: 16, isolation: "container" });
      const lease = { ...order, index, envelope: { ...order.envelope, image } };
      await driver.prepare(lease, signal);
      const pods = `pods -A -l dekuper.io/node=${otherNode},dekuper.io/index=${index}`;
      const said = await until("the registry's answer", async () => {
        const messages = await shell(`kubectl get ${pods} -o 'jsonpath={..waiting.message}'`);
        return /failed to/.test(messages) && messages;
      });
      assert.match(String(said), answer);
      await driver.release(lease, signal);
    }
  });

  it("gives a task the command, a shell and certificate authorities once the images are public", async (t) => {
    await registry.makePublic();
    assert.match(await shell(`${IMAGES} --check --private`), /Anybody can pull .*though you gave --private/);
    t.diagnostic(await shell(`${IMAGES} --check`));
    await shell(DEPLOY);
    assert.deepEqual(namedImages(), { busybox, agent: made().agent, dekuper: made().node });
    const count = "echo $(grep -c BEGIN /etc/ssl/certs/ca-certificates.crt) authorities for $(whoami)";
    const addon = `cd /opt/dekuper && node -p '"WebRTC " + typeof require("node-datachannel").PeerConnection'`;
    const said = await run("dekuper", `dekuper run --help && ${count} && ${addon}`);
    assert.match(said, /Usage: dekuper run.*^\d{3} authorities for dekuper.*WebRTC function/ms);
  });

  it("sells with the images of the archive, without the registry", async () => {
    // With --wait, Helm takes an object that it has not seen yet for a deleted one, and stops waiting.
    await shell("helm uninstall dekuper -n dekuper-system");
    const pods = "kubectl get pods -n dekuper-system -l app.kubernetes.io/name=dekuper -o name";
    await until("the daemon is gone", async () => (await shell(pods)) === "");
    await registry.stop();
    await shell(`${CTR} remove --sync ${made().node} ${made().agent}`);
    // k3s imports in this way.
    await shell(`${CTR} import --local --all-platforms --snapshotter overlayfs dist/images/images.tar`);
    await shell(`${INSTALL.replace("CHART", "dist/images/dekuper-1.2.3.tgz")} ${SETTINGS}`);
    await until("the node sells", async () => !(await shell(STATUS)).includes("no orders"));
  });
});
