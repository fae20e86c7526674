/** Types the lines of docs/providers/lab.md on a founder, two workstations and a member's laptop, in a network without a way out. */

import assert from "node:assert/strict";
import { cpSync, existsSync, globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { shellQuote } from "@dekuper/protocol";
import { launchBrowser, looksRight, newProfile } from "../../frontend/test/browser.ts";
import { logs } from "../../frontend/test/form-page.ts";
import { orderRun } from "../../frontend/test/task-path.ts";
import { parseUnit } from "../../lab/src/service/unit.ts";
import { verifyUnit } from "../../lab/test/service/verify-unit.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { buildDapp } from "../../packages/provision/src/app.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { noProgress } from "../../packages/provision/src/progress.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import type { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { CHROMIUM } from "../lib/needs.ts";
import { root } from "../lib/run-suite.ts";
import { guideBlocks, invitationIn } from "./guide.ts";
import { Lan, type Machine } from "./lan.ts";

await enterNewNetwork(async () => {
  await bundleCommand(undefined);
  const cluster = prepareCluster({ cacheDir: defaultCacheDir(), images: ["busybox", "torch", "dekuper"] });
  await Promise.all([cluster, ensureGeth(), buildDapp(noProgress)]);
});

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

const unitsOf = ({ unitDir }: Machine): string[] => globSync(join(unitDir, "*.service"));

/** Starts a unit's command in `/`, with only the variables that systemd would give it. */
function startUnit(machine: Machine, file: string): Program {
  const { command, env } = parseUnit(readFileSync(file, "utf8"));
  const variables = Object.entries({ PATH: "/usr/sbin:/usr/bin", ...env }).map((pair) => pair.join("="));
  return machine.start(`exec env -i ${[...variables, ...command].map(shellQuote).join(" ")}`, { cwd: "/" });
}

it("a lab shares two workstations, and has everything after a power cut", {
  timeout: 3_600_000,
}, async (t) => {
  await using lan = new Lan();
  const founder = await lan.machine("gpu1");
  const workstations = [await lan.machine("gpu2"), await lan.machine("gpu3")] as const;
  const member = await lan.machine("laptop", installCommand());
  const project = join(member.home, "project");
  const weightsIn = (folder: string) => readFileSync(join(project, folder, "output/weights.json"), "utf8");
  const startedAt = Date.now();
  const step = async (name: string, work: () => Promise<void>): Promise<void> => {
    let hasPassed = false;
    await t.test(name, async () => {
      await work();
      hasPassed = true;
    });
    assert.ok(hasPassed, "The remaining steps need this one.");
  };

  await step("the founder and each workstation need one command", async () => {
    const [[create = ""], [joinNode = ""], [invite = ""]] = [
      next("The founder"),
      next("A workstation"),
      next("The founder"),
    ];
    const created = await founder.run(create);
    assert.match(created, /could rewrite/);
    const [first, second] = [invitationIn(created), invitationIn(await founder.run(invite))];
    await workstations[0].run(joinNode.replace("INVITATION", first));
    assert.match(await workstations[1].run(joinNode.replace("INVITATION", first), 1), /used/);
    await workstations[1].run(`echo ${second} | ${joinNode.replace("INVITATION", "-")}`);
    const units = [founder, ...workstations].flatMap(unitsOf);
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
    writeFileSync(join(project, "pause"), "");
    const run = member.start(train);
    await run.until(/halfway$/m);
    t.diagnostic(`${Math.round((Date.now() - startedAt) / 1000)} s from the first command to a training run`);
    const { node } = await member.json("show");
    const { nodes } = await founder.json("market members");
    const { name } = nodes.find(({ address }: { address: string }) => address === node);
    const owner = workstations.find((machine) => machine.name === name) ?? assert.fail(name);
    const [drain = "", status = ""] = next("A workstation");
    await owner.run(drain);
    assert.match(await owner.run(status), /drain/);
    assert.match(await run.said(), /resuming after step 20/);
    const ended = await member.json("show");
    assert.notEqual(ended.node, node);
    moved = ended.taskId;
    for (const line of next("A workstation")) await owner.run(line);
  });

  await step("the member launches from the app, without signing in", async () => {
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

  await step("balances, nodes and results survive a kill of every process", async () => {
    await until("the last payment", async () => BigInt((await member.json("account show")).prepaid) === 0n);
    const [list = "", ...more] = next("The founder");
    assert.match(await founder.run(list), /student.*gpu2.*gpu3/);
    await founder.run("echo a long enough password > password");
    for (const line of more) await founder.run(`export DEKUPER_PASSWORD_FILE=password; ${line}`);
    const books = async () => {
      const { members, nodes } = await founder.json("market members");
      return JSON.stringify([members, nodes], ["name", "address", "balance", "spent", "earned"]);
    };
    const before = await books();
    const [[student], nodes] = JSON.parse(before);
    const earned = nodes.map((node: { earned: string }) => BigInt(node.earned));
    assert.ok(earned[0] > 0n && earned[1] > 0n);
    assert.equal(BigInt(student.balance) + earned[0] + earned[1], 150_000_000n);

    const machines = [member, ...workstations, founder];
    for (const machine of machines) await machine.cutPower();
    const services: Program[] = [];
    // The workstations come up before the founder's machine.
    for (const machine of machines) {
      await machine.boot();
      services.push(...unitsOf(machine).map((unit) => startUnit(machine, unit)));
    }
    for (const machine of workstations)
      await until(
        `${machine.name} to take orders`,
        async () => (await machine.run("dekuper node status || true")).includes("takes orders"),
        { intervalMs: 5_000, context: () => services.map((service) => service.tail()).join("\n") },
      );
    assert.equal(await books(), before);
    await member.run(`dekuper fetch ${moved} --to ../moved`);
    rmSync(join(project, "pause"));
    assert.doesNotMatch(await member.run(train.replace(" -- ", " --to ../straight -- ")), /resuming/);
    assert.equal(weightsIn("../moved"), weightsIn("../straight"));
  });

  await step("a removed member keeps credits and results, and cannot launch", async () => {
    await until("the last payment", async () => BigInt((await member.json("account show")).prepaid) === 0n);
    const { free } = await member.json("account show");
    for (const line of next("The founder")) await founder.run(line);
    await until("a refusal", async () => /member/.test(await member.run("dekuper plan -- true || true")));
    assert.match(await member.run(`! ${train}`), /member/);
    await member.run(`dekuper fetch ${moved} --to ../again`);
    assert.equal(weightsIn("../again"), weightsIn("../straight"));
    assert.equal((await member.json("account show")).free, free);
  });

  await step("a workstation leaves, and keeps its keys", async () => {
    const [machine] = workstations;
    for (const line of next("A workstation")) await machine.run(line);
    const has = (name: string) => existsSync(join(machine.home, "node", name));
    assert.deepEqual(
      [unitsOf(machine), has("cluster"), has("state"), has("keystore.json")],
      [[], false, false, true],
    );
    assert.deepEqual(unread, []);
  });
});
