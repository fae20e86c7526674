/** Which GPUs each provider of a local market has. */
import type { Gpus } from "@dekuper/kubernetes";

const SIMULATED = [
  { count: 8, product: "NVIDIA-H100-80GB-HBM3", memoryMiB: 81_559 },
  { count: 4, product: "NVIDIA-L40S", memoryMiB: 46_068 },
] as const;

/** Counts providers from 0. Real GPUs come first, and then `--gpu 1` never gets a simulated one. */
export function gpusOfProvider(index: number, real: Gpus | undefined): Gpus {
  if (real === undefined) return SIMULATED[index % SIMULATED.length] ?? SIMULATED[0];
  return index === 0 ? real : { ...gpusOfProvider(index - 1, undefined), isByName: true };
}
