/** Starts and stops a light cluster, which outlives the process that starts it. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { KubernetesError } from "../../../packages/kubernetes/src/errors.ts";
import { readJson } from "../../../packages/kubernetes/src/settings.ts";
import {
  identify,
  isAlive,
  type ProcessIdentity,
  terminate,
} from "../../../packages/protocol/src/node/host/index.ts";
import { removeTree } from "./pods/files.ts";
import { makePodsDir } from "./pods/scratch.ts";
import { newSecret } from "./secret.ts";
import type { ClusterSettings } from "./settings.ts";

const SETTINGS_FILE = "light.json";
const PROCESS_FILE = "process.json";
const STOP_TIMEOUT_MS = 60_000;

const writePrivate = (path: string, value: unknown): void =>
  writeFileSync(path, `${JSON.stringify(value, null, 2)}\n`, { mode: 0o600 });

export const isLightCluster = (stateDir: string): boolean => existsSync(join(stateDir, SETTINGS_FILE));

/** Returns the path of the cluster's kubeconfig. Throws `CLUSTER_FAILED`. */
export async function startLightCluster(
  stateDir: string,
  options: Omit<ClusterSettings, "podsDir" | "token">,
): Promise<string> {
  mkdirSync(stateDir, { recursive: true, mode: 0o700 });
  const settings: ClusterSettings = { ...options, podsDir: await makePodsDir(), token: newSecret() };
  writePrivate(join(stateDir, SETTINGS_FILE), settings);

  const logFile = join(stateDir, "cluster.log");
  const log = openSync(logFile, "a", 0o600);
  const args = [join(import.meta.dirname, "main.ts"), join(stateDir, SETTINGS_FILE)];
  const child = spawn(process.execPath, args, { detached: true, stdio: ["ignore", log, log, "ipc"] });
  closeSync(log);
  writePrivate(join(stateDir, PROCESS_FILE), identify(child.pid ?? 0));
  const [address] = await Promise.race([once(child, "message"), once(child, "exit").then(() => [])]);
  if (address === undefined)
    throw new KubernetesError("CLUSTER_FAILED", `the light cluster ended:\n${readFileSync(logFile, "utf8")}`);
  child.disconnect();
  child.unref();

  const { name, token } = settings;
  const kubeconfig = join(stateDir, "kubeconfig");
  writePrivate(kubeconfig, {
    clusters: [
      { name, cluster: { server: `http://127.0.0.1:${address.port}`, "insecure-skip-tls-verify": true } },
    ],
    users: [{ name, user: { token } }],
    contexts: [{ name, context: { cluster: name, user: name } }],
    "current-context": name,
  });
  return kubeconfig;
}

/** Kills all pods, and removes their files. It is safe to repeat, also after the cluster was killed. */
export async function stopLightCluster(stateDir: string): Promise<void> {
  const cluster = readJson<ProcessIdentity>(join(stateDir, PROCESS_FILE));
  if (cluster) await terminate(cluster.pid, () => isAlive(cluster), STOP_TIMEOUT_MS);
  const settings = readJson<ClusterSettings>(join(stateDir, SETTINGS_FILE));
  if (settings) await removeTree(settings.podsDir);
}
