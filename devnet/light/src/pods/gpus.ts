/** Gives each pod its own real cards. */
import type { RealGpus } from "../../../../packages/kubernetes/src/settings.ts";

/** A pod's real cards. It has none if it asked for none, or if its GPUs are simulated. */
export interface PodGpus {
  readonly uuids: readonly string[];
  /** Their device files, with those that all cards share. */
  readonly devices: readonly string[];
}

export class GpuAllocator {
  readonly #real: RealGpus | undefined;
  readonly #taken = new Set<string>();

  constructor(real: RealGpus | undefined) {
    this.#real = real;
  }

  /** Takes free cards until `cleanUp` runs. The scheduler has made sure that there are enough. */
  claim(count: number, cleanUp: AsyncDisposableStack): PodGpus {
    if (this.#real === undefined || count === 0) return { uuids: [], devices: [] };
    const { ids, files } = this.#real;
    const uuids = ids.filter((uuid) => !this.#taken.has(uuid)).slice(0, count);
    if (uuids.length < count) throw new Error(`only ${uuids.length} of ${count} GPUs are free`);
    for (const uuid of uuids) {
      this.#taken.add(uuid);
      cleanUp.defer(() => void this.#taken.delete(uuid));
    }
    return {
      uuids,
      devices: [...files.sharedDevices, ...uuids.flatMap((uuid) => files.cardDevices[uuid] ?? [])],
    };
  }
}
