import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ApiClient } from "../control-plane/api-client.ts";
import { writeMachineConfiguration } from "../control-plane/configuration.ts";
import { advertise, isReady, type NodeObject, nodePath, shows } from "../control-plane/node.ts";
import { describeRealGpus } from "../devices/cdi.ts";
import { DevicePlugin, type Devices } from "../devices/device-plugin.ts";
import { gpuDevices, simulateGpus } from "../devices/gpus.ts";
import { ctrOf, pinImage } from "../images/ctr.ts";
import { adoptImageStore, importImage, recordedImages, recordImages } from "../images/image-store.ts";
import { pullImages } from "../images/pull.ts";
import { createCgroups } from "../machine/cgroups.ts";
import { labelsOf, type PlannedMachine } from "../machines.ts";
import type { ClusterSettings } from "../settings.ts";

/** The resource of the simulated InfiniBand device. */
export const RDMA_RESOURCE = "rdma/simulated";

/** One machine of a cluster, as its supervisor tends it: its files, its images and its devices. */
export class WorkerMachine {
  readonly planned: PlannedMachine;
  readonly #settings: ClusterSettings;
  #plugins: DevicePlugin[] = [];

  constructor(planned: PlannedMachine, settings: ClusterSettings) {
    this.planned = planned;
    this.#settings = settings;
  }

  /** Keeps containerd's root from an earlier run, because it also records that run's containers. */
  async adoptImages(): Promise<void> {
    const { containerdDir } = this.planned.layout;
    if (existsSync(join(containerdDir, "io.containerd.metadata.v1.bolt"))) return;
    await adoptImageStore(this.#settings.imageStore, containerdDir);
  }

  /** Makes all that containerd and the kubelet need. The cluster's mounts must be there. */
  prepare(): void {
    const { layout, index, gpus, hasRdma, devicesDir, kubeletHome } = this.planned;
    for (const folder of [layout.podLogsDir, layout.containerdTmpDir, devicesDir, kubeletHome])
      mkdirSync(folder, { recursive: true });
    if (index > 0) createCgroups(layout.cgroup);
    writeMachineConfiguration(this.planned, this.#settings);
    const { gpuBinDir, nvidiaRuntime } = this.#settings;
    if (gpus?.real) describeRealGpus(devicesDir, gpus.real.ids, gpus.real.files);
    else if (gpus) simulateGpus(devicesDir, gpus, gpuBinDir);
    const devices = [
      ...(gpus && !nvidiaRuntime ? [gpuDevices(gpus)] : []),
      ...(hasRdma ? [simulateRdma(devicesDir)] : []),
    ];
    this.#plugins = devices.map((each) => new DevicePlugin(join(kubeletHome, "device-plugins"), each));
  }

  /** Imports what the store or an earlier run lacks: a new agent, or another choice of images. */
  async addMissingImages(): Promise<void> {
    const { containerdDir, containerdSocket } = this.planned.layout;
    const { binDir, images, registry } = this.#settings;
    const present = recordedImages(containerdDir);
    const missing = images.filter(({ reference }) => !present.has(reference));
    for (const image of missing) await importImage(binDir, containerdSocket, image);
    if (missing.length > 0) recordImages(containerdDir, images);
    if (this.#settings.workstation) await this.#pinImages(present);
    if (registry) await pullImages(registry, binDir, this.planned.layout);
  }

  /** Exempts the imported images, which no registry has, from the kubelet's garbage collection. Releases the `former` ones. */
  async #pinImages(former: ReadonlySet<string>): Promise<void> {
    const { binDir, images } = this.#settings;
    const ctr = ctrOf(binDir, this.planned.layout.containerdSocket);
    const current = new Set(images.map(({ reference }) => reference));
    for (const reference of current) await pinImage(ctr, reference);
    for (const reference of former) if (!current.has(reference)) await ctr(["images", "remove", reference]);
    recordImages(this.planned.layout.containerdDir, images);
  }

  /** Offers the machine's devices to its kubelet. Returns true if a kubelet that started at `since` is ready, and the node shows them. */
  async tend(api: ApiClient, since: number, signal: AbortSignal): Promise<boolean> {
    const { name } = this.planned;
    for (const plugin of this.#plugins) await plugin.register();
    if (!this.#plugins.every((plugin) => plugin.isKnown)) return false;
    const resources = Object.fromEntries(
      this.#plugins.map(({ devices }) => [devices.resource, String(devices.ids.length)]),
    );
    const wanted = { resources, labels: labelsOf(this.planned) };
    const node = await api.call<NodeObject>(nodePath(name), { signal });
    if (shows(node, wanted)) return isReady(node, since);
    await advertise(api, name, wanted);
    return false;
  }
}

function simulateRdma(folder: string): Devices {
  const file = join(folder, "uverbs0");
  writeFileSync(file, "");
  return {
    resource: RDMA_RESOURCE,
    ids: ["0"],
    grant: () => ({ files: { "/dev/infiniband/uverbs0": file } }),
  };
}
