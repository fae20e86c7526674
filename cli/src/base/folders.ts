import { homedir } from "node:os";
import { posix, win32 } from "node:path";

export { runsFolder, stateFolder } from "@dekuper/client/machine";

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the configuration folder, which holds the spending key. It is part of the user's roaming profile. */
export function configFolder(env: Environment, platform = process.platform, home = homedir()): string {
  if (env.XDG_CONFIG_HOME || platform !== "win32")
    return posix.join(env.XDG_CONFIG_HOME || posix.join(home, ".config"), "dekuper");
  return win32.join(env.APPDATA || win32.join(home, "AppData", "Roaming"), "dekuper");
}
