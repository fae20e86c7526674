/** The unit that runs a lab's server. */
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { DekuperError, pinnedFetch } from "@dekuper/protocol";
import type { CommandContext } from "../../../cli/src/plugin-api.ts";
import { serverOf } from "../membership/invitations.ts";
import { dekuperCommand, inheritedEnv, Service } from "../service/service.ts";
import { checkWriters } from "../workstation/machine.ts";
import { UNIT_FILE_NAME } from "../workstation/systemd.ts";
import { rootPath } from "../workstation/unit.ts";
import { isLoopback, portOf } from "./address.ts";
import { type Lab, labsFolder, pathIn } from "./lab-folder.ts";
import { listen } from "./server.ts";

const PROBE_TIMEOUT_MS = 20_000;
const POLL_MS = 250;

const isRoot = (): boolean => process.getuid?.() === 0;
const unitName = (name: string): string => `dekuper-market-${name}`;

export function serviceOf({ name, folder }: Pick<Lab, "name" | "folder">, env: NodeJS.ProcessEnv): Service {
  return new Service(unitName(name), { env, folder: pathIn(folder, "service") });
}

/** Throws unless this machine can run the unit, and no other account could become root through it. */
export function checkMachine({ env, out }: CommandContext): void {
  if (process.platform !== "linux")
    throw new DekuperError("USAGE", "A lab's server needs Linux.", {
      hint: "Run this on one of the workstations.",
    });
  const yours = isRoot()
    ? checkWriters([...dekuperCommand(), defaultCacheDir(env), labsFolder(env)], env)
    : [];
  if (yours.length > 0)
    out.warn(
      `Root will rely on ${yours.join(" and ")} at each boot, so any program of your account could become root.`,
    );
}

export async function requireFreePort(url: string): Promise<void> {
  const server = createServer((socket) => socket.destroy());
  await listen(server, url);
  await server[Symbol.asyncDispose]();
}

/** Installs the unit, starts it anew, and waits until it answers on this machine. */
export async function startService(
  lab: Lab,
  { env, out, progress, signal }: CommandContext,
): Promise<Service> {
  const service = serviceOf(lab, env);
  progress.step("starting the server");
  await service.stop();
  await requireFreePort(lab.url);
  const { warnings } = await service.install({
    name: unitName(lab.name),
    description: `Dekuper market ${lab.name}`,
    command: dekuperCommand("market", "serve", lab.folder),
    env: { ...inheritedEnv(env), ...(isRoot() && { PATH: rootPath(env) }) },
    // At a shutdown, a node on this machine still needs the chain to end its runs' billing.
    before: UNIT_FILE_NAME,
    // The server restarts a geth that ran out of memory.
    settings: { UMask: "0077", NoNewPrivileges: "yes", OOMPolicy: "continue" },
  });
  const local = isLoopback(lab.url) ? lab.url : new URL(`https://127.0.0.1:${portOf(lab.url)}`).origin;
  while ((await whyUnreachable(lab, local)) !== undefined) {
    if (!(await service.isRunning()))
      throw new DekuperError(
        "COMPONENT_FAILED",
        `The lab's server did not start:\n${await service.lastLines()}`,
        {
          hint: `\`${service.logHint}\` shows its log. Remove the cause, and repeat this command.`,
        },
      );
    await sleep(POLL_MS, undefined, { signal });
  }
  progress.done();
  for (const warning of warnings) out.warn(warning);
  return service;
}

/** Returns undefined if the lab's server answers at `origin`. */
export async function whyUnreachable(lab: Lab, origin = lab.url): Promise<string | undefined> {
  const fetch = pinnedFetch(origin, serverOf(lab).fingerprint);
  try {
    await (await fetch(`${origin}/network.json`, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })).json();
    return undefined;
  } catch (error) {
    const { message, code = "no answer" } = ((error as Error).cause ?? error) as NodeJS.ErrnoException;
    return message.replace(/\.$/, "") || code;
  }
}
