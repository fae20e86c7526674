/**
 * Types the lines of docs/providers/found-a-market.md, with real Helm, registry and geth, and a cluster for each group. As
 * deploy/README.md allows, North installs from the archive, and South with a login. North then operates its node by the manual.
 */

import assert from "node:assert/strict";
import { copyFileSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { clusterLayout, stopCluster } from "@dekuper/kubernetes";
import { type Address, parseEther } from "viem";
import manifest from "../../package.json" with { type: "json" };
import { startPublicRpc } from "../../packages/client/test/public-rpc.ts";
import { prepareCluster } from "../../packages/kubernetes/src/prepare.ts";
import { binDir, cacheDir } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { LOGIN } from "../../packages/kubernetes/test/internet/docker-registry.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { readImagesFile } from "../../scripts/images/images-file.ts";
import { startChain } from "../chain/public-chain.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { until } from "../kit/until.ts";
import { stepsOf } from "../lab/steps.ts";
import { root } from "../lib/run-suite.ts";
import { type Campus, Internet, NORTH } from "./campuses.ts";
import { operateNode } from "./operating.ts";
import { blocksOf, found, Party } from "./party.ts";
import { installHelm, installRegistry } from "./programs.ts";
import { assertLoginOpensOnlyAgent } from "./pull-secret.ts";

await enterNewNetwork(() =>
  Promise.all([prepareCluster({ cacheDir, images: [] }), ensureGeth(), installHelm(), installRegistry()]),
);

const PAGE = "docs/providers/found-a-market.md";
const guide = readFileSync(join(root, PAGE), "utf8");
const unread = blocksOf(PAGE);
const TASK = found(/^```yaml first\.yaml\n(.*?)^```$/ms, guide);
const LOG_IN = blocksOf("deploy/README.md").find(([line]) => line?.startsWith("helm registry login")) ?? [];
/** What the first task prints beside its GPUs. */
const LOOK_AROUND = [
  "ls /dev/nvidia*",
  "echo $(grep -c BEGIN /etc/ssl/certs/ca-certificates.crt) authorities for $(whoami)",
  "dekuper run --help",
  `(cd /opt/dekuper && node -p '"WebRTC " + typeof require("node-datachannel").PeerConnection')`,
  "env; cat /proc/mounts; ls /var/run/secrets || true",
].join("; ");

/** Returns the lines of the guide's next block, which must be for this reader. */
function next(who: string): string[] {
  const [heading, ...lines] = unread.shift() ?? [];
  assert.equal(heading, `# ${who}`);
  return lines;
}

it("two groups found a market", { timeout: 3_600_000 }, async (t) => {
  const internet = new Internet(t);
  // Base Sepolia's id, its usual price of gas, and the limits of its public RPC.
  const geth = await startChain(t, { rules: "osaka", chainId: 84_532, gasPrice: 6_000_000n });
  const publicRpc = await startPublicRpc(t, geth.rpcUrl, { logBlocks: 500 });
  await internet.serveRpc(publicRpc.url);
  await internet.serveRegistry({ isPublic: false });
  const programs = [await installHelm(), binDir];
  const founder = new Party(internet.on(await internet.openFounder()), programs, {
    HARDHAT_CONFIG: join(root, "hardhat.config.ts"),
  });
  // The scripts of this clone, which write into the founder's folder.
  for (const name of ["package.json", "scripts"]) symlinkSync(join(root, name), join(founder.folder, name));
  founder.words.REGISTRY = "ghcr.io/north/dekuper";
  const made = join(founder.folder, "dist/images");
  const images = () => readImagesFile(join(made, "images.json"));
  const step = stepsOf(t);
  // test/packages/git-url.slow.test.ts installs the command in this way.
  assert.deepEqual(next("Everybody"), ["npm install --global git+URL"]);

  const [push = "", check = ""] = next("The founder, in the clone");
  await t.test("the founder builds no images without a login that may push", async () => {
    for (const line of ["npm run images -- REGISTRY", push.replace("$(cat TOKEN_FILE)", "a guess")])
      assert.match(await founder.run(line, { fails: true }), /Cannot push to .*UNAUTHORIZED.*docker login/s);
    const elsewhere = await founder.run("npm run images -- ghcr.io:1/north", { fails: true });
    assert.match(elsewhere, /refused.*registry's name/s);
    assert.ok(!existsSync(made));
  });

  await step("the founder's images count only as private while a stranger cannot pull them", async () => {
    assert.match(
      await founder.run(`${push} --archive`, { fails: true }),
      /a stranger cannot pull it.*public/s,
    );
    assert.match(await founder.run(`${check} --private`, { fails: true }), /your login cannot pull it/);
    const docker = join(founder.folder, "docker");
    mkdirSync(docker);
    const auths = { "ghcr.io": { auth: btoa(`${LOGIN.username}:${LOGIN.password}`) } };
    writeFileSync(join(docker, "config.json"), JSON.stringify({ auths }));
    const checkPrivate = `DOCKER_CONFIG=${docker} ${check} --private`;
    assert.doesNotMatch(await founder.run(checkPrivate), /Anybody/);
    await internet.serveRegistry({ isPublic: true });
    assert.match(await founder.run(checkPrivate), /Anybody can pull .*though\s+you\s+gave\s+--private/s);
    assert.equal(found(/^chart +(oci:\S+)$/m, await founder.run(check)), images().chart);
  });

  const networkFile = join(founder.folder, "markets/labs/network.json");
  await step("the founder deploys once the key has gas, and names the images", async () => {
    const [makeKey = "", deploy = "", joinOwn = ""] = next("The founder, in the clone");
    await founder.run(makeKey);
    const address = found(/Send [\d.]+ ETH to\s+(0x\w{40})/, await founder.run(deploy, { fails: true }));
    await geth.fund(address as Address, parseEther(found(/Get ([\d.]+) ETH/, guide)));
    assert.match(await founder.runAll([deploy, joinOwn]), /labs on Base Sepolia/);
    const { node, agent, chart } = images();
    assert.partialDeepStrictEqual(JSON.parse(readFileSync(networkFile, "utf8")), {
      chart,
      images: { agent, dekuper: node },
    });
  });

  const campuses = await Promise.all([internet.openCampus("north"), internet.openCampus("south")]);
  const [northCampus, southCampus] = campuses;
  const groupAt = ({ netns, cluster }: Campus, chart: string, host: string): Party => {
    const group = new Party(internet.on(netns), programs, { KUBECONFIG: cluster.kubeconfigPath });
    // No public authority signs the servers here, and this machine may have less than a fifth of its disk free.
    group.words.CHART = `${chart} --set-file privateCa=${internet.certificate} --set settings.diskReserve=1Gi`;
    group.words.HOST = host;
    return group;
  };
  const north = groupAt(northCampus, join(made, `dekuper-${manifest.version}.tgz`), NORTH);
  const south = groupAt(southCampus, `${images().chart} --set pullSecret=pull`, "ghcr.io");
  const groups = [north, south];
  const each = <Value>(work: (group: Party) => Promise<Value>) => Promise.all(groups.map(work));
  const handOut = (): void => {
    for (const { folder } of groups) copyFileSync(networkFile, join(folder, "network.json"));
  };
  const ctrOf = ({ stateDir }: Campus): string =>
    `ctr --address ${clusterLayout(stateDir).containerdSocket} --namespace k8s.io images`;

  let status = "";
  await step(
    "while the registry is private, North installs from the archive, and South with a login",
    async () => {
      await internet.serveRegistry({ isPublic: false });
      handOut();
      const keys = next("Each group");
      await each(async (group) => {
        const [account, owner] = (await group.runAll(keys)).match(/(?<=^account +)0x\w{40}$/gm) ?? [];
        assert.notEqual(account, owner);
        Object.assign(group.words, { ACCOUNT: account, OWNER: owner });
      });
      // k3s imports in this way.
      await north.run(
        `${ctrOf(northCampus)} import --local --all-platforms --snapshotter overlayfs ${made}/images.tar`,
      );
      const [[atNorth = ""], [atSouth = ""]] = [next("North"), next("South")];
      assert.match(await south.run(atSouth, { fails: true }), /credential|unauthorized/i);
      await south.runAll(LOG_IN);
      const mistyped = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92267";
      assert.match(await south.run(atSouth.replace("OWNER", mistyped), { fails: true }), /right checksum/);
      const unpriced = atSouth.replace("rates.gpuHour=1,", "");
      assert.match(await south.run(unpriced, { fails: true }), /rates\.gpuHour: got 0/);
      for (const notes of await Promise.all([north.run(atNorth), south.run(atSouth)]))
        assert.match(notes, /needs ETH on Base Sepolia for gas/);
      [status = ""] = next("Each group");
      await each(async (group) => {
        group.words.NODE = found(/Send [\d.]+ ETH .*?(0x\w{40})/s, await group.run(status));
      });
      [north.words.OTHER_NODE = "", south.words.OTHER_NODE = ""] = [south.words.NODE, north.words.NODE];
    },
  );

  const admit = next("The founder, for each group");
  await step("the founder admits both, and South sells through North's relay", async () => {
    for (const { words } of groups) {
      Object.assign(founder.words, { ACCOUNT: words.ACCOUNT, OWNER: words.OWNER, NODE: words.NODE });
      const said = await founder.runAll(admit);
      assert.match(said, /Its\s+balance\s+is\s+100\s/);
      assert.doesNotMatch(said, /warning/);
    }
    handOut();
    const again = next("Each group");
    await each(async (group) => {
      await group.runAll(again);
      await group.untilSelling();
      let said = "";
      const isSettled = async (): Promise<boolean> => {
        said = await group.run(status);
        const isReached = said.includes(group === north ? `at ${NORTH}` : "through the relays");
        return isReached && said.includes("takes orders") && !/^warning/m.test(said);
      };
      await until("a status without a warning", isSettled, { intervalMs: 10_000, context: () => said });
    });
    const { local, providers } = JSON.parse(readFileSync(networkFile, "utf8"));
    assert.deepEqual([local, providers], [false, [north.words.NODE, south.words.NODE]]);
  });

  await t.test("the founder is told of a mistyped market, and of an account in place of a node", async () => {
    const addProvider = admit.at(-1) ?? "";
    assert.match(
      await founder.run(addProvider.replace("labs", "lab"), { fails: true }),
      /markets\/lab has no market/,
    );
    await founder.run("cp -r markets/labs markets/copy");
    const slip = `${addProvider.replace("NODE", "ACCOUNT")} --to markets/copy`;
    assert.match(await founder.run(slip), /has a balance\s+and\s+is\s+no\s+node/);
  });

  await t.test("South's login opens the agent's image, and no image of a task", async (t) => {
    const pulled = await south.run(`${ctrOf(southCampus)} list --quiet`);
    for (const image of [images().node, images().agent]) assert.ok(pulled.includes(image), pulled);
    await assertLoginOpensOnlyAgent(southCampus, images(), t.signal);
  });

  await internet.serveRegistry({ isPublic: true });
  let [byNorth, bySouth] = [0n, 0n];
  await t.test("each group's task sees one GPU of the other, the image's tools, and no login", async () => {
    const first = next("Each group");
    const task = TASK.replace("256Mi", "512Mi").replace(
      /^command: (.*)/m,
      (_, command) => `command: ${JSON.stringify(`${command}; ${LOOK_AROUND}`)}`,
    );
    [byNorth = 0n, bySouth = 0n] = await each(async (group) => {
      writeFileSync(join(group.folder, "first.yaml"), task);
      const said = await group.runAll(first);
      await group.run("dekuper fetch --to fetched");
      assert.match(
        readFileSync(join(group.folder, "fetched/output/gpus"), "utf8"),
        group === north ? /^GPU 0: NVIDIA A10.*\n$/ : /^GPU 0: NVIDIA H100.*\n$/,
      );
      assert.equal(said.match(/^\/dev\/nvidia\d$/gm)?.length, 1, said);
      assert.match(said, /^\d{3} authorities for dekuper.*Usage: dekuper run.*WebRTC function/ms);
      assert.doesNotMatch(said, /a secret|agent-login|kubernetes\.io~secret/);
      return BigInt((await group.json("show")).paid);
    });
  });

  await t.test("each group has earned what the other paid, and moves it to its account", async () => {
    const collect = next("Each group");
    assert.deepEqual(unread, []);
    assert.ok(byNorth > 0n && bySouth > 0n);
    const balances = (whose: "ACCOUNT" | "OWNER") =>
      each(async (group) => BigInt((await group.json(`account show ${whose}`)).free));
    assert.deepEqual(await balances("OWNER"), [bySouth, byNorth]);
    await each((group) => group.runAll(collect));
    assert.match(await north.run(collect[0] ?? "", { fails: true }), /nothing to move/);
    assert.match(await founder.run("dekuper market issue 1 NODE --key FOUNDER_KEY --yes"), /is a node/);
    const credits = 100_000_000n;
    assert.deepEqual(await balances("ACCOUNT"), [credits - byNorth + bySouth, credits - bySouth + byNorth]);
  });

  // From here on South only buys, and its cluster would only use the processor.
  await stopCluster(southCampus.stateDir, { remove: true });
  south.machine = internet.on(`/proc/${process.pid}/ns/net`);
  await operateNode(t, {
    provider: north,
    campus: northCampus,
    consumer: south,
    fellow: southCampus.node,
    images: images(),
    rpcUrl: publicRpc.url,
    certificate: internet.certificate,
  });
});
