import { setTimeout as sleep } from "node:timers/promises";
import type { V1ContainerState } from "@kubernetes/client-node";
import type { ApiObject, ObjectStore, Pod } from "./api/objects.ts";
import { PodImages } from "./images/pod-images.ts";
import { GpuAllocator } from "./pods/gpus.ts";
import { LeaseNetwork } from "./pods/network.ts";
import { PodProcesses } from "./pods/pod.ts";
import type { ClusterSettings } from "./settings.ts";

const RESTART_DELAY_MS = 1_000;

/** Starts the pods that are scheduled, reports their status, and ends those that are deleted. */
export class Kubelet {
  readonly #store: ObjectStore;
  readonly #settings: ClusterSettings;
  readonly #gpus: GpuAllocator;
  readonly #images: PodImages;
  readonly #pods = new Map<ApiObject, PodProcesses>();
  readonly #networks = new Map<string | undefined, LeaseNetwork>();

  constructor(store: ObjectStore, settings: ClusterSettings) {
    this.#store = store;
    this.#settings = settings;
    this.#images = new PodImages(store, settings);
    this.#gpus = new GpuAllocator(settings.gpus.real);
  }

  reconcile(): void {
    for (const pod of this.#store.list<Pod>("pods")) {
      const running = this.#pods.get(pod);
      const { deletionTimestamp } = pod.metadata;
      if (deletionTimestamp === undefined) {
        if (running === undefined && pod.spec.nodeName) void this.#run(pod);
      } else if (running === undefined) this.#store.remove("pods", pod);
      else running.stopBy(Number(deletionTimestamp));
    }
    for (const [namespace, network] of this.#networks) {
      if (this.#store.list("pods", namespace).length > 0) continue;
      this.#networks.delete(namespace);
      network.close();
    }
  }

  agentSocketOf(pod: ApiObject): string | undefined {
    return this.#pods.get(pod)?.agentSocket;
  }

  async #run(pod: Pod): Promise<void> {
    const images = this.#images.resolve(pod);
    if (images === undefined) return;
    const { namespace } = pod.metadata;
    const network = this.#networks.get(namespace) ?? new LeaseNetwork(this.#settings);
    this.#networks.set(namespace, network);
    const processes = new PodProcesses(pod, network, this.#gpus, { ...this.#settings, images });
    this.#pods.set(pod, processes);
    try {
      const { address, exits } = await processes.start();
      Object.assign(pod.status, { phase: "Running", podIP: address });
      this.#report(pod, { running: { startedAt: new Date() } });
      for (const [name, exit] of exits) void exit.then((code) => this.#onExit(pod, name, code));
    } catch (error) {
      console.error(`${namespace}/${pod.metadata.name}:`, error);
      this.#report(pod, { terminated: { exitCode: 128, reason: "StartError", message: String(error) } });
    }
    await processes.untilStopped().catch(console.error);
    this.#pods.delete(pod);
    this.#store.remove("pods", pod);
  }

  async #onExit(pod: Pod, container: string, exitCode: number): Promise<void> {
    this.#report(
      pod,
      { terminated: { exitCode, reason: exitCode === 0 ? "Completed" : "Error" } },
      container,
    );
    if (pod.spec.restartPolicy === "Never") return;
    // A new pod takes the place of a restarted container.
    await sleep(RESTART_DELAY_MS);
    if (this.#pods.has(pod)) this.#store.delete("pods", pod, 0);
  }

  /** Sets the state of one container, or of all. */
  #report(pod: Pod, state: V1ContainerState, container?: string): void {
    pod.status.containerStatuses = pod.spec.containers.map(({ name, image = "" }, index) => {
      const unchanged =
        container !== undefined && name !== container && pod.status.containerStatuses?.[index];
      return unchanged || { name, image, imageID: image, state, ready: "running" in state, restartCount: 0 };
    });
    this.#store.save("pods", pod);
  }
}
