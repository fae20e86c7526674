/** What tests and benchmarks need of a managed run, through the command. */
import { copyFile, mkdtemp } from "node:fs/promises";
import { join } from "node:path";
import { start } from "./command-line.ts";
import type { NetworkFixture } from "./network-fixture.ts";

type Env = Readonly<Record<string, string>>;

/** Returns the environment of a machine that has only a consumer's key. */
export async function otherMachine({
  state,
  stateDir,
}: Pick<NetworkFixture, "state" | "stateDir">): Promise<Env> {
  const folder = await mkdtemp(state.path("machine-"));
  await copyFile(join(stateDir, "network.json"), join(folder, "network.json"));
  return { DEKUPER_STATE: folder };
}

/** Waits until the log of a run or of a controller has this. */
export async function untilLogged(run: string, pattern: RegExp, env: Env): Promise<void> {
  const logs = start("dekuper", ["logs", run, "--follow"], env);
  await logs.until(pattern).finally(() => logs.child.kill("SIGKILL"));
}

export const COPIED = /has a copy of the checkpoint/;

/** Returns the most memory that the controller's process has had, in MiB. */
export async function peakMiBOf(controller: string, env: Env): Promise<number> {
  const shell = start(
    "dekuper",
    ["shell", controller, "--", "sh", "-c", "grep -h VmHWM /proc/[0-9]*/status"],
    env,
  );
  await shell.until(/VmHWM/);
  await shell.ended;
  return Math.ceil(
    Math.max(...[...shell.stdout().matchAll(/(\d+) kB/g)].map(([, kiB]) => Number(kiB))) / 1024,
  );
}
