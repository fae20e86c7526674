/** Types every line of docs/providers/found-a-market.md, with real Helm, registry and geth, and a cluster for each group. */

import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { it } from "node:test";
import { type Address, parseEther } from "viem";
import { startPublicRpc } from "../../packages/client/test/public-rpc.ts";
import { prepareCluster } from "../../packages/kubernetes/src/prepare.ts";
import { binDir, cacheDir } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { LOGIN } from "../../packages/kubernetes/test/internet/docker-registry.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { startChain } from "../chain/public-chain.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { root } from "../lib/run-suite.ts";
import { publishWorkingTree } from "../packages/working-tree.ts";
import { Internet, NORTH } from "./campuses.ts";
import { installHelm, installRegistry } from "./programs.ts";

await enterNewNetwork(() =>
  Promise.all([prepareCluster({ cacheDir, images: [] }), ensureGeth(), installHelm(), installRegistry()]),
);

const guide = readFileSync(join(root, "docs", "providers", "found-a-market.md"), "utf8");
const [, TASK = ""] = /^```yaml first\.yaml\n(.*?)^```$/ms.exec(guide) ?? [];
const unread = [...guide.matchAll(/^```sh\n(.*?)\n```$/gms)].map(([, block = ""]) => block.split("\n"));

/** Returns the lines of the guide's next block, which must be for this reader. */
function next(who: string): string[] {
  const [heading, ...lines] = unread.shift() ?? [];
  assert.equal(heading, `# ${who}`);
  return lines;
}

const programs = scratchFolder();
const PATH = [
  join(programs, "bin"),
  dirname(process.execPath),
  await installHelm(),
  binDir,
  process.env.PATH,
];

/** Somebody at a machine of their own. `words` stand for the guide's words in capitals. */
class Party {
  readonly folder = scratchFolder();
  readonly words: Record<string, string>;
  private readonly machine: readonly string[];
  private readonly env: Record<string, string>;

  constructor(machine: readonly string[], env: Readonly<Record<string, string>>) {
    const home = scratchFolder({ token: LOGIN.password });
    this.machine = machine;
    this.words = Object.fromEntries(["FOUNDER_KEY", "OWNER_KEY"].map((word) => [word, join(home, word)]));
    this.words.TOKEN_FILE = join(home, "token");
    const own = ["DEKUPER_STATE", "XDG_CONFIG_HOME", "HELM_CACHE_HOME", "KUBECACHEDIR", "DOCKER_CONFIG"];
    this.env = {
      ...Object.fromEntries(own.map((name) => [name, join(home, name)])),
      PATH: PATH.join(delimiter),
      NODE_EXTRA_CA_CERTS: "/etc/ssl/certs/ca-certificates.crt",
      ...env,
    };
  }

  start(line: string): Program {
    const filled = line.replace(/\b[A-Z][A-Z_]+\b/g, (word) => this.words[word] ?? word);
    const [program = "", ...args] = [...this.machine, "bash", "-c", filled];
    return new Program(program, args, { cwd: this.folder, env: this.env });
  }

  /** Returns what the line printed. */
  async run(line: string, { fails = false } = {}): Promise<string> {
    const command = this.start(line);
    const code = await command.ended;
    const said = command.stdout() + command.stderr();
    assert.equal(code !== 0, fails, `${line}\n${said}`);
    return said;
  }

  async runAll(lines: readonly string[]): Promise<string> {
    let said = "";
    for (const line of lines) said += await this.run(line);
    return said;
  }

  async json(words: string) {
    const command = this.start(`dekuper ${words} --json`);
    await command.output();
    return JSON.parse(command.stdout());
  }
}

const found = (pattern: RegExp, said: string): string => pattern.exec(said)?.[1] ?? assert.fail(said);

