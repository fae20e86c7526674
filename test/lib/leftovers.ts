import { existsSync, readdirSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stopCluster } from "@dekuper/kubernetes";
import { allProcesses } from "@dekuper/kubernetes/processes";
import { readOfProcess, signalProcess } from "@dekuper/protocol/host";
import { readMachine } from "../../packages/kubernetes/src/machine/machine-registry.ts";

/** How long killed processes may take to end, milliseconds. */
const KILL_MS = 15_000;

/** What still runs or lies in a local network's state folder, in words; found by /proc alone. */
export async function leftOf(stateDir: string): Promise<string[]> {
  const processes = allProcesses()
    .filter((pid) => pid !== process.pid)
    .flatMap((pid) => {
      const command = readOfProcess(pid, "cmdline").replaceAll("\0", " ");
      return command.includes(stateDir) ? [`process ${pid}: ${command.slice(0, 200)}`] : [];
    });
  const mounts = readOfProcess(process.pid, "mountinfo")
    .split("\n")
    .filter((line) => line.includes(stateDir));
  const files = existsSync(stateDir) ? readdirSync(stateDir).map((name) => `${stateDir}/${name}`) : [];
  return [...processes, ...mounts, ...files];
}

/** Kills the processes that have this folder as their temporary folder, and removes the clusters below it. */
export async function endAllOf(folder: string): Promise<void> {
  const processes = () =>
    allProcesses().filter((pid) => readOfProcess(pid, "environ").split("\0").includes(`TMPDIR=${folder}`));
  const end = Date.now() + KILL_MS;
  for (let running = processes(); running.length > 0 && Date.now() < end; running = processes()) {
    for (const pid of running) signalProcess(pid, "SIGKILL");
    await sleep(20);
  }
  for (const { stateDir } of Object.values(readMachine().clusters))
    if (stateDir.startsWith(`${folder}/`)) await stopCluster(stateDir, { remove: true });
}

/** Files below the folder that contain the text. */
export async function filesWith(folder: string, text: string): Promise<string[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  const found = await Promise.all(
    files.map(async (path) => (await readFile(path).catch(() => "")).includes(text)),
  );
  return files.filter((_, index) => found[index]);
}
