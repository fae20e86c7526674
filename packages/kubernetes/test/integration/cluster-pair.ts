import { rmSync } from "node:fs";
import { join } from "node:path";
import { after } from "node:test";
import { type RunningCluster, startCluster, stopCluster } from "../../src/index.ts";
import { clusterLayout } from "../../src/layout.ts";
import type { ClusterAddresses } from "../../src/network/addresses.ts";
import { type ClusterSettings, readJson } from "../../src/settings.ts";
import { cacheDir } from "./cluster-fixture.ts";
import { makeTestFolder } from "./test-folder.ts";

export type ClusterPair = Awaited<ReturnType<typeof startPair>>;

/**
 * Starts two clusters side by side, like those of two providers on one machine. The second has a link to the Internet.
 * Removes them after the file's tests.
 */
export async function startPair() {
  const folder = makeTestFolder();
  const stateDirs = [join(folder, "node-1"), join(folder, "node-2")];
  const stop = async (): Promise<void> => {
    await Promise.all(stateDirs.map((stateDir) => stopCluster(stateDir, { remove: true })));
    rmSync(folder, { recursive: true, force: true });
  };
  after(stop);
  const start = (name: string, internet: boolean) =>
    startCluster({ name, internet, cacheDir, images: ["busybox"], stateDir: join(folder, name) });
  const [first, second] = await Promise.all([start("node-1", false), start("node-2", true)]);
  return { first, second, stateDirs, stop };
}

export function addressesOf({ stateDir }: RunningCluster): ClusterAddresses {
  const settings = readJson<ClusterSettings>(clusterLayout(stateDir).clusterFile);
  if (!settings) throw new Error(`no cluster was started in ${stateDir}`);
  return settings.addresses;
}
