import assert from "node:assert/strict";
import { once } from "node:events";
import {
  appendFileSync,
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
} from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import { loadConfig, readDrain } from "@dekuper/node";
import type { Network } from "@dekuper/protocol";
import { loadOwnNode } from "../../../cli/src/commands/node/own-node.ts";
import { workstationFiles } from "../../../cli/src/commands/node/workstation.ts";
import type { CommandContext } from "../../../cli/src/context/context.ts";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { checkGpuPrice } from "../../../oracle/src/monitoring/doctor/cluster-facts.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { outputHere, runHere } from "../../../test/kit/in-process.ts";
import { unless } from "../../../test/lib/needs.ts";
import { dekuperCommand } from "../../src/service/service.ts";
import { awaitCurrentKubernetes, gainOfRestart, registryOf } from "../../src/workstation/cluster.ts";
import { previewConfig, updatePrograms, writeConfig } from "../../src/workstation/config.ts";
import { describeSelfTest } from "../../src/workstation/join.ts";
import {
  checkCapacity,
  checkFolder,
  checkPorts,
  checkWriters,
  reserveOf,
} from "../../src/workstation/machine.ts";
import { serviceVariables, type WorkstationRecord, writeRecord } from "../../src/workstation/record.ts";
import { commandWarning, installLauncher, removeLauncher, unitOf } from "../../src/workstation/unit.ts";

const GIB = 2 ** 30;
const DISK = { sizeBytes: 1000 * GIB, freeBytes: 100 * GIB, type: 0xef53 };
const OWNER = `0x${"1".repeat(40)}` as const;
const PROGRAMS = {
  kubeconfig: "/cluster/kubeconfig",
  agentImage: `localhost/agent@sha256:${"2".repeat(64)}`,
  linksProgram: "/cache/internet",
};
const RECORD: WorkstationRecord = {
  version: 1,
  reserve: reserveOf(64 * GIB, DISK),
  expects: { gpus: true, internet: true },
  env: {},
};

async function aWorkstation() {
  const env = {
    DEKUPER_NODE_DIR: scratchFolder({ "keystore.json": JSON.stringify({ address: OWNER }) }),
    DEKUPER_UNIT_DIR: scratchFolder(),
    DEKUPER_ORACLE_HTTP_PORT: String(await freePort()),
  };
  const files = workstationFiles(env);
  mkdirSync(files.state);
  writeRecord(files, RECORD);
  writeConfig(files, RECORD, { name: "gpu2", owner: OWNER }, PROGRAMS);
  return { files, env, stateDir: scratchFolder() };
}

describe("the check of a machine", () => {
  it("leaves the owner a quarter of the memory, between 2 and 16 GiB", () => {
    assert.deepEqual(
      [4, 32, 512].map((size) => reserveOf(size * GIB, DISK).memoryBytes / GIB),
      [2, 8, 16],
    );
  });

  it("refuses a full disk, a network disk and too little memory", () => {
    checkCapacity("/node", 8 * GIB, DISK);
    assert.throws(() => checkCapacity("/node", 8 * GIB, { ...DISK, freeBytes: 29 * GIB }), {
      code: "DISK_FULL",
    });
    assert.throws(() => checkCapacity("/node", 8 * GIB, { ...DISK, type: 0x6969 }), /NFS/);
    assert.throws(() => checkCapacity("/node", 2 * GIB, DISK), /of memory/);
  });

  it("takes a folder with former keys, but none with files that a leave could delete", () => {
    const check = (name: string) =>
      checkFolder(workstationFiles({ DEKUPER_NODE_DIR: scratchFolder({ [name]: "" }) }));
    check("keystore.json");
    assert.throws(() => check("cluster/thesis.tex"), /other files, such as "cluster"/);
  });

  it("names a port that is in use", async () => {
    await using server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    await assert.rejects(checkPorts([port]), new RegExp(`port ${port}, which is in use`));
  });

  it("lets root run only a clone of its own, or of the account that called sudo", {
    skip: unless("root"),
  }, () => {
    const home = scratchFolder({ "clone/file": "" });
    const clone = join(home, "clone");
    assert.deepEqual(checkWriters([clone], {}), []);
    chownSync(home, 1000, 100);
    assert.deepEqual(checkWriters([clone], { SUDO_UID: "1000" }), [clone]);
    assert.throws(() => checkWriters([clone], { SUDO_UID: "1001" }), /another account can change/);
    assert.ok(!unitOf({ PATH: `${clone}:/usr/bin` }).env?.PATH?.includes(clone));
    chmodSync(home, 0o770);
    assert.throws(
      () => checkWriters([clone], { SUDO_UID: "1000", SUDO_GID: "100" }),
      /another account can change/,
    );
  });

  it("refuses an open market", () => {
    assert.throws(() => registryOf({ images: {} } as Network), /only a lab/);
  });
});

