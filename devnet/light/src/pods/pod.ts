import { once } from "node:events";
import { mkdtemp } from "node:fs/promises";
import { connect, type NetConnectOpts } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { V1Container } from "@kubernetes/client-node";
import type { Pod } from "../api/objects.ts";
import type { ClusterSettings } from "../settings.ts";
import { processLaunches } from "./as-processes.ts";
import { type Container, type Launch, startContainer } from "./container.ts";
import { createPodFiles, gpuCountOf, removeTree, SYSTEM_PATH, variablesOf, type Worker } from "./files.ts";
import type { GpuAllocator } from "./gpus.ts";
import { namespaceLaunches } from "./in-namespaces.ts";
import { type LeaseNetwork, PORTS } from "./network.ts";

const POLL_MS = 20;

/** The processes, folder and address of one pod: a worker or a gateway. */
export class PodProcesses {
  readonly #pod: Pod;
  readonly #network: LeaseNetwork;
  readonly #gpus: GpuAllocator;
  readonly #settings: ClusterSettings;
  readonly #containers = new Map<string, Container>();
  readonly #cleanUp = new AsyncDisposableStack();
  readonly #stopRequested = Promise.withResolvers<void>();
  #killAt = Number.POSITIVE_INFINITY;
  /** Where a worker's agent waits for the daemon. */
  agentSocket: string | undefined;

  constructor(pod: Pod, network: LeaseNetwork, gpus: GpuAllocator, settings: ClusterSettings) {
    this.#pod = pod;
    this.#network = network;
    this.#gpus = gpus;
    this.#settings = settings;
  }

  /** Resolves when the pod accepts connections. `exits` has the exit code of each container, by name. */
  async start(): Promise<{ address: string; exits: [string, Promise<number>][] }> {
    const { containers, hostname = "" } = this.#pod.spec;
    const { gateway, helper, main } = Object.fromEntries(containers.map((one) => [one.name, one]));
    const address = await this.#network.claimAddress(gateway ? "gateway" : "worker", this.#cleanUp);
    if (gateway) await this.#startGateway(gateway, address);
    else if (helper && main) await this.#startWorker({ hostname, helper, main }, address);
    else throw new Error("a light cluster runs only workers and gateways");
    return { address, exits: [...this.#containers].map(([name, { exit }]) => [name, exit]) };
  }

  /** Asks the containers to end, and kills them at the earliest deadline given, in Unix milliseconds. */
  stopBy(deadline: number): void {
    this.#killAt = Math.min(this.#killAt, deadline);
    this.#stopRequested.resolve();
  }

  /** Carries out `stopBy`, and then removes all of the pod. Call it once, after `start` has settled. */
  async untilStopped(): Promise<void> {
    await this.#stopRequested.promise;
    const containers = [...this.#containers.values()];
    if (Date.now() < this.#killAt) for (const container of containers) container.terminate();
    while (Date.now() < this.#killAt && !containers.every((one) => one.hasExited())) await sleep(POLL_MS);
    for (const container of containers) container.kill();
    await Promise.all(containers.map(({ exit }) => exit));
    await this.#cleanUp.disposeAsync();
  }

  /** A gateway is our own program and needs the machine's network, so it is always a plain process. */
  async #startGateway(container: V1Container, host: string): Promise<void> {
    const { programs, loopbackAlias } = this.#settings;
    const [program = "", ...args] = container.command ?? [];
    const env = {
      ...variablesOf(container),
      PATH: SYSTEM_PATH,
      GATEWAY_HOST: host,
      GATEWAY_LOOPBACK: loopbackAlias,
    };
    await this.#launch("gateway", { command: [join(programs, program), ...args], env });
    await this.#untilListening({ host, port: PORTS.gateway });
  }

  async #startWorker(requested: Worker, address: string): Promise<void> {
    const { podsDir, bubblewrap } = this.#settings;
    const dir = await mkdtemp(`${podsDir}/`);
    this.#cleanUp.defer(() => removeTree(dir));
    // The agent recognises mounted volumes by the kubelet's name for their folder.
    const root = bubblewrap ? join(dir, "kubernetes.io~empty-dir") : dir;
    const { gpus, ...assigned } = this.#gpus.assign(
      requested.main,
      gpuCountOf(requested.main),
      this.#cleanUp,
    );
    const worker = { ...requested, ...assigned };
    const files = await createPodFiles(root, worker, gpus, this.#settings);
    const { helper, main } = bubblewrap
      ? await namespaceLaunches(worker, files, [
          ...(await this.#network.attach(address, dir, this.#cleanUp)),
          bubblewrap,
        ])
      : await processLaunches(worker, files, { address, masterPort: await this.#network.masterPort() });
    await this.#launch("helper", helper);
    await this.#launch("main", main);
    this.agentSocket = join(root, "dekuper/private/daemon.sock");
    await this.#untilListening({ path: this.agentSocket });
  }

  async #launch(name: string, launch: Launch): Promise<void> {
    this.#containers.set(name, await startContainer(launch));
  }

  async #untilListening(endpoint: NetConnectOpts): Promise<void> {
    for (; Date.now() < this.#killAt; await sleep(POLL_MS)) {
      for (const [name, { hasExited, exit }] of this.#containers)
        if (hasExited()) throw new Error(`${name} exited with ${await exit}; see the cluster's log`);
      const socket = connect(endpoint);
      const isOpen = await once(socket, "connect").catch(() => false);
      socket.destroy();
      if (isOpen) return;
    }
  }
}
