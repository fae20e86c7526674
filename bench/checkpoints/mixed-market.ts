import { readFileSync } from "node:fs";
import { clusterLayout } from "@dekuper/kubernetes";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { importImage } from "../../packages/kubernetes/src/images/image-store.ts";
import type { ClusterSettings } from "../../packages/kubernetes/src/settings.ts";
import { type MarketOptions, TestMarket } from "../../test/kit/market.ts";
import { buildPodPrograms } from "../../test/releases/install.ts";
import type { Version } from "../../test/releases/version.ts";

/** A local market for comparisons. One provider runs a release's daemon, agent and mesh relay, and the other the checkout's. */
export class MixedMarket implements AsyncDisposable {
  readonly network: TestMarket;
  readonly released: LocalProvider;
  readonly current: LocalProvider;

  private constructor(network: TestMarket) {
    this.network = network;
    this.released = network.provider(0);
    this.current = network.provider(1);
  }

  static async open(release: Version, options: MarketOptions): Promise<MixedMarket> {
    const { agentImage, linksProgram } = await buildPodPrograms(release.folder);
    const network = await TestMarket.open({
      ...options,
      providers: 2,
      adaptCluster: async (cluster) => {
        if (cluster.provider !== "provider1" || cluster.clusterDir === undefined) return cluster;
        const { clusterFile, containerdSocket } = clusterLayout(cluster.clusterDir);
        const { binDir }: ClusterSettings = JSON.parse(readFileSync(clusterFile, "utf8"));
        await importImage(binDir, containerdSocket, agentImage);
        return { ...cluster, command: release.command, agentImage: agentImage.reference, linksProgram };
      },
    });
    return new MixedMarket(network);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.network[Symbol.asyncDispose]();
  }
}
