/** A lab whose founder is its only workstation, with two cards on the stand-in driver: shared folders, the queue, and idle GPUs. */
import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import type { LeaseStatus, NodeStatus } from "../../oracle/src/monitoring/status.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { useStandInDriver } from "../gpu/driver/stand-in.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { until } from "../kit/until.ts";
import { installTinyproxy } from "../provider/programs.ts";
import { releaseIdleShell } from "./idle-gpus.ts";
import { Lan } from "./lan.ts";
import { as } from "./members.ts";
import { DISKS, shareFolders } from "./shared-folders.ts";
import { stepsOf } from "./steps.ts";

await enterNewNetwork(async () => {
  await useStandInDriver();
  await bundleCommand(undefined);
  await Promise.all([
    prepareCluster({ cacheDir: defaultCacheDir(), images: ["busybox", "dekuper"] }),
    ensureGeth(),
    installTinyproxy(),
  ]);
});

const DATA = `echo "the lab's data" > datasets/rows; echo closed > datasets/gate`;
const MEMBERS = ["ada", "bo"];
/** Somebody else has the GPUs first, because a member whose run has just ended goes to the back. */
const HOLDER = "cy";
const RESOURCES = { gpu: 2, cpu: 1, memory: "256Mi", storage: "256Mi", duration: "1h" };
/** The workstation's founder, node and status page, and a port of the laptop. */
const TARGETS = ["gpu1.example.org:4443", "192.168.77.11:4001", "192.168.77.11:9464", "192.168.77.21:4001"];
const KNOCK = `(printf 'CONNECT %s HTTP/1.1\\r\\nHost: lab\\r\\n\\r\\n' $to; sleep 3000) | nc 127.0.0.1 29398 | (read -r answer; echo "$to $answer")`;
/** A task goes on until the test writes its name into the shared folder. */
const gate = (name: string): string => `until grep -qw ${name} /mnt/datasets/gate; do sleep 1; done`;
const TASKS = {
  hold: {
    command: `for to in ${TARGETS.join(" ")}; do ${KNOCK} & done; ${gate("hold")}`,
    network: ["*", "market.dekuper.internal"],
  },
  train: {
    command: `(date +%s; cat who /mnt/datasets/rows; nvidia-smi -L) > /output/result; ${gate("$(cat who)")}`,
    inputs: ["who"],
  },
};

