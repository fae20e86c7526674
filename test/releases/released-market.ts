/** A light market whose daemons, agents and controllers are those of a release. The chain and the clusters are the checkout's. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { startLightCluster, stopLightCluster } from "../../devnet/light/src/cluster.ts";
import type { ClusterSettings } from "../../devnet/light/src/settings.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { killDaemon } from "../kit/faults.ts";
import { type MarketOptions, TestMarket } from "../kit/market.ts";
import { buildPrograms } from "./install.ts";
import { checkout, type Version } from "./version.ts";

export interface ReleasedMarket {
  readonly network: TestMarket;
  /** Gives new pods this version's agent. */
  useAgent(version: Version): Promise<void>;
  /** Starts a provider's daemon, with this version's chunk store and mesh relay. */
  start(provider: LocalProvider, version: Version): Promise<void>;
  /** Upgrades all providers to the checkout, once their runs have ended. */
  upgrade(): Promise<void>;
}

/** Disposing of its `network` removes everything. */
export async function openReleasedMarket(
  release: Version,
  options: MarketOptions = {},
): Promise<ReleasedMarket> {
  const released = await buildPrograms(release.folder);
  // The clusters start each pod from this folder, so replacing its symlinks leaves running pods their agent.
  const programs = scratchFolder();
  // The daemon's chunk store and mesh relay. The gateway stays the checkout's, because older ones know no light cluster.
  const daemonPrograms = scratchFolder();
  const network = await TestMarket.open({
    ...options,
    mode: "light",
    adaptCluster: async (cluster) => {
      const { clusterDir = "" } = cluster;
      const settings: ClusterSettings = JSON.parse(readFileSync(join(clusterDir, "light.json"), "utf8"));
      for (const name of readdirSync(settings.programs)) link(join(settings.programs, name), programs);
      link(join(released, "agent"), programs);
      link(join(released, "internet"), daemonPrograms);
      const images = settings.images.map((image) =>
        image.name === "dekuper" ? { ...image, folder: imageFolderOf(release) } : image,
      );
      await stopLightCluster(clusterDir);
      await startLightCluster(clusterDir, { ...settings, programs, images });
      return { ...cluster, command: release.command, linksProgram: join(daemonPrograms, "internet") };
    },
  });
  const market: ReleasedMarket = {
    network,
    useAgent: async ({ folder }) => link(join(await buildPrograms(folder), "agent"), programs),
    start: async (provider, { folder, command }) => {
      link(join(await buildPrograms(folder), "internet"), daemonPrograms);
      await startDaemon(network.state, provider, { command });
    },
    upgrade: async () => {
      await market.useAgent(checkout);
      for (const provider of network.record.providers) {
        await killDaemon(network, provider, "SIGTERM");
        await market.start(provider, checkout);
      }
    },
  };
  return market;
}

/** Puts a symlink to a program into a folder, in place of any other. */
function link(program: string, folder: string): void {
  const path = join(folder, basename(program));
  rmSync(path, { force: true });
  symlinkSync(program, path);
}

/** Lets a release's installation stand for the `dekuper` image. */
function imageFolderOf({ folder, command }: Version): string {
  mkdirSync(join(folder, "bin"), { recursive: true });
  if (!existsSync(join(folder, "bin/dekuper"))) symlinkSync(command, join(folder, "bin/dekuper"));
  return folder;
}
