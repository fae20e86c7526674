/** The processors, memory and disk that a task with GPUs leaves out. They stay open until its providers are known. */
import { listBytesOf, parseMiB, parseVCpus, type TaskFile, type TaskSpec } from "@dekuper/protocol";
import {
  PLAIN_SIZE,
  SIZE_FIELDS,
  SIZE_KINDS,
  type Size,
  sizeForGpus,
  sizeWith,
  TRAINING_SIZE,
} from "./default-resources.ts";

/** What a provider gives each worker. `cuda` is set if only some of its machines have a driver for the image. */
export type GivenSize = Size & { readonly cuda?: string | undefined };

/** What is open in a task with GPUs. Its spec has the values for the providers that were found, or else those that it would like. */
export interface Sizing {
  /** The amounts that the file leaves out, as releases up to 0.2.0 set them. No worker gets less. */
  readonly open: Partial<Size>;
  /** True if `output.maxSize` follows the storage. */
  readonly isOutputOpen: boolean;
  /** The oldest CUDA whose driver runs the image, unless the file has `cuda`. */
  readonly cuda?: string | undefined;
  /** The saved files and the volumes with which a worker begins, in MiB. */
  readonly savedMiB?: number | undefined;
  readonly volumesMiB?: number | undefined;
  /** Set for a run's next provider, which gives no more than the first did. `isOld`: the last one's driver was too old too. */
  readonly before?: (Size & { readonly isOld?: boolean }) | undefined;
}

/** How a task with GPUs fits the machines of a provider. */
export interface Fit {
  readonly size: GivenSize;
  /** Set if that is too little for a training, with the cause. `before`: it is less than the run had. */
  readonly cramped?: "limit" | "room" | "before" | undefined;
  /** The newest CUDA that the provider's drivers run, if that is too old for the image. */
  readonly oldCuda?: string | undefined;
  /** Set if a worker takes more of a machine than its GPUs' share: for how many GPUs it pays, and the amounts that avoid that. */
  readonly excess?: { readonly gpus: number; readonly within: Partial<Size> } | undefined;
}

export interface Sized {
  readonly spec: TaskSpec;
  readonly sizing?: Sizing | undefined;
}

const MIB = 2 ** 20;
/** A generous length of a path, in bytes. */
const PATH_BYTES = 128;

/** Reads a task file's size. `imageCuda`: the CUDA that its image was built for. */
export function sizeOf(
  { resources, output, translated }: Pick<TaskFile, "resources" | "output" | "translated">,
  from: { readonly gpus: number; readonly inputBytes: number; readonly imageCuda?: string | undefined },
): { readonly size: Size; readonly sizing?: Sizing } {
  const { gpus, inputBytes, imageCuda } = from;
  const written = sizeWith((kind) => {
    const text = resources[SIZE_FIELDS[kind]];
    return text === undefined ? PLAIN_SIZE[kind] : kind === "vCpus" ? parseVCpus(text) : parseMiB(`${text}`);
  });
  if (gpus === 0) return { size: written };
  const isOpen = (kind: keyof Size): boolean => {
    const text = resources[SIZE_FIELDS[kind]];
    return text === undefined || `${text}` === translated?.defaults?.[SIZE_FIELDS[kind]];
  };
  const sizing = {
    open: Object.fromEntries(SIZE_KINDS.filter(isOpen).map((kind) => [kind, written[kind]])),
    isOutputOpen: output?.maxSize === undefined,
    // A driver runs all programs of its own major version.
    ...(resources.cuda === undefined && imageCuda && { cuda: `${Number.parseInt(imageCuda, 10)}.0` }),
  };
  const shmMiB = resources.shm === undefined ? 0 : parseMiB(resources.shm);
  const least = leastSize({ resources: { ...written, shmMiB }, inputBytes }, sizing);
  const wanted = sizeForGpus(gpus, undefined, inputBytes / MIB);
  return { size: sizeWith((kind) => Math.max(least[kind], isOpen(kind) ? wanted[kind] : 0)), sizing };
}

/** Returns the MiB of the files with which a worker begins. */
export const filledMiBOf = (
  { inputBytes }: Pick<TaskSpec, "inputBytes">,
  { savedMiB = 0, volumesMiB = 0 }: Sizing,
): number => Math.ceil(inputBytes / MIB) + savedMiB + volumesMiB;

/** Returns the smallest worker that can run a task. It is above the releases' values only for tasks that those could not hold. */
export function leastSize(
  spec: Pick<TaskSpec, "inputBytes" | "inputFiles"> & {
    readonly resources: Size & { readonly shmMiB: number };
  },
  sizing: Sizing,
): Size {
  const { resources, inputFiles = 0 } = spec;
  const { open, savedMiB = 0, before } = sizing;
  const lists = Math.ceil(listBytesOf(inputFiles, inputFiles * PATH_BYTES) / MIB);
  const filled = filledMiBOf(spec, sizing);
  const held = { vCpus: 0, memoryMiB: Math.max(resources.shmMiB, lists), storageMiB: filled };
  // The next save is written beside the last one.
  const working = { ...held, storageMiB: Math.max(TRAINING_SIZE.storageMiB, savedMiB) };
  return sizeWith((kind) => {
    const released = open[kind];
    if (released === undefined) return resources[kind];
    if (held[kind] <= released) return released;
    return Math.min(held[kind] + working[kind], before?.[kind] ?? Number.POSITIVE_INFINITY);
  });
}

/** Returns a task's spec with these values in its open fields. */
export function withSize({ spec, sizing }: Sized, size: Partial<GivenSize> | undefined): TaskSpec {
  if (sizing === undefined || size === undefined) return spec;
  const { cuda: own, ...others } = spec.resources;
  const cuda = sizing.cuda === undefined ? own : size.cuda;
  const amounts = sizeWith((kind) => (kind in sizing.open ? size[kind] : undefined) ?? others[kind]);
  return {
    ...spec,
    resources: { ...others, ...amounts, ...(cuda !== undefined && { cuda }) },
    output: sizing.isOutputOpen ? { ...spec.output, maxBytes: amounts.storageMiB * MIB } : spec.output,
  };
}

/** Returns the spec that releases up to 0.2.0 make of a task's file. It does not depend on the market, so tasks are compared by it. */
export const asWritten = (task: Sized): TaskSpec => withSize(task, task.sizing?.open);

/** Returns the size that all these providers give. They share one spec. */
export function commonSize(
  offers: readonly { readonly fit?: { readonly size: GivenSize } | undefined }[],
): GivenSize | undefined {
  const sizes = offers.flatMap(({ fit }) => fit?.size ?? []);
  if (sizes.length < 2) return sizes[0];
  const cuda = sizes.every(({ cuda }) => cuda !== undefined) ? sizes[0]?.cuda : undefined;
  return { ...sizeWith((kind) => Math.min(...sizes.map((size) => size[kind]))), cuda };
}

/** Returns the spec that a task has if it hires these providers. */
export const sizedSpec = (task: Sized, hired: Parameters<typeof commonSize>[0]): TaskSpec =>
  withSize(task, commonSize(hired));

export const isStorageOpen = ({ sizing }: Sized): boolean => sizing?.open.storageMiB !== undefined;

/** Returns a task whose storage, if it is open, also holds so many bytes of saved files or volumes. */
export function withRoomFor<Task extends Sized>(
  task: Task,
  bytes: number,
  as: "savedMiB" | "volumesMiB" = "savedMiB",
): Task {
  return task.sizing ? { ...task, sizing: { ...task.sizing, [as]: Math.ceil(bytes / MIB) } } : task;
}
