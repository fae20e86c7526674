/**
 * Types the lines of docs/providers/lab.md in a network without a way out. The founder's machine sells CPUs, and its own name
 * resolves to 127.0.1.1. The other workstation has two cards on the stand-in driver, and lives from a refused join, through a
 * power cut, to its owner's cluster.
 */

import assert from "node:assert/strict";
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { clusterLayout, clusterStatus, defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { workstationFiles } from "../../cli/src/commands/node/workstation.ts";
import { launchBrowser, looksRight, newProfile } from "../../frontend/test/browser.ts";
import { logs } from "../../frontend/test/form-page.ts";
import { orderRun } from "../../frontend/test/task-path.ts";
import { registryOf } from "../../lab/src/workstation/cluster.ts";
import { serviceOf } from "../../lab/src/workstation/unit.ts";
import { verifyUnit } from "../../lab/test/service/verify-unit.ts";
import { loadConfig, networkOf, readDrain, readHoldings } from "../../oracle/src/index.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { buildDapp } from "../../packages/provision/src/app.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { noProgress } from "../../packages/provision/src/progress.ts";
import { useStandInDriver } from "../gpu/driver/stand-in.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import type { Program } from "../kit/program.ts";
import { GO, HOLD, smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { CHROMIUM } from "../lib/needs.ts";
import { root } from "../lib/run-suite.ts";
import { calling } from "./calling.ts";
import { guideBlocks, invitationIn } from "./guide.ts";
import { Lan } from "./lan.ts";
import { signalDaemon, startUnit, unitsOf } from "./service.ts";
import { stepsOf } from "./steps.ts";

await enterNewNetwork(async () => {
  await useStandInDriver();
  await bundleCommand(undefined);
  const cluster = prepareCluster({ cacheDir: defaultCacheDir(), images: ["busybox", "torch", "dekuper"] });
  await Promise.all([cluster, ensureGeth(), buildDapp(noProgress)]);
});

const NVIDIA_SMI = "/usr/bin/nvidia-smi";
const NEW_ADDRESS = "192.168.77.99";
const SCRIPTS = {
  mesh: `if [ $NODE_RANK = 0 ]; then sleep 600 | nc -l -p 7000 > /tmp/heard & until grep 42 /tmp/heard; do sleep 1; done
    else until echo heard $((6 * 7)) | nc worker-0 7000; do sleep 1; done; fi`,
  hold: `trap "exit 0" TERM; echo note > /notes/note; nvidia-smi -L; ${HOLD}; echo 7 > $CHECKPOINT_DIR/step; sleep 3000 & wait`,
  saver: `cd "$CHECKPOINT_DIR"; cat note && exit; trap 'echo saved at $((6 * 7)) > note; exit 1' TERM; echo begun; sleep 3000 & wait`,
};
/** For questions that start the command. */
const slowly = { intervalMs: 5_000 };

const unread = guideBlocks();

/** Returns the lines of the guide's next block, which must be for this reader. The test is root. */
function next(who: string): string[] {
  const [heading = "", ...lines] = unread.shift() ?? [];
  assert.ok(heading.startsWith(`# ${who}`), heading);
  return lines.map((line) => line.replace(/^sudo /, ""));
}

/** Copies the files that npm installs for a member, away from the clone's sources and packages. */
function installCommand(): string {
  const folder = scratchFolder();
  const { files } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  for (const path of ["package.json", ...files])
    cpSync(join(root, path), join(folder, path), { recursive: true });
  return join(folder, "cli/bin/dekuper.mjs");
}

it("a lab with two workstations", { timeout: 3_600_000 }, async (t) => {
  await using lan = new Lan();
  const [founder, machine] = [await lan.machine("gpu1"), await lan.machine("gpu2")];
  const member = await lan.machine("laptop", installCommand());
  const files = workstationFiles(machine.env);
  const project = join(member.home, "project");
  const weightsIn = (folder: string) => readFileSync(join(project, folder, "output/weights.json"), "utf8");
  let service: Program | undefined;
  const step = stepsOf(t, async () => service?.tail() ?? (await serviceOf(machine.env).lastLines()));
  /** Writes a task file, and returns the line that runs it. */
  const task = (...[name, ...rest]: Parameters<typeof smallTask>): string => {
    writeFileSync(join(project, `${name}.yaml`), JSON.stringify(smallTask(name, ...rest)));
    return `dekuper --yes run ${name}.yaml --wait`;
  };
  const answering = async (line: string, answer: string, exitCode: number): Promise<string> => {
    const program = machine.start(line, { hasTerminal: true });
    await program.until(/\[y\/N\]/);
    program.type(`${answer}\n`);
    return program.said(exitCode);
  };
  const supervisor = async () => (await clusterStatus(files.cluster)).supervisorPid ?? assert.fail();

  const [[create = ""], [joinNode = ""], [inviteNode = ""]] = [
    next("The founder"),
    next("A workstation"),
    next("The founder"),
  ];
  const created = await founder.run(create);
  assert.match(created, /could rewrite/);
  const first = invitationIn(created);

  await step("a join says what it would change, and changes nothing without a yes", async () => {
    const said = await answering(`dekuper node join ${first}`, "n", 1);
    assert.match(said, /sells 2x \S*RTX-4090 .*you keep .*dekuper-node\.service .*4001, 4002, 4003, 4004/);
    assert.deepEqual([existsSync(files.folder), readdirSync(machine.unitDir)], [false, []]);
  });

  let node = "";
  await step("a join that a power cut interrupted continues, with its invitation and flags", async () => {
    const joining = machine.start(`${joinNode.replace("INVITATION", first)} --gpu-rate 3`);
    await joining.untilFound("a starting cluster", () => existsSync(clusterLayout(files.cluster).kubeconfig));
    await machine.cutPower();
    await machine.boot();
    assert.deepEqual((await founder.json("market members")).nodes, []);
    // The launcher knows the node's folder by itself.
    assert.match(
      await machine.run("DEKUPER_NODE_DIR= ~/units/dekuper node status", 1),
      /not finished joining/,
    );
    const { name, address, node: its } = await machine.json("node join --yes");
    assert.deepEqual(
      [name, address, loadConfig(files.config, {}).rates.gpuHour],
      ["gpu2", machine.address, 3_000_000n],
    );
    assert.ok(!readFileSync(files.record, "utf8").includes(first));
    assert.match(await machine.run("dekuper node status"), /machines .*2x .*4090.* isolation user-namespace/);
    node = its;
  });

  const withoutCard = (invitation: string) =>
    `DEKUPER_REAL_GPUS=none ${joinNode.replace("INVITATION", invitation)}`;
  assert.match(await founder.run(withoutCard(first), 1), /used/);
  const second = invitationIn(await founder.run(inviteNode));
  const joined = await founder.start(`echo ${second} | ${withoutCard("-")}`, { hasTerminal: true }).said();
  await t.test("the founder's own machine sells CPUs without a warning if it has no card", () => {
    assert.match(joined, new RegExp(`sells CPUs only .*takes orders at ${founder.address}`));
    assert.doesNotMatch(joined, /device plugin/);
  });

  await t.test("the founder and both workstations have valid units", async () => {
    const units = [founder, machine].flatMap(unitsOf);
    assert.equal(units.length, 3);
    for (const unit of units) await verifyUnit(unit);
  });

  const [[invite = ""], [joinMarket = "", train = ""], [app = ""]] = [
    next("The founder"),
    next("A member"),
    next("A member"),
  ];
  await step("a member joins, but not with an altered, expired or used invitation", async () => {
    const redeem = (invitation: string) => joinMarket.replace("INVITATION", invitation);
    const brief = await founder.json("market invite --name visitor --credits 1 --expires 1s");
    const invitation = invitationIn(await founder.run(invite));
    const altered = `${invitation.slice(0, 30)}${invitation[30] === "A" ? "B" : "A"}${invitation.slice(31)}`;
    assert.match(await member.run(redeem(altered), 1), /altered|changed/);
    await member.run(redeem(invitation));
    const elsewhere = "XDG_CONFIG_HOME=~/other XDG_STATE_HOME=~/other";
    assert.match(await member.run(`${elsewhere} ${redeem(invitation)}`, 1), /used/);
    assert.match(await member.run(`${elsewhere} ${redeem(brief.invitation)}`, 1), /expired/);
  });

  let moved = "";
  await step("an owner takes a workstation back, and the run ends on the other", async () => {
    cpSync(new URL("train.py", import.meta.url), join(project, "train.py"));
    // On the other machine its memory blocks a GPU, which the default budget would not pay for.
    const run = member.start(train.replace(" -- ", " --to ../moved --budget 10 -- "));
    await run.until(/halfway$/m);
    assert.notEqual((await member.json("show")).node, node, "The founder's machine is cheaper.");
    const [drain = "", status = ""] = next("A workstation");
    await founder.run(drain);
    assert.match(await founder.run(status), /drain/);
    assert.match(await run.said(), /resuming after step 20/);
    const ended = await member.json("show");
    assert.equal(ended.node, node);
    moved = ended.taskId;
    for (const line of next("A workstation")) await founder.run(line);
  });

  await t.test("the member launches from the app, without signing in", async () => {
    await using site = member.start(`exec ${app}`);
    const link = await site.untilFound("a link", () => /^http:.*$/m.exec(site.stdout())?.[0]);
    const chromium = join(member.home, "bin/browser");
    writeFileSync(chromium, `#!/bin/sh\nexec ${member.inside.join(" ")} ${CHROMIUM} "$@"\n`, { mode: 0o755 });
    await using browser = await launchBrowser(chromium);
    const page = await (await newProfile(browser)).newPage();
    await page.goto(link);
    await page.locator('a[href^="/runs/0x"]').first().waitFor();
    await looksRight(page, "lab-runs");
    await orderRun(page, new URL(link).origin, { script: "echo $((6 * 7)) from the app" });
    await logs(page, "42 from the app");
    await looksRight(page, "lab-run");
    const named = page.waitForResponse("**/names");
    await page.getByRole("link", { name: "GPUs", exact: true }).click();
    await page.getByRole("link", { name: "Who has the GPUs" }).click();
    assert.match(await (await named).text(), /"name":"student"/);
    await page.getByText("No run waits.").waitFor();
    assert.doesNotMatch(await page.getByRole("table", { name: "Workstations" }).innerText(), /It /);
    const [, key = ""] =
      /^key:\s*0x(\w+)/m.exec(readFileSync(join(member.home, ".config/dekuper/spending-key"), "utf8")) ?? [];
    assert.equal(await page.evaluate(`JSON.stringify(localStorage).includes("${key}")`), false);
  });

  await t.test("the workers of both workstations reach each other", async () => {
    assert.match(await member.run(task("mesh", SCRIPTS.mesh, { providers: 2, workers: 2 })), /heard 42/);
  });

  await t.test("a task that may reach the Internet does not reach the workstations", async () => {
    const targets = [`${founder.address}:4002`, `${machine.address}:4002`];
    for (const target of targets) await member.run(`: < /dev/tcp/${target.replace(":", "/")}`);
    const script = `set +e; proxy=$(echo \${HTTPS_PROXY#*//} | tr :/ '  '); for target in ${targets.join(" ")}; do
      (printf 'GET / HTTP/1.0\\r\\n\\r\\n'; sleep 2) | timeout 5 nc $(echo $target | tr : ' ')
      (printf 'CONNECT %s HTTP/1.1\\r\\nHost: %s\\r\\n\\r\\n' $target $target; sleep 2) | timeout 5 nc $proxy; done; true`;
    const said = await member.run(task("outside", script, { network: ["*"] }));
    assert.deepEqual([...new Set(said.match(/(?<=HTTP\/1\.\d )\d{3}/g))], ["403"], said);
  });

  const [[list = "", ...more], [remove = ""], [leave = ""]] = [
    next("The founder"),
    next("The founder"),
    next("A workstation"),
  ];
  assert.deepEqual(unread, []);
  const untilPaid = () =>
    until("the last payment", async () => BigInt((await member.json("account show")).prepaid) === 0n, slowly);
  await step("the founder looks after the lab, which stays when that machine stops selling", async () => {
    await untilPaid();
    assert.match(await founder.run(list), /student.*(gpu1.*gpu2|gpu2.*gpu1)/);
    await founder.run("echo a long enough password > password");
    for (const line of more) await founder.run(`export DEKUPER_PASSWORD_FILE=password; ${line}`);
    await founder.run(leave);
    assert.deepEqual(readdirSync(founder.unitDir), ["dekuper-market-lab.service"]);
  });

  const untilStarts = (count: number) =>
    until(
      `start ${count} of the run`,
      async () => (await member.run("dekuper logs hold || true")).match(/GPU 0: .*?4090/g)?.length === count,
      { ...slowly, context: () => service?.tail() ?? "" },
    );
  await step(
    "a workstation is not upgraded under a run, and keeps its cluster when only its daemon is killed",
    async () => {
      await member.run(`${task("hold", SCRIPTS.hold, { gpu: 1, volumes: { notes: "/notes" } })} --detach`);
      await untilStarts(1);
      assert.match(await machine.run("dekuper node join --yes", 1), /would interrupt 1 run/);
      const before = await supervisor();
      signalDaemon(machine, "SIGKILL");
      service = startUnit(machine);
      await service.until(/oracle-started/);
      assert.equal(await supervisor(), before);
    },
  );

  await founder.cutPower();
  await t.test("a member reaches a run while the founder's machine is off", async () => {
    assert.match(await member.run("dekuper logs hold"), /GPU 0.*chain is down/);
    await member.run(`dekuper shell hold -- sh -c 'touch ${GO}'`);
    const saved = join(project, "../saved/output/step");
    const isFetched = async () =>
      (await member.start("rm -rf ../saved; dekuper fetch hold --checkpoint --to ../saved").ended) === 0 &&
      existsSync(saved);
    await until("the checkpoint", isFetched, slowly);
    assert.equal(readFileSync(saved, "utf8"), "7\n");
  });

  await step(
    "a workstation restarts its run after a power cut, with another address and a late driver",
    async () => {
      // Without its supervisor, nothing moves or fetches the run.
      await member.cutPower();
      await member.boot();
      await machine.cutPower();
      renameSync(NVIDIA_SMI, `${NVIDIA_SMI}.late`);
      await machine.boot(NEW_ADDRESS);
      service = startUnit(machine);
      await service.until(/Waiting for NVIDIA's driver/);
      renameSync(`${NVIDIA_SMI}.late`, NVIDIA_SMI);
      await service.until(/RPC_UNAVAILABLE/);
      await founder.boot();
      startUnit(founder);
      await service.until(/oracle-started/);
      await untilStarts(2);
      assert.match(await machine.run("dekuper node status"), new RegExp(`reached at ${NEW_ADDRESS}`));
    },
  );

  await step("a leave ends the runs, and names what members would lose", async () => {
    await answering("dekuper node leave", "n", 1);
    const { runs } = readHoldings(files.state);
    assert.deepEqual([readDrain(files.state), runs.length], [undefined, 1]);
    assert.match(await machine.run(leave, 1), /newest work of 1 run/);
    const run = runs[0]?.taskId.slice(0, 10);
    assert.match(
      await answering("dekuper node leave", "n", 1),
      new RegExp(`unfetched result ${run} .*volume of .* ${run}`),
    );
  });

  await t.test("credits, earnings and results have survived the power cut", async () => {
    await untilPaid();
    const { members, nodes } = await founder.json("market members");
    const [one = 0n, other = 0n] = nodes.map(({ earned }: { earned: string }) => BigInt(earned));
    assert.ok(one > 0n && other > 0n);
    assert.equal(BigInt(members[0].balance) + one + other, 150_000_000n);
    await member.run(`dekuper fetch ${moved} --to ../again`);
    assert.equal(weightsIn("../again"), weightsIn("../moved"));
  });

  await step("a workstation starts a cluster again whose supervisor was killed", async () => {
    process.kill(await supervisor(), "SIGKILL");
    await service?.until(/oracle-started.*oracle-started/s);
    assert.equal((await clusterStatus(files.cluster)).phase, "ready");
  });

  const registry = registryOf(networkOf(loadConfig(files.config, {})));
  await step("a workstation that leaves keeps nothing but its keys", async () => {
    await answering("dekuper node leave", "y", 0);
    await service?.output();
    service = undefined;
    assert.deepEqual(
      [readdirSync(files.folder), readdirSync(machine.unitDir)],
      [["keystore.json", "owner-key", "password"], []],
    );
    assert.equal((await clusterStatus(files.cluster)).phase, "none");
    assert.doesNotMatch(await machine.run("ip link; ip netns; ss -ltun"), /dkp|:(400\d|9464)\b/);
  });

  const own = clusterLayout(join(machine.home, "own"));
  await using _own = {
    [Symbol.asyncDispose]: async () =>
      void (await machine.run(calling("src/index.ts", "stopCluster", own.stateDir))),
  };
  await step("it joins again on its owner's cluster", async () => {
    const options = {
      name: "own",
      stateDir: own.stateDir,
      cacheDir: defaultCacheDir(),
      images: [],
      registry,
    };
    await machine.run(calling("src/index.ts", "startCluster", options));
    const joining = machine.start(`dekuper --json node join ${first} --kubeconfig ${own.kubeconfig} --yes`);
    assert.equal((await joining.json()).node, node);
    assert.match(joining.stderr(), /copy \S+certs\.d\/lab\.dekuper\.internal/);
    assert.match(joining.stderr(), /config_path/);
    assert.equal(existsSync(files.cluster), false);
    assert.match(await machine.run("dekuper node share /mnt", 1), /join again without --kubeconfig/);
    await machine.run("dekuper node withdraw all --yes");
  });

  await t.test("its unit stops before that cluster, whatever the cluster's units are called", () => {
    assert.match(readFileSync(serviceOf(machine.env).file, "utf8"), /^After=multi-user.target$/m);
  });

  await step("its runs save there when the daemon is stopped while it waits for the chain", async () => {
    await member.run(`${task("saver", SCRIPTS.saver)} --to ../resumed --detach`);
    await until(
      "the command",
      async () => /begun/.test(await member.run("dekuper logs saver || true")),
      slowly,
    );
    await member.cutPower();
    await founder.cutPower();
    signalDaemon(machine, "SIGKILL");
    service = startUnit(machine);
    await service.until(/RPC_UNAVAILABLE/);
    signalDaemon(machine, "SIGTERM");
    assert.match(await service.said(), /snapshot-taken.*The runs have saved/);

    await founder.boot();
    startUnit(founder);
    service = startUnit(machine);
    await service.until(/oracle-started/);
    await member.boot();
    assert.match(await member.run("dekuper attach saver"), /saved at 42/);
    await until("the end of the lease", () => readHoldings(files.state).runs.length === 0);
  });

  await t.test("a removed member keeps credits and results, and cannot launch", async () => {
    await untilPaid();
    const { free } = await member.json("account show");
    await founder.run(remove);
    await until(
      "a refusal",
      async () => /member/.test(await member.run("dekuper plan -- true || true")),
      slowly,
    );
    assert.match(await member.run(`! ${train}`), /member/);
    await member.run("dekuper fetch saver --to ../removed");
    assert.equal((await member.json("account show")).free, free);
  });

  await t.test("a workstation leaves without the founder, and spares its owner's cluster", async () => {
    await founder.cutPower();
    assert.match(await machine.run("dekuper node status", 1), /waits for it.*runs 0 active/);
    await machine.run(leave);
    assert.equal((await clusterStatus(own.stateDir)).phase, "ready");
  });
});
