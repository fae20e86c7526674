import {
  buildSize,
  DEFAULT_CPU_TASK_SIZE,
  isGpuWanted,
  type PricedMachine,
  type Rates,
  sizeForGpus,
  type WorkerSize,
  workerRateOn,
} from "@dekuper/protocol";

export interface ListPrice {
  /** In token base units. */
  readonly ratePerHour: bigint;
  /** What the price includes besides the GPU. */
  readonly size: WorkerSize;
}

/**
 * Prices one of a machine's GPUs with the vCPUs, memory and disk that a task gets by default, or one vCPU if it has no GPUs.
 * Every list shows this price, because it is what the node quotes for a task that only names the model.
 */
export function listPriceOf(
  machine: PricedMachine,
  offer: { readonly machines: readonly PricedMachine[]; readonly rates: Rates },
): ListPrice {
  const { gpuModel, gpuMemoryMiB = 0 } = machine;
  const gpus = Math.min(1, machine.gpus);
  // The node may use any machine that has such a GPU, so a task gets the smallest of their shares.
  const alike = offer.machines.filter(
    (other) => other.gpus > 0 && isGpuWanted(gpuModel, other) && (other.gpuMemoryMiB ?? 0) >= gpuMemoryMiB,
  );
  const size = buildSize((kind) => {
    const share = gpus && Math.min(...[machine, ...alike].map((one) => sizeForGpus(1, one)[kind]));
    return Math.max(DEFAULT_CPU_TASK_SIZE[kind], share);
  });
  const need = { ...size, gpus, gpuModel, shmMiB: 0, isolation: "container" } as const;
  return { ratePerHour: workerRateOn(machine, offer.rates, need), size };
}
