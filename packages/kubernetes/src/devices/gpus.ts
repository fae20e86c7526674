import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Gpus } from "../settings.ts";
import { type CardChoice, chooseCards } from "./card-choice.ts";
import { findCdiDir, readOnlyMount, writeCdiFile } from "./cdi.ts";
import type { Devices } from "./device-plugin.ts";
import { WSL_DEVICE } from "./driver-files.ts";
import { readDriver } from "./nvidia-smi.ts";

export const GPU_RESOURCE = "nvidia.com/gpu";
const SIMULATED_CUDA = "12.8";

/** The labels that NVIDIA's GPU feature discovery sets, and those that tell the daemon how to offer simulated GPUs. */
export function gpuLabels({
  count,
  memoryMiB,
  product,
  cuda = SIMULATED_CUDA,
  real,
  isByName,
}: Gpus): Record<string, string> {
  const [major = "", minor = ""] = cuda.split(".");
  const [computeMajor, computeMinor] = real?.capability ? real.capability.toFixed(1).split(".") : [];
  return {
    "nvidia.com/gpu.present": "true",
    "nvidia.com/gpu.count": String(count),
    ...(memoryMiB > 0 && { "nvidia.com/gpu.memory": String(memoryMiB) }),
    "nvidia.com/gpu.product": product,
    ...(computeMajor && { "nvidia.com/gpu.compute.major": computeMajor }),
    ...(computeMinor && { "nvidia.com/gpu.compute.minor": computeMinor }),
    "nvidia.com/cuda.runtime-version.major": major,
    "nvidia.com/cuda.runtime-version.minor": minor,
    ...(real === undefined && { "dekuper.io/simulated-gpus": "true" }),
    ...(isByName && { "dekuper.io/gpus-by-name": "true" }),
  };
}

/** Like NVIDIA's device plugin, it only names a container's GPUs in a variable. The runtime `nvidia` adds them. */
export function gpuDevices({ count, real }: Gpus): Devices {
  return {
    resource: GPU_RESOURCE,
    ids: real?.ids ?? Array.from({ length: count }, (_, index) => String(index)),
    grant: (ids) => ({
      env: {
        NVIDIA_VISIBLE_DEVICES: ids.join(),
        ...(real?.files.sharedDevices.includes(WSL_DEVICE) && { CUDA_VISIBLE_DEVICES: ids.join() }),
      },
    }),
  };
}

/** The contents of a simulated GPU's device file, which our `nvidia-smi` reads. */
export function simulatedDevice({ product, memoryMiB }: Gpus): string {
  return JSON.stringify({
    name: product.replaceAll("-", " "),
    uuid: `GPU-${randomUUID()}`,
    "memory.total": String(memoryMiB),
    "memory.used": "0",
    "utilization.gpu": "0",
    "ecc.errors.uncorrected.volatile.total": "0",
  });
}

/** Writes a device file for each simulated GPU into a folder, and the CDI file that names them. `programs` has `nvidia-smi`. */
export function simulateGpus(folder: string, gpus: Gpus, programs: string): void {
  const devices = gpuDevices(gpus).ids.map((name) => {
    const file = join(folder, `nvidia${name}`);
    writeFileSync(file, simulatedDevice(gpus));
    return [name, { mounts: [readOnlyMount(file, `/dev/nvidia${name}`)] }] as const;
  });
  writeCdiFile(folder, new Map(devices), {
    mounts: [readOnlyMount(join(programs, "nvidia-smi"), "/usr/bin/nvidia-smi")],
  });
}

/** Finds the cards to offer, their driver's CUDA version, and NVIDIA's CDI file for them. `wanted`: see `chooseCards`. */
export async function findRealGpus(
  cdiDirs: readonly string[],
  nvidiaSmi: string,
  { wanted = "all", signal }: { wanted?: string; signal?: AbortSignal } = {},
): Promise<CardChoice & { cuda: string; cdiDir: string | undefined }> {
  const { cards, cuda } = await readDriver(nvidiaSmi, signal);
  const choice = chooseCards(cards, wanted);
  const uuids = choice.cards.map(({ uuid }) => uuid);
  return { ...choice, cuda, cdiDir: findCdiDir(cdiDirs, uuids) };
}

export const describeGpus = ({ count, product, real }: Gpus): string =>
  `${count}x ${product}${real ? "" : " (simulated)"}`;
