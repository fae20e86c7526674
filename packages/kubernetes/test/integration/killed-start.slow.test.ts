import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { lockHolder } from "../../../protocol/src/node/host/index.ts";
import { clusterStatus, startCluster, stopCluster } from "../../src/index.ts";
import { clusterLayout } from "../../src/layout.ts";
import { readJson, type SupervisorStatus } from "../../src/settings.ts";
import { eventually } from "../processes.ts";
import { cacheDir } from "./cluster-fixture.ts";
import { leftoversOf, machineChanges, machineState } from "./leftovers.ts";
import { makeTestFolder } from "./test-folder.ts";

const folder = makeTestFolder();
const stateDir = join(folder, "cluster");
const layout = clusterLayout(stateDir);
const options = { name: "killed", stateDir, cacheDir, images: ["busybox"] as const };
const machine = machineState();
const COMMAND = fileURLToPath(new URL("../../../../devnet/kubernetes/src/main.ts", import.meta.url));

const isRunning = (component: string): boolean => {
  const status = readJson<SupervisorStatus>(layout.statusFile);
  return status?.components.some(({ name, pid }) => name === component && pid !== undefined) ?? false;
};

/** Steps of a start, each told by what it leaves. */
const MOMENTS: Record<string, () => boolean> = {
  "its supervisor starts": () => lockHolder(layout.supervisorLock) !== undefined,
  "its API server starts": () => isRunning("kube-apiserver"),
};

/** Starts a cluster by the command, as a person does. */
function runUp(): ChildProcess {
  return spawn(process.execPath, [COMMAND, "up", "--state", stateDir, "--name", "killed"], {
    stdio: "ignore",
  });
}

async function startAndKillWhen(
  what: string,
  hasCome: () => boolean,
  withSupervisor: boolean,
): Promise<void> {
  const command = runUp();
  const ended = new Promise((resolve) => command.once("exit", resolve));
  await eventually(what, hasCome, 2);
  command.kill("SIGKILL");
  const supervisor = lockHolder(layout.supervisorLock);
  if (withSupervisor && supervisor) {
    process.kill(supervisor.pid, "SIGKILL");
    await eventually("the supervisor's end", () => lockHolder(layout.supervisorLock) === undefined, 2);
  }
  await ended;
}

describe("a start that does not go its way", () => {
  after(async () => {
    await stopCluster(stateDir, { remove: true });
    rmSync(folder, { recursive: true, force: true });
  });

  for (const [what, hasCome] of Object.entries(MOMENTS)) {
    it(`and is killed when ${what}, is undone by a stop`, async () => {
      await startAndKillWhen(what, hasCome, true);
      await stopCluster(stateDir, { remove: true });
      assert.deepEqual(await leftoversOf(stateDir), []);
      assert.equal(existsSync(stateDir), false);
    });
  }

  it("and is killed without its supervisor, is undone by a stop too", async () => {
    await startAndKillWhen("the network", () => existsSync(layout.netnsPath), false);
    await stopCluster(stateDir, { remove: true });
    // A supervisor that was on its way must not come to life now.
    await delay(1000);
    assert.deepEqual(await leftoversOf(stateDir), []);
    assert.equal(existsSync(stateDir), false);
  });

  it("and is killed, is followed by one that succeeds, and by no second one at the same time", async () => {
    await startAndKillWhen("the kubelet", () => isRunning("kubelet"), true);
    const results = await Promise.allSettled([startCluster(options), startCluster(options)]);
    const refusals = results.flatMap((result) => (result.status === "rejected" ? [result.reason.code] : []));
    assert.deepEqual(refusals, ["CLUSTER_RUNS"]);
    assert.equal((await clusterStatus(stateDir)).phase, "ready");
    await stopCluster(stateDir);
    assert.deepEqual(await leftoversOf(stateDir), []);
  });

  it("because its caller gives it up, leaves nothing", async () => {
    const cancel = new AbortController();
    const starting = startCluster({ ...options, signal: cancel.signal });
    starting.catch(() => undefined);
    await eventually("the API server", () => isRunning("kube-apiserver"), 2);
    cancel.abort();
    await assert.rejects(starting, { name: "AbortError" });
    assert.deepEqual(await leftoversOf(stateDir), []);
    assert.deepEqual(machineChanges(machine), []);
  });
});