it("a lab with one workstation", { timeout: 1_800_000 }, async (t) => {
  await using lan = new Lan();
  const [workstation, laptop] = [await lan.machine("gpu1"), await lan.machine("laptop")];
  const project = join(laptop.home, "project");
  const resultIn = (folder: string): string[] =>
    readFileSync(join(laptop.home, folder, "output/result"), "utf8").split("\n");
  const switchLaptopOff = async (): Promise<void> => {
    await laptop.cutPower();
    await laptop.boot();
  };
  /** The leases that have been ordered and have not ended. The daemon answers faster than `dekuper node status`. */
  const leases = async (): Promise<LeaseStatus[]> => {
    const status = await workstation
      .start("curl --silent --noproxy '*' 127.0.0.1:9464/status")
      .json<NodeStatus>();
    return status.leases.filter(({ phase, hiredAt }) => hiredAt !== undefined && phase !== "over");
  };
  const step = stepsOf(t, () => workstation.run("grep -hv '\"level\":30' ~/node/service/*.log | tail -n 20"));

  await workstation.run(`${DISKS}; ${DATA}`);
  const { invitation } = await workstation.json(
    "market create lab --host gpu1.example.org --images busybox,agent,dekuper --no-app --yes",
  );
  await workstation.run(`dekuper node join ${invitation} --yes`);
  for (const member of [HOLDER, ...MEMBERS]) {
    const invited = await workstation.json(`market invite --name ${member} --credits 100`);
    await laptop.run(as(member, `market join ${invited.invitation} --yes`));
  }
  await shareFolders(t, workstation, laptop, HOLDER);

  for (const [name, settings] of Object.entries(TASKS)) {
    const task = { name, image: "busybox", resources: RESOURCES, ...settings };
    writeFileSync(join(project, `${name}.yaml`), JSON.stringify(task));
  }
  await laptop.run(as(HOLDER, "run hold.yaml --wait --detach --yes"));
  await until("the GPUs are taken", async () => (await leases()).some(({ gpus }) => gpus > 0), {
    intervalMs: 2_000,
  });

  await step(
    "tells a member whose run waits on the laptop that it must stay on, and later that it did not",
    async () => {
      const said = await laptop.run(as("bo", "run hold.yaml --wait --detach --yes"));
      assert.match(said, /This machine must stay on.* --managed/);
      await switchLaptopOff();
      assert.match(await laptop.run(as("bo", "status")), /hold waits without a supervisor.*dekuper attach/);
      await laptop.run(as("bo", "stop hold --yes"));
    },
  );

  await step(
    "takes managed runs without further flags while its GPUs are busy, and offers one at a terminal",
    async () => {
      for (const member of MEMBERS) {
        writeFileSync(join(project, "who"), `${member}\n`);
        const isAsked = member === "bo";
        const flags = isAsked ? "--wait" : "--managed";
        const run = laptop.start(as(member, `run train.yaml --detach ${flags}`), { hasTerminal: isAsked });
        for (const question of isAsked ? [/can\s+be\s+off\?.*\[y\/N\]/s, /in\s+total\?.*\[y\/N\]/s] : []) {
          await run.until(question);
          run.type("y\n");
        }
        const said = await run.said();
        assert.match(said, /It waits up to 14d .* gpu1 could take the budget.* holds this run's key/);
        assert.match(said, /waits for a provider under its controller, so this machine can be off/);
      }
    },
  );

  await t.test("shows a member who has the GPUs, and who waits", async () => {
    const board = () => laptop.run(as("bo", "gpus"));
    const isComplete = async () => / gpu1 2 bo .*/.exec(await board())?.input;
    assert.match(
      await until("the last controller's ticket", isComplete, { intervalMs: 5_000 }),
      new RegExp(`24GB 2 2 0 .* gpu1 ${HOLDER} 2 .* 1 ada 2 .* gpu1 2 bo 2 `),
    );
  });

  const untilLeases = (what: string, count: number, gpus: number) =>
    until(
      what,
      async () => {
        const found = await leases();
        return (
          found.length === count &&
          found.filter((lease) => lease.gpus > 0 && lease.phase === "running").length === gpus
        );
      },
      { intervalMs: 2_000 },
    );
  const letEnd = (names: string): void =>
    appendFileSync(join(workstation.home, "disk/datasets/gate"), `${names}\n`);

  await step("runs them in their turn with the laptop off", async () => {
    await laptop.cutPower();
    letEnd("hold ada");
    await untilLeases("the last member's run, beside only its own controller", 2, 1);
  });

  await step("keeps a controller through a drain, which then resumes its run", async () => {
    assert.match(
      await workstation.run("dekuper node drain --by now"),
      /1 controller of managed runs will stay/,
    );
    await untilLeases("the end of the drained run", 1, 0);
    letEnd("bo");
    await workstation.run("dekuper node resume");
    await untilLeases("the end of the controller", 0, 0);
  });

  const starts: number[] = [];
  await step(
    "hands each member their result afterwards, with what it has read in the shared folder",
    async () => {
      const bootedAt = Date.now() / 1000;
      await laptop.boot();
      for (const member of MEMBERS) {
        const said = await laptop.run(as(member, `fetch train --to ~/${member}-result`));
        const [at, who, data, gpu = ""] = resultIn(`${member}-result`);
        assert.deepEqual([who, data], [member, "the lab's data"], said);
        assert.match(gpu, /4090/);
        starts.push(Number(at));
      }
      assert.ok(Math.max(...starts) <= bootedAt);
    },
  );

  await t.test("has started the runs in the order of their submission", () => {
    assert.deepEqual(
      starts,
      [...new Set(starts)].toSorted((one, other) => one - other),
    );
  });

  await t.test("has let a task reach the lab's ports, and no others", async () => {
    const log = await laptop.run(as(HOLDER, "logs hold"));
    const answers = TARGETS.map((target) => new RegExp(`${target} HTTP/1.1 (\\d+)`).exec(log)?.[1]);
    assert.deepEqual(answers, ["200", "200", "403", "403"], log);
  });

  await t.test(
    "releases an idle shell for a waiting run, keeps one in use, and stops a run without load",
    (t) => releaseIdleShell(t, workstation, laptop),
  );

  await t.test("admits a member and hands out a result through a proxy, with no other route", async () => {
    const relay = await lan.machine("gpu2");
    writeFileSync(join(relay.home, "project/proxy.conf"), "Port 3128\nBasicAuth ada secret\nLogLevel Info\n");
    await relay.start(`exec ${await installTinyproxy()} -d -c proxy.conf`).until(/Accepting connections/);
    await laptop.run(`ip route add unreachable ${workstation.address}`);
    const invited = await workstation.json("market invite --name eve --credits 1");
    const joining = as("eve", `market join ${invited.invitation} --yes`);
    const proxy = (login: string): string =>
      `https_proxy=http://${login}@${relay.address}:3128 no_proxy= NO_PROXY=`;
    assert.match(await laptop.run(`${proxy("ada:wrong")} ${joining}`, 1), /The proxy \S+ refuses/);
    await laptop.run(`${proxy("ada:secret")} ${joining}`);
    await laptop.run(`${proxy("ada:secret")} ${as("bo", "fetch train --to ~/from-home")}`);
    assert.equal(resultIn("from-home")[1], "bo");
  });

  await t.test("keeps the shared folders' files when the workstation leaves", async () => {
    const list = () => workstation.run("find /mnt -type f -size +0 | sort");
    const before = await list();
    await until("the end of all leases", async () => (await leases()).length === 0, { intervalMs: 2_000 });
    await workstation.run("dekuper node leave --yes");
    assert.equal(await list(), before);
    assert.equal(before.trim().split(" ").length, 18);
  });
});
