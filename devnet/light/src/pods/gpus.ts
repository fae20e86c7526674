/** Gives each pod its own cards, or the one that it names. */
import { randomUUID } from "node:crypto";
import type { V1Container } from "@kubernetes/client-node";
import { GPU_RESOURCE } from "../../../../packages/kubernetes/src/devices/gpus.ts";
import type { RealGpus } from "../../../../packages/kubernetes/src/settings.ts";

/** A pod's real cards. It has none if it asked for none, or if its GPUs are simulated. */
export interface PodGpus {
  readonly uuids: readonly string[];
  /** Their device files, with those that all cards share. */
  readonly devices: readonly string[];
}

const VISIBLE_DEVICES = "NVIDIA_VISIBLE_DEVICES";

/** Returns the card that a container gets by its variable, without asking Kubernetes for one. */
export const namedGpuOf = ({ env = [] }: V1Container): string | undefined =>
  env.find(({ name, value }) => name === VISIBLE_DEVICES && value !== "void")?.value;

export class GpuAllocator {
  readonly #real: RealGpus | undefined;
  readonly #taken = new Set<string>();

  constructor(real: RealGpus | undefined) {
    this.#real = real;
  }

  /** Does the work of NVIDIA's device plugin and runtime. The returned container counts and names its GPUs. */
  assign(
    main: V1Container,
    count: number,
    cleanUp: AsyncDisposableStack,
  ): { main: V1Container; gpus: PodGpus } {
    const named = namedGpuOf(main);
    if (named !== undefined) {
      const limits = { ...main.resources?.limits, [GPU_RESOURCE]: "1" };
      return { main: { ...main, resources: { limits } }, gpus: this.#cardsOf([named]) };
    }
    const gpus = this.claim(count, cleanUp);
    const ids = this.#real ? gpus.uuids : Array.from({ length: count }, () => `GPU-${randomUUID()}`);
    const env = [...(main.env ?? []), { name: VISIBLE_DEVICES, value: ids.join() }];
    return { main: count === 0 ? main : { ...main, env }, gpus };
  }

  /** Takes free cards until `cleanUp` runs. The scheduler has made sure that there are enough. */
  claim(count: number, cleanUp: AsyncDisposableStack): PodGpus {
    if (this.#real === undefined || count === 0) return { uuids: [], devices: [] };
    const { ids } = this.#real;
    const uuids = ids.filter((uuid) => !this.#taken.has(uuid)).slice(0, count);
    if (uuids.length < count) throw new Error(`only ${uuids.length} of ${count} GPUs are free`);
    for (const uuid of uuids) {
      this.#taken.add(uuid);
      cleanUp.defer(() => void this.#taken.delete(uuid));
    }
    return this.#cardsOf(uuids);
  }

  #cardsOf(uuids: readonly string[]): PodGpus {
    if (this.#real === undefined) return { uuids: [], devices: [] };
    const { files } = this.#real;
    return {
      uuids,
      devices: [...files.sharedDevices, ...uuids.flatMap((uuid) => files.cardDevices[uuid] ?? [])],
    };
  }
}
