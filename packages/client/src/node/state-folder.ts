import { homedir } from "node:os";
import { join, posix, win32 } from "node:path";
import type { Network } from "@dekuper/protocol";

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the folder for run records and network files. `DEKUPER_STATE` overrides it, so that several networks can coexist. */
export function stateFolder(env: Environment, platform = process.platform, home = homedir()): string {
  if (env.DEKUPER_STATE) return env.DEKUPER_STATE;
  if (env.XDG_STATE_HOME || platform !== "win32")
    return posix.join(env.XDG_STATE_HOME || posix.join(home, ".local", "state"), "dekuper");
  return win32.join(env.LOCALAPPDATA || win32.join(home, "AppData", "Local"), "dekuper");
}

/** Returns the configuration folder, which holds the spending key. It is part of the user's roaming profile. */
export function configFolder(env: Environment, platform = process.platform, home = homedir()): string {
  if (env.XDG_CONFIG_HOME || platform !== "win32")
    return posix.join(env.XDG_CONFIG_HOME || posix.join(home, ".config"), "dekuper");
  return win32.join(env.APPDATA || win32.join(home, "AppData", "Roaming"), "dekuper");
}

/** Returns the folder for one market's runs. Its name includes the deployment block's hash, because chains can share an id. */
export function runsFolder(stateDir: string, { deployment }: Pick<Network, "deployment">): string {
  const { chainId, taskRegistry, deploymentBlockHash } = deployment;
  return join(
    stateDir,
    "runs",
    `${chainId}-${taskRegistry.toLowerCase()}-${deploymentBlockHash.slice(2, 10)}`,
  );
}
