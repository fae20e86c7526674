import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { clusterLayout } from "@dekuper/kubernetes";
import type { Hex } from "viem";
import { parse } from "yaml";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { UpOptions } from "../../devnet/market/src/up.ts";
import { importImage } from "../../packages/kubernetes/src/images/image-store.ts";
import type { ClusterSettings } from "../../packages/kubernetes/src/settings.ts";
import { processOf } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { buildPodPrograms } from "./install.ts";
import { TourUser } from "./tour-user.ts";
import { checkout, type Version } from "./version.ts";

/** One provider of the market. */
export interface Provider extends LocalProvider {
  /** A task that asks for this GPU fits only here. */
  readonly gpu: string;
  /** Path of its node.yaml. */
  readonly config: string;
  /** The pod agent that it started with, by digest. */
  readonly agentImage: string;
}

/** What each user has in escrow, in token base units. As much again is in the wallet. */
const DEPOSIT = 100_000_000n;

/** A local market of two providers. One runs the daemon, agent and mesh relay of a release, the other those of the checkout. */
export class MixedMarket implements AsyncDisposable {
  readonly network: TestMarket;
  readonly released: Provider;
  readonly current: Provider;

  private constructor(network: TestMarket) {
    this.network = network;
    this.released = this.provider(0, "H100");
    this.current = this.provider(1, "L40S");
  }

  static async open(release: Version, options: Partial<UpOptions> = {}): Promise<MixedMarket> {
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

  /** Makes a user with an account, a project and a state folder of their own, so that tests can run side by side. */
  async user(version: Version): Promise<TourUser> {
    const { privateKey } = await this.network.account(DEPOSIT);
    // A release must read a network file with the fields that came after it.
    const chain = { name: "Anvil", coin: "ETH", explorer: "https://scan.test" };
    return this.network.use(new TourUser(version, { ...this.network.record.network, chain }, privateKey));
  }

  /** Upgrades the released provider as its owner would: stops the daemon, names the new programs, starts the new daemon. */
  async upgrade(): Promise<void> {
    const { released } = this;
    const { agentImage, linksProgram: program } = await buildPodPrograms(checkout.folder);
    await stopProcess(processOf(this.network, released));
    const config = parse(readFileSync(released.config, "utf8"));
    const changed = { ...config, agentImage: agentImage.reference, links: { ...config.links, program } };
    writeFileSync(released.config, JSON.stringify(changed));
    await startDaemon(this.network.state, released);
  }

  /** Asks the cluster for the pod of a run's worker 0, and for the image that gave it its agent. */
  async pod({ kubeconfig }: Provider, taskId: Hex): Promise<{ uid: string; agent: string | undefined }> {
    const { namespace, podName: name, podUid: uid } = await podOf(kubeconfig, taskId);
    const { spec } = await coreOf(kubeconfig).readNamespacedPod({ namespace, name });
    const containers = [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])];
    return { uid, agent: containers.find(({ name }) => name === "prepare")?.image };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.network[Symbol.asyncDispose]();
  }

  private provider(index: number, gpu: string): Provider {
    const provider = this.network.provider(index);
    const config = join(provider.nodeDir, "node.yaml");
    return { ...provider, gpu, config, agentImage: parse(readFileSync(config, "utf8")).agentImage };
  }
}
