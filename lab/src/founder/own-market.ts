/** A lab as one of the markets that its founder has joined. */
import { existsSync, readFileSync } from "node:fs";
import { DekuperError, type Deployment } from "@dekuper/protocol";
import {
  networkFileOf,
  readNetworkFile,
  setDefaultMarket,
  stateFolder,
  writePrivateFile,
} from "../../../cli/src/plugin-api.ts";
import { type Lab, pathIn } from "./lab-folder.ts";

/** Throws if the name belongs to a joined market other than `deployment`. */
export async function requireFreeName(
  env: NodeJS.ProcessEnv,
  name: string,
  deployment: Deployment | undefined,
): Promise<void> {
  const path = networkFileOf(stateFolder(env), name);
  if (!existsSync(path)) return;
  if ((await readNetworkFile(path)).network.deployment.taskRegistry === deployment?.taskRegistry) return;
  throw new DekuperError("USAGE", `You have joined another market called ${name}.`, {
    details: { path },
    hint: "Rename that file, or give a new lab another name.",
  });
}

export function useAsOwnMarket(env: NodeJS.ProcessEnv, { name, folder }: Lab): void {
  writePrivateFile(networkFileOf(stateFolder(env), name), readFileSync(pathIn(folder, "network")));
  setDefaultMarket(stateFolder(env), name);
}
