/**
 * Compares the GPUs that a pod finds with what the node says about them. Labels are only a claim: NVIDIA's feature
 * discovery names one of a machine's models, while its device plugin hands out all of its cards.
 */
import { describeGpu, type GpuKind, gpuLimitsSchema, gpuModelOf, isGpuWanted } from "@dekuper/protocol";
import { z } from "zod";

/** A GPU or a MIG slice, as a pod's `nvidia-smi` describes it. It is empty if that cannot run in the pod's image. */
export const gpuDeviceSchema = z.object({
  uuid: z.string().optional(),
  name: z.string().optional(),
  memoryMiB: z.number().optional(),
  capability: z.number().min(1).max(100).optional(),
  isSlice: z.boolean().optional(),
  ...gpuLimitsSchema.shape,
});
export type GpuDevice = z.output<typeof gpuDeviceSchema>;

/** Figures for the same card differ by up to this factor, because of ECC, reserved memory, and GB against GiB. */
const MEMORY_TOLERANCE = 0.88;
const MAX_MODEL_LENGTH = 63;

export const isMigSlice = ({ gpuModel }: GpuKind): boolean => /-MIG-/i.test(gpuModel);

/** Names a device as its label would, which cannot contain brackets. */
function kindOf({ name = "", memoryMiB }: GpuDevice): GpuKind {
  const gpuModel = gpuModelOf(name.replace(/[^\w. -]/g, "")).slice(0, MAX_MODEL_LENGTH);
  return { gpuModel, gpuMemoryMiB: memoryMiB };
}

const hasModelOf = (claim: GpuKind, { gpuModel }: GpuKind): boolean =>
  claim.gpuModel !== "" && (claim.gpuModel === gpuModel || isGpuWanted(claim.gpuModel, { gpuModel }));

const hasMemoryOf = (claim: GpuKind, { gpuMemoryMiB = Number.POSITIVE_INFINITY }: GpuKind): boolean =>
  gpuMemoryMiB >= (claim.gpuMemoryMiB ?? 0) * MEMORY_TOLERANCE;

/** Tells whether a claim describes a GPU: it names the model, and gives about the right memory or none. */
export const describesGpu = (claim: GpuKind, gpu: GpuKind): boolean =>
  hasModelOf(claim, gpu) && hasMemoryOf(claim, gpu) && hasMemoryOf(gpu, claim);

/** Tells whether a device is at least what was sold. One that could not be measured passes. */
export function isDeviceOfKind(device: GpuDevice, sold: GpuKind): boolean {
  if (device.name === undefined) return true;
  if (device.isSlice || isMigSlice(sold)) return device.isSlice === true && isMigSlice(sold);
  const gpu = kindOf(device);
  return (sold.gpuModel === "" || hasModelOf(sold, gpu)) && hasMemoryOf(sold, gpu);
}

/**
 * Returns the one kind that all of these whole GPUs are, or undefined if there is none. The labelled name stays if it is
 * right, because owners' prices and consumers' task files use it.
 */
export function measuredKindOf(devices: readonly GpuDevice[], labelled: GpuKind): GpuKind | undefined {
  const gpus = devices.map(kindOf).sort((one, other) => (one.gpuMemoryMiB ?? 0) - (other.gpuMemoryMiB ?? 0));
  const [smallest] = gpus;
  if (smallest === undefined || devices.some(({ isSlice }) => isSlice)) return undefined;
  if (!gpus.every((gpu) => gpu.gpuModel === smallest.gpuModel && describesGpu(smallest, gpu)))
    return undefined;
  return hasModelOf(labelled, smallest)
    ? { gpuModel: labelled.gpuModel, gpuMemoryMiB: smallest.gpuMemoryMiB ?? labelled.gpuMemoryMiB }
    : smallest;
}

/** Describes devices, such as `1x RTX-4090 24GB and 1x T400 2GB`. */
export function describeDevices(devices: readonly GpuDevice[]): string {
  const groups = Map.groupBy(
    devices,
    (one) => `${one.isSlice ? "slice of " : ""}${describeGpu(kindOf(one))}`,
  );
  return [...groups]
    .map(([kind, { length }]) => `${length}x ${kind}`)
    .sort()
    .join(" and ");
}