describe("a workstation's settings", () => {
  it("keep the owner's edits through later joins and boots", async () => {
    const { files } = await aWorkstation();
    appendFileSync(files.config, "maxDuration: 12h # mine\n");
    writeConfig(files, { ...RECORD, flags: { cpuRate: "0.5" } }, { owner: OWNER }, PROGRAMS);
    updatePrograms(files, { ...PROGRAMS, linksProgram: "/cache/newer" });
    const { rates, links, provider, owner } = loadConfig(files.config, {});
    assert.deepEqual(
      [rates, links.program, provider, owner],
      [{ gpuHour: 1_000_000n, vCpuHour: 500_000n }, "/cache/newer", "gpu2", OWNER],
    );
    assert.match(readFileSync(files.config, "utf8"), /^maxDuration: 12h # mine$/m);
  });

  it("refuse a wrong flag before anything is written", () => {
    const files = workstationFiles({ DEKUPER_NODE_DIR: scratchFolder() });
    assert.throws(() => previewConfig(files, { ...RECORD, flags: { gpuRate: "0" } }), /--gpu-rate/);
    for (const address of ["127.0.1.1", "10.0.0.300", "gpu2:4001"])
      assert.throws(() => previewConfig(files, { ...RECORD, flags: { address } }), /--address/);
    assert.equal(
      previewConfig(files, { ...RECORD, flags: { address: "gpu2" } }).announce[0],
      "/dns4/gpu2/tcp/4001",
    );
  });

  it("keep a proxy's password out of the unit", () => {
    const env = { https_proxy: "http://me:secret@proxy.example:3128" };
    assert.doesNotMatch(JSON.stringify(unitOf(env)), /secret/);
    assert.deepEqual(serviceVariables({ ...env, DEKUPER_KEY: "0x1", DEKUPER_REAL_GPUS: "" }), env);
  });
});

it("a cluster restarts for a late or updated driver, but not for a missing one", () => {
  const gpus = { count: 1, product: "RTX-4090", memoryMiB: 24_564, cuda: "12.8" };
  const [without, working] = [{ internet: true }, { internet: true, gpus }];
  assert.match(gainOfRestart(without, working) ?? "", /driver/);
  assert.match(gainOfRestart(working, { internet: true, gpus: { ...gpus, cuda: "13.0" } }) ?? "", /driver/);
  assert.match(gainOfRestart({ internet: false }, without) ?? "", /network/);
  const workstation = { memoryBytes: 1, diskBytes: 1 };
  assert.match(gainOfRestart(without, { ...without, workstation }) ?? "", /reserve/);
  assert.deepEqual(
    [gainOfRestart(working, working), gainOfRestart(working, without)],
    [undefined, undefined],
  );
});

it("a failed build of a newer Kubernetes is reported and tried again, until the service stops", async () => {
  const [lines, stop] = [[] as string[], new AbortController()];
  const task = { onProgress: (line: string) => lines.push(line), signal: stop.signal };
  const build = async () => (lines.length < 2 ? assert.fail("No proxy answers.") : "bin");
  assert.equal(await awaitCurrentKubernetes(task, build, 1), "bin");
  assert.match(
    lines.join("\n"),
    /^(The cluster keeps its older Kubernetes for now\. No proxy answers\.\n?){2}$/,
  );
  const failing = awaitCurrentKubernetes({ ...task, onProgress: () => stop.abort() }, async () =>
    assert.fail(),
  );
  assert.equal(await failing, undefined);
});

describe("the command on a workstation", () => {
  it("finds the node without flags, and suggests sudo", async () => {
    const here = await aWorkstation();
    assert.match(await outputHere(here, "node", "drain", "--by", "now"), /sudo dekuper node resume$/m);
    assert.notEqual(readDrain(here.files.state)?.by, undefined);
    await outputHere(here, "node", "resume");
    assert.equal(readDrain(here.files.state), undefined);
    assert.match((await runHere(["node", "start"], here)).stderr, /systemctl restart dekuper-node/);
    assert.match(
      (await runHere(["node", "drain", "--config", "other.yaml"], here)).stderr,
      /other\.yaml cannot be read: there is no such file.*\n.*workstation/,
    );
  });

  it("warns of missing GPUs only if the machine had some", async (t) => {
    const { files, env } = await aWorkstation();
    const node = await loadOwnNode({ env } as unknown as CommandContext, files.config);
    const gpuWarnings = [{ words: checkGpuPrice(false, node.config.rates)?.detail }, { words: "too hot" }];
    t.mock.method(globalThis, "fetch", async () => Response.json({ node: node.address, gpuWarnings }));
    assert.deepEqual((await node.status())?.gpuWarnings, gpuWarnings);
    writeRecord(files, { ...RECORD, expects: { gpus: false, internet: true } });
    assert.deepEqual((await node.status())?.gpuWarnings, [{ words: "too hot" }]);
  });

  it("shows a pending endorsement as a wait", () => {
    assert.match(describeSelfTest({ reason: "not-endorsed", words: "refused" }, []) ?? "", /^waiting/);
  });

  it("tells another account to use sudo", { skip: unless("root") }, async (t) => {
    const here = await aWorkstation();
    await outputHere(here, "node", "resume"); // loads the command's modules, which only root may be able to read
    chmodSync(here.files.folder, 0o711);
    process.seteuid?.(65_534);
    t.after(() => process.seteuid?.(0));
    assert.match((await runHere(["node", "drain"], here)).stderr, /`sudo dekuper node drain`/);
  });

  it("neither replaces nor removes a dekuper that the owner installed", () => {
    const env = { DEKUPER_UNIT_DIR: scratchFolder({ dekuper: "theirs" }) };
    installLauncher(env);
    removeLauncher(env);
    assert.equal(readFileSync(join(env.DEKUPER_UNIT_DIR, "dekuper"), "utf8"), "theirs");
    assert.match(commandWarning(env) ?? "", /another installation/);
    const linked = scratchFolder();
    symlinkSync(dekuperCommand()[1] ?? "", join(linked, "dekuper"));
    assert.equal(commandWarning({ DEKUPER_UNIT_DIR: linked }), undefined);
  });

  it("leaves after a join that did not finish", { skip: unless("root") }, async () => {
    const env = {
      DEKUPER_NODE_DIR: scratchFolder({ "keystore.json": "" }),
      DEKUPER_UNIT_DIR: scratchFolder(),
    };
    const [files, here] = [workstationFiles(env), { env, stateDir: scratchFolder() }];
    writeRecord(files, RECORD);
    await outputHere(here, "node", "leave");
    assert.deepEqual([files.record, files.keystore].map(existsSync), [false, true]);
    assert.match((await runHere(["node", "leave"], here)).stderr, /has not joined/);
  });
});