it("two groups found a market, and pay each other before and after chain and daemons restart", {
  timeout: 3_600_000,
}, async (t) => {
  const internet = new Internet(t);
  // Base Sepolia's id, its usual price of gas, and the limits of its public RPC.
  const geth = await startChain(t, { rules: "osaka", chainId: 84_532, gasPrice: 6_000_000n });
  await internet.serveRpc((await startPublicRpc(t, geth.rpcUrl, { logBlocks: 500 })).url);
  await internet.serveRegistry({ isPublic: false });
  const founder = new Party(internet.on(await internet.openFounder()), {
    npm_config_prefix: programs,
    HARDHAT_CONFIG: join(root, "hardhat.config.ts"),
  });
  // The scripts of this clone, which write into the founder's folder.
  for (const name of ["package.json", "scripts"]) symlinkSync(join(root, name), join(founder.folder, name));
  Object.assign(founder.words, {
    URL: `file://${publishWorkingTree(scratchFolder())}`,
    REGISTRY: "ghcr.io/north/dekuper",
    USER: LOGIN.username,
  });
  await founder.runAll(next("Everybody"));

  const [push = "", check = ""] = next("The founder, in the clone");
  assert.match(await founder.run(push, { fails: true }), /a stranger cannot pull it.*public/s);
  await internet.serveRegistry({ isPublic: true });
  const chart = found(/^chart +(oci:\S+)$/m, await founder.run(check));

  const [makeKey = "", deploy = "", joinOwn = ""] = next("The founder, in the clone");
  await founder.run(makeKey);
  const address = found(/Send [\d.]+ ETH to\s+(0x\w{40})/, await founder.run(deploy, { fails: true }));
  await geth.fund(address as Address, parseEther(found(/Get ([\d.]+) ETH/, guide)));
  assert.match(await founder.runAll([deploy, joinOwn]), /labs on Base Sepolia/);

  async function groupOf(name: "north" | "south"): Promise<Party> {
    const { netns, cluster } = await internet.openCampus(name);
    const group = new Party(internet.on(netns), { KUBECONFIG: cluster.kubeconfigPath });
    // No public authority signs the servers here, and this machine may have less than a fifth of its disk free.
    group.words.CHART = `${chart} --set-file privateCa=${internet.certificate} --set settings.diskReserve=1Gi`;
    group.words.HOST = NORTH;
    return group;
  }
  const groups = await Promise.all([groupOf("north"), groupOf("south")]);
  const [north, south] = groups;
  const each = <Value>(work: (group: Party) => Promise<Value>) => Promise.all(groups.map(work));
  const handOut = () => {
    for (const { folder } of groups)
      copyFileSync(join(founder.folder, "markets/labs/network.json"), join(folder, "network.json"));
  };
  handOut();
  const keys = next("Each group");
  await each(async (group) => {
    const [account, owner] = (await group.runAll(keys)).match(/(?<=^account +)0x\w{40}$/gm) ?? [];
    assert.notEqual(account, owner);
    Object.assign(group.words, { ACCOUNT: account, OWNER: owner });
  });

  const [[atNorth = ""], [atSouth = ""]] = [next("North"), next("South")];
  const mistyped = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92267";
  assert.match(await south.run(atSouth.replace("OWNER", mistyped), { fails: true }), /right checksum/);
  const unpriced = atSouth.replace("rates.gpuHour=1,", "");
  assert.match(await south.run(unpriced, { fails: true }), /rates\.gpuHour: got 0/);
  for (const notes of await Promise.all([north.run(atNorth), south.run(atSouth)]))
    assert.match(notes, /needs ETH on Base Sepolia for gas/);
  const [status = ""] = next("Each group");
  await each(async (group) => {
    group.words.NODE = found(/^node +(0x\w{40})/m, await group.run(status));
  });
  [north.words.OTHER_NODE = "", south.words.OTHER_NODE = ""] = [south.words.NODE, north.words.NODE];

  const admit = next("The founder, for each group");
  for (const { words } of groups) {
    Object.assign(founder.words, { ACCOUNT: words.ACCOUNT, OWNER: words.OWNER, NODE: words.NODE });
    const said = await founder.runAll(admit);
    assert.match(said, /Its\s+balance\s+is\s+100\s/);
    assert.doesNotMatch(said, /warning/);
  }
  const addProvider = admit.at(-1) ?? "";
  assert.match(
    await founder.run(addProvider.replace("labs", "lab"), { fails: true }),
    /markets\/lab has no market/,
  );
  await founder.run("cp -r markets/labs markets/copy");
  const slip = `${addProvider.replace("NODE", "ACCOUNT")} --to markets/copy`;
  assert.match(await founder.run(slip), /has a balance\s+and\s+is\s+no\s+node/);
  handOut();
  const again = next("Each group");
  await each((group) => group.runAll(again));
  const untilSelling = () =>
    each((group) =>
      until("a node that sells", async () => {
        const said = await group.run(`sleep 2; ${status}`);
        const isReached = said.includes(group === north ? `at ${NORTH}` : "through the relays");
        return isReached && said.includes("takes orders") && !/^warning/m.test(said);
      }),
    );
  await untilSelling();
  const { local, providers } = JSON.parse(readFileSync(join(north.folder, "network.json"), "utf8"));
  assert.deepEqual([local, providers], [false, [north.words.NODE, south.words.NODE]]);

  const first = next("Each group");
  const [byNorth = 0n, bySouth = 0n] = await each(async (group) => {
    writeFileSync(join(group.folder, "first.yaml"), TASK);
    const gpu = group === north ? /^GPU 0: NVIDIA A10/m : /^GPU 0: NVIDIA L4/m;
    assert.match(await group.runAll(first), gpu);
    await group.run("dekuper fetch --to fetched");
    assert.match(readFileSync(join(group.folder, "fetched/output/gpus"), "utf8"), gpu);
    return BigInt((await group.json("show")).paid);
  });
  assert.ok(byNorth > 0n && bySouth > 0n);
  const balances = (whose: "ACCOUNT" | "OWNER") =>
    each(async (group) => BigInt((await group.json(`account show ${whose}`)).free));
  assert.deepEqual(await balances("OWNER"), [bySouth, byNorth]);
  const collect = next("Each group");
  await each((group) => group.runAll(collect));
  assert.match(await north.run(collect[0] ?? "", { fails: true }), /nothing to move/);
  assert.match(await founder.run("dekuper market issue 1 NODE --key FOUNDER_KEY --yes"), /is a node/);
  const credits = 100_000_000n;
  assert.deepEqual(await balances("ACCOUNT"), [credits - byNorth + bySouth, credits - bySouth + byNorth]);
  assert.deepEqual(unread, []);

  // South's next run is extended, and outlasts the chain and the daemons.
  const script = "echo $((6 * 7)) begun; until [ -e /tmp/end ]; do sleep 1; done; echo late > /output/when";
  mkdirSync(join(south.folder, "second"));
  const task = TASK.replace(/^command: .*/m, () => `command: ${JSON.stringify(script)}`);
  writeFileSync(join(south.folder, "second", "task.yaml"), task);
  const run = south.start("exec dekuper run second/task.yaml --only OTHER_NODE --wait --yes --to result");
  t.after(() => run.child.kill("SIGKILL"));
  await run.until(/42 begun/);
  assert.equal((await south.json("extend second 20m")).isConfirmed, true);
  await geth.stop();
  await geth.start();
  const rollout = (verb: string) => `kubectl rollout ${verb} -n dekuper-system deploy/dekuper`;
  await each((group) => group.runAll(["restart", "status"].map(rollout)));
  await untilSelling();
  await south.run("dekuper shell second -- touch /tmp/end");
  await run.output();
  assert.equal(readFileSync(join(south.folder, "result/output/when"), "utf8"), "late\n");
  assert.deepEqual(await balances("OWNER"), [BigInt((await south.json("show")).paid), 0n]);
  await north.run("dekuper fetch --to again");
  assert.match(readFileSync(join(north.folder, "again/output/gpus"), "utf8"), /^GPU 0/);
});
