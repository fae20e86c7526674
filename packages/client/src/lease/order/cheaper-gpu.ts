/**
 * Notices when a GPU would cost less than none. A worker pays for the GPUs that its memory and disk block. Without a GPU its
 * default size is fixed, but with one it shrinks to that GPU's share of the machine.
 */

import {
  buildSize,
  DEFAULT_CPU_TASK_SIZE,
  MIN_TRAINING_SIZE,
  type NodeOffer,
  type Resources,
  roomFor,
  sizeForGpus,
  type WorkerSize,
  workerRateOn,
} from "@dekuper/protocol";
import type { FoundOffer } from "../../model/offer.ts";

export interface CheaperGpu {
  /** The advertised price of all workers, in token base units. */
  readonly ratePerHour: bigint;
  readonly size: WorkerSize;
}

/** Prices one GPU for each worker of `best`. Amounts that differ from the defaults of an inferred task stay as they are. */
export function cheaperGpuThan(
  best: Pick<FoundOffer, "ratePerHour" | "workers"> | undefined,
  resources: Resources,
  advertised: readonly Pick<NodeOffer, "machines" | "rates">[],
): CheaperGpu | undefined {
  if (best === undefined || resources.gpus > 0) return undefined;
  const prices = advertised.flatMap(({ machines, rates }) =>
    machines.flatMap((machine) => {
      if (machine.gpus === 0) return [];
      const share = sizeForGpus(1, machine);
      const size = buildSize((kind) =>
        resources[kind] === MIN_TRAINING_SIZE[kind]
          ? Math.max(DEFAULT_CPU_TASK_SIZE[kind], share[kind])
          : resources[kind],
      );
      const need = { ...resources, ...size, gpus: 1 };
      if (machine.count * roomFor(need, machine) < best.workers) return [];
      return { size, ratePerHour: workerRateOn(machine, rates, need) * BigInt(best.workers) };
    }),
  );
  return prices
    .filter(({ ratePerHour }) => ratePerHour < best.ratePerHour)
    .sort((one, other) => Number(one.ratePerHour - other.ratePerHour))[0];
}
