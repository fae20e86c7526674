import { homedir } from "node:os";
import { join, posix, win32 } from "node:path";
import type { Network } from "@dekuper/protocol";

type Environment = Readonly<Record<string, string | undefined>>;

/** Where runs and networks are kept; `DEKUPER_STATE` moves it, so that several networks can live side by side. */
export function stateFolder(env: Environment, platform = process.platform, home = homedir()): string {
  if (env.DEKUPER_STATE) return env.DEKUPER_STATE;
  if (env.XDG_STATE_HOME || platform !== "win32")
    return posix.join(env.XDG_STATE_HOME || posix.join(home, ".local", "state"), "dekuper");
  return win32.join(env.LOCALAPPDATA || win32.join(home, "AppData", "Local"), "dekuper");
}

/** Where the runs of one deployment are kept. The block's hash is part of the name, because another chain may have the same id. */
export function runsFolder(stateDir: string, { deployment }: Pick<Network, "deployment">): string {
  const { chainId, taskRegistry, deploymentBlockHash } = deployment;
  return join(
    stateDir,
    "runs",
    `${chainId}-${taskRegistry.toLowerCase()}-${deploymentBlockHash.slice(2, 10)}`,
  );
}
