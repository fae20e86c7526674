/** What a workstation installs outside its folder: its unit, and a `dekuper` on sudo's PATH. */

import { chmodSync, existsSync, lstatSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { delimiter, isAbsolute, join, resolve } from "node:path";
import { SLICE } from "@dekuper/kubernetes";
import { shellQuote } from "@dekuper/protocol";
import { isAlive, lockHolder, terminate } from "@dekuper/protocol/host";
import {
  WORKSTATION_UNIT,
  type WorkstationFiles,
  workstationFiles,
  writePrivateFile,
} from "../../../cli/src/plugin-api.ts";
import { dekuperCommand, inheritedEnv, Service } from "../service/service.ts";
import type { Unit } from "../service/unit.ts";
import { otherWriters } from "./machine.ts";

/** How long runs may take to save when the unit stops. systemd forces a shutdown that takes half an hour. */
export const SAVE_TIMEOUT_MS = 20 * 60_000;
const STOP_TIMEOUT_MS = SAVE_TIMEOUT_MS + 90_000;
const SYSTEM_PATH = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"];
const LAUNCHER_HEAD = "#!/bin/sh\n# Written by `dekuper node join`, and removed by `dekuper node leave`.\n";

export const serviceOf = (env: NodeJS.ProcessEnv): Service =>
  new Service(WORKSTATION_UNIT, { env, folder: workstationFiles(env).service });

export const serviceLockOf = (files: WorkstationFiles): string => join(files.service, "serve.lock");

/** Lets only one join or leave work at a time. */
export const setupLockOf = (files: WorkstationFiles): string => join(files.service, "setup.lock");

export function unitOf(env: NodeJS.ProcessEnv, hasOwnCluster = false): Unit {
  return {
    name: WORKSTATION_UNIT,
    description: "Dekuper: this machine's node in its lab",
    command: dekuperCommand("node", "serve"),
    env: { ...inheritedEnv(env), PATH: rootPath(env), DEKUPER_NODE_DIR: workstationFiles(env).folder },
    // Runs can save only while the owner's Kubernetes is up, whatever its units are called.
    ...(hasOwnCluster && { after: "multi-user.target" }),
    settings: {
      Slice: SLICE,
      TasksMax: "infinity",
      LimitNOFILE: "1048576",
      TimeoutStopSec: String(STOP_TIMEOUT_MS / 1000),
    },
  };
}

/** Returns the PATH without the folders that npm adds, and those into which another account could put a program. */
export function rootPath({ PATH = "" }: NodeJS.ProcessEnv): string {
  const safe = PATH.split(delimiter).filter(
    (folder) => isAbsolute(folder) && !folder.includes("/node_modules/") && otherWriters(folder).length === 0,
  );
  return [...new Set([...safe, ...SYSTEM_PATH])].join(delimiter);
}

/** Also stops a `dekuper node serve` that somebody started by hand. */
export async function stopService(env: NodeJS.ProcessEnv): Promise<void> {
  await serviceOf(env).stop();
  const holder = lockHolder(serviceLockOf(workstationFiles(env)));
  if (holder !== undefined) await terminate(holder.pid, () => isAlive(holder), STOP_TIMEOUT_MS);
}

const commandPath = (env: NodeJS.ProcessEnv): string =>
  resolve(env.DEKUPER_UNIT_DIR || "/usr/local/bin", "dekuper");

/** Says what the owner must know if the `dekuper` on sudo's PATH will not be the launcher. */
export function commandWarning(env: NodeJS.ProcessEnv): string | undefined {
  const [path, [, own]] = [commandPath(env), dekuperCommand()];
  if (launcherPath(env) !== undefined) return undefined;
  if (!existsSync(path) || realpathSync(path) !== own)
    return `${path} is another installation, and stays. For the node commands, run ${own} instead.`;
  return env.DEKUPER_NODE_DIR
    ? `Each node command will need DEKUPER_NODE_DIR, unless you delete ${path} and let the join write it.`
    : undefined;
}

/** Returns where the launcher goes, or undefined if another `dekuper` is there. */
export function launcherPath(env: NodeJS.ProcessEnv): string | undefined {
  const path = commandPath(env);
  const found = lstatSync(path, { throwIfNoEntry: false });
  return found === undefined || (found.isFile() && readFileSync(path, "utf8").startsWith(LAUNCHER_HEAD))
    ? path
    : undefined;
}

export function installLauncher(env: NodeJS.ProcessEnv): void {
  const path = launcherPath(env);
  if (path === undefined) return;
  const [node, command] = dekuperCommand().map(shellQuote);
  writePrivateFile(
    path,
    `${LAUNCHER_HEAD}[ -n "$DEKUPER_NODE_DIR" ] || export DEKUPER_NODE_DIR=${shellQuote(workstationFiles(env).folder)}
node=${node}
[ -x "$node" ] || node=node # Other accounts cannot read root's cache.
exec "$node" ${command} "$@"
`,
  );
  chmodSync(path, 0o755);
}

export function removeLauncher(env: NodeJS.ProcessEnv): void {
  const path = launcherPath(env);
  if (path !== undefined) rmSync(path, { force: true });
}
