/** The life of a workstation with two cards on the stand-in driver: from a refused join, through a reboot, to its owner's cluster. */

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { clusterLayout, clusterStatus, defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { shellQuote } from "@dekuper/protocol";
import { lockHolder } from "@dekuper/protocol/host";
import { workstationFiles } from "../../cli/src/commands/node/workstation.ts";
import { parseUnit } from "../../lab/src/service/unit.ts";
import { registryOf } from "../../lab/src/workstation/cluster.ts";
import { serviceLockOf, serviceOf } from "../../lab/src/workstation/unit.ts";
import { loadConfig, networkOf, readDrain, readHoldings } from "../../oracle/src/index.ts";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { useStandInDriver } from "../gpu/driver/stand-in.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import type { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { calling } from "./calling.ts";
import { Lan } from "./lan.ts";

await enterNewNetwork(async () => {
  await useStandInDriver();
  await bundleCommand(undefined);
  await Promise.all([
    prepareCluster({ cacheDir: defaultCacheDir(), images: ["busybox", "torch", "dekuper"] }),
    ensureGeth(),
  ]);
});

const NVIDIA_SMI = "/usr/bin/nvidia-smi";
const NEW_ADDRESS = "192.168.77.99";
const TASK = {
  name: "hold",
  image: "busybox",
  command: 'trap "exit 0" TERM; echo note > /notes/note; nvidia-smi -L; sleep 3000 & wait',
  volumes: { notes: "/notes" },
  resources: { gpu: 1, cpu: 1, memory: "256Mi", storage: "256Mi", duration: "1h" },
};
const SAVER = {
  name: "saver",
  image: "busybox",
  command: `cd "$CHECKPOINT_DIR"; cat note && exit; trap 'echo saved at $((6 * 7)) > note; exit 1' TERM; echo begun; sleep 3000 & wait`,
  resources: { cpu: 1, memory: "256Mi", storage: "256Mi", duration: "1h" },
};

it("a workstation", { timeout: 1_800_000 }, async (t) => {
  await using lan = new Lan();
  const [founder, machine, member] = [
    await lan.machine("gpu1"),
    await lan.machine("gpu2"),
    await lan.machine("laptop"),
  ];
  const files = workstationFiles(machine.env);
  const { invitation } = await founder.json("market create lab --host gpu1.example.org --no-app --yes");
  await member.run(
    `dekuper --yes market join ${(await founder.json("market invite --name student --credits 50")).invitation}`,
  );
  writeFileSync(join(member.home, "project/task.yaml"), JSON.stringify(TASK));

  let service: Program | undefined;
  const startUnit = (): Program => {
    const { command, env } = parseUnit(readFileSync(serviceOf(machine.env).file, "utf8"));
    const words = [...Object.entries(env).map((pair) => pair.join("=")), ...command];
    service = machine.start(`exec env -i ${words.map(shellQuote).join(" ")}`, { cwd: "/" });
    return service;
  };
  const answering = async (line: string, answer: string, exitCode: number): Promise<string> => {
    const program = machine.start(line, { hasTerminal: true });
    await program.until(/\[y\/N\]/);
    program.type(`${answer}\n`);
    return program.said(exitCode);
  };
  const supervisor = async () => (await clusterStatus(files.cluster)).supervisorPid ?? assert.fail();
  const untilStarts = (count: number) =>
    until(
      `start ${count} of the run`,
      async () => (await member.run("dekuper logs || true")).match(/GPU 0: .*?4090/g)?.length === count,
      { intervalMs: 5_000, context: () => service?.tail() ?? "" },
    );
  const step = async (name: string, work: () => Promise<void>): Promise<void> => {
    let hasPassed = false;
    await t.test(name, async () => {
      await work();
      hasPassed = true;
    });
    assert.ok(hasPassed, service?.tail() ?? (await serviceOf(machine.env).lastLines()));
  };

  await step("says what a join would change, and changes nothing without a yes", async () => {
    const said = await answering(`dekuper node join ${invitation}`, "n", 1);
    assert.match(said, /sells 2x \S*RTX-4090 .*you keep .*dekuper-node\.service .*4001, 4002, 4003, 4004/);
    assert.deepEqual([existsSync(files.folder), readdirSync(machine.unitDir)], [false, []]);
  });

  let node = "";
  await step("continues a join that a power cut interrupted, with its invitation and flags", async () => {
    const first = machine.start(`dekuper node join ${invitation} --gpu-rate 3 --yes`);
    await first.untilFound("a starting cluster", () => existsSync(clusterLayout(files.cluster).kubeconfig));
    await machine.cutPower();
    await machine.boot();
    assert.deepEqual((await founder.json("market members")).nodes, []);
    // The launcher knows the node's folder by itself.
    assert.match(
      await machine.run("DEKUPER_NODE_DIR= ~/units/dekuper node status", 1),
      /not finished joining/,
    );
    const joined = await machine.json("node join --yes");
    assert.deepEqual(
      [joined.name, joined.address, loadConfig(files.config, {}).rates.gpuHour],
      ["gpu2", machine.address, 3_000_000n],
    );
    assert.ok(!readFileSync(files.record, "utf8").includes(invitation));
    node = joined.node;
  });

  await step("sells its cards, and is not upgraded under a run", async () => {
    assert.match(await machine.run("dekuper node status"), /machines .*2x .*4090.* isolation user-namespace/);
    await member.run("dekuper run task.yaml --yes --detach");
    await untilStarts(1);
    // Nothing shall move or fetch the run.
    await member.cutPower();
    await member.boot();
    assert.match(await machine.run("dekuper node join --yes", 1), /would interrupt 1 run/);
  });

  await step("keeps its cluster when only the daemon is killed", async () => {
    const before = await supervisor();
    process.kill(lockHolder(serviceLockOf(files))?.pid ?? assert.fail(), "SIGKILL");
    await startUnit().until(/oracle-started/);
    assert.equal(await supervisor(), before);
  });

  await step("restarts the run after a boot with another address and a late driver", async () => {
    await machine.cutPower();
    renameSync(NVIDIA_SMI, `${NVIDIA_SMI}.late`);
    await machine.boot(NEW_ADDRESS);
    const booted = startUnit();
    await booted.until(/Waiting for NVIDIA's driver/);
    renameSync(`${NVIDIA_SMI}.late`, NVIDIA_SMI);
    await booted.until(/oracle-started/);
    await untilStarts(2);
    assert.match(await machine.run("dekuper node status"), new RegExp(`reached at ${NEW_ADDRESS}`));
  });

  await step("ends its runs for a leave, and names what members would lose", async () => {
    await answering("dekuper node leave", "n", 1);
    assert.deepEqual([readDrain(files.state), readHoldings(files.state).runs.length], [undefined, 1]);
    assert.match(await machine.run("dekuper node leave --yes", 1), /newest work of 1 run/);
    const run = readHoldings(files.state).results[0]?.taskId.slice(0, 10);
    assert.match(
      await answering("dekuper node leave", "n", 1),
      new RegExp(`unfetched result ${run} .*volume of .* ${run}`),
    );
  });

  await step("starts a cluster again whose supervisor was killed", async () => {
    process.kill(await supervisor(), "SIGKILL");
    await service?.until(/oracle-started.*oracle-started/s);
    assert.equal((await clusterStatus(files.cluster)).phase, "ready");
  });

  const registry = registryOf(networkOf(loadConfig(files.config, {})));
  await step("leaves nothing but its keys", async () => {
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

  await step("can be the founder's own machine, which sells CPUs if it has no card", async () => {
    const { invitation: own } = await founder.json("market invite --node");
    const said = await founder
      .start(`DEKUPER_REAL_GPUS=none dekuper node join ${own} --yes`, { hasTerminal: true })
      .said();
    assert.match(said, new RegExp(`sells CPUs only .*takes orders at ${founder.address}`));
    await founder.run("dekuper node leave --yes");
    assert.deepEqual(readdirSync(founder.unitDir), ["dekuper-market-lab.service"]);
  });

  /** The daemon restarts during an outage of the chain, and is stopped while it waits. */
  const saveWhileFounderIsOff = async (): Promise<void> => {
    writeFileSync(join(member.home, "project/saver.yaml"), JSON.stringify(SAVER));
    await member.run("dekuper run saver.yaml --yes --wait --to saved --detach");
    await until("the command", async () => /begun/.test(await member.run("dekuper logs saver || true")));
    await member.cutPower();
    await founder.cutPower();
    process.kill(lockHolder(serviceLockOf(files))?.pid ?? assert.fail(), "SIGKILL");
    const waiting = startUnit();
    await waiting.until(/RPC_UNAVAILABLE/);
    process.kill(lockHolder(serviceLockOf(files))?.pid ?? assert.fail(), "SIGTERM");
    assert.match(await waiting.said(), /snapshot-taken.*The runs have saved/);

    await founder.boot();
    founder.start("exec dekuper market serve");
    await startUnit().until(/oracle-started/);
    await member.boot();
    assert.match(await member.run("dekuper attach saver"), /saved at 42/);
    await until("the end of the lease", () => readHoldings(files.state).runs.length === 0);
  };

  await step(
    "joins again on its owner's cluster, lets its runs save without the chain, and spares it at a leave",
    async () => {
      const { stateDir, kubeconfig } = clusterLayout(join(machine.home, "own"));
      try {
        await machine.run(
          calling("src/index.ts", "startCluster", {
            name: "own",
            stateDir,
            cacheDir: defaultCacheDir(),
            images: [],
            registry,
          }),
        );
        const joining = machine.start(
          `dekuper --json node join ${invitation} --kubeconfig ${kubeconfig} --yes`,
        );
        assert.equal((await joining.json()).node, node);
        assert.match(joining.stderr(), /copy \S+certs\.d\/lab\.dekuper\.internal/);
        assert.match(joining.stderr(), /config_path/);
        assert.equal(existsSync(files.cluster), false);
        assert.match(await machine.run("dekuper node share /mnt", 1), /join again without --kubeconfig/);
        await machine.run("dekuper node withdraw all --yes");
        assert.match(readFileSync(serviceOf(machine.env).file, "utf8"), /^After=multi-user.target$/m);
        await saveWhileFounderIsOff();
        await founder.cutPower();
        assert.match(await machine.run("dekuper node status", 1), /waits for it.*runs 0 active/);
        await machine.run("dekuper node leave --yes");
        assert.equal((await clusterStatus(stateDir)).phase, "ready");
      } finally {
        await machine.run(calling("src/index.ts", "stopCluster", stateDir));
      }
    },
  );
});
