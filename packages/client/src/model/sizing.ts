/**
 * Automatic sizing of GPU tasks. A task file may omit CPU, memory and disk. Such a field is called open: its value is
 * chosen once the providers are known, to fit their machines. Values that the user wrote are never changed.
 */
import {
  buildSize,
  DEFAULT_CPU_TASK_SIZE,
  listBytesOf,
  MIN_TRAINING_SIZE,
  parseMiB,
  parseVCpus,
  SIZE_FIELDS,
  SIZE_KINDS,
  sizeForGpus,
  type TaskFile,
  type TaskSpec,
  type WorkerSize,
} from "@dekuper/protocol";

/** The resources that a provider offers each worker. `cuda` is set if only some of its machines have a driver for the image. */
export type OfferedSize = WorkerSize & { readonly cuda?: string | undefined };

/** Which resources of a GPU task are sized automatically. The spec holds preferred values until providers are found. */
export interface Sizing {
  /** The resources that the task file omits, with the fixed defaults of releases up to 0.2.0. No worker gets less. */
  readonly open: Partial<WorkerSize>;
  /** True if the task file omits `output.maxSize`, which then equals the storage size. */
  readonly isOutputOpen: boolean;
  /** The oldest CUDA version whose driver can run the image. Unset if the task file sets `cuda`. */
  readonly cuda?: string | undefined;
  /** Size of the saved files that a worker starts with, in MiB. `volumesMiB` is the same for its volumes. */
  readonly savedMiB?: number | undefined;
  readonly volumesMiB?: number | undefined;
  /**
   * Set when replacing a provider: the first provider's size, which the next one will not exceed. `isOld` is true if the
   * previous provider's driver was already too old for the image.
   */
  readonly before?: (WorkerSize & { readonly isOld?: boolean }) | undefined;
}

/** How a task with GPUs fits the machines of a provider. */
export interface ResourceFit {
  readonly size: OfferedSize;
  /** Set to the cause if `size` is too small for training. `before` means that it is smaller than the run had before. */
  readonly cramped?: "limit" | "room" | "before" | undefined;
  /** The newest CUDA version that the provider's drivers support. Set only if it is too old for the image. */
  readonly oldCuda?: string | undefined;
  /**
   * Set if a worker exceeds its GPUs' share of a machine. It is then billed for `gpus` GPUs, unless it is reduced to
   * `within`.
   */
  readonly excess?: { readonly gpus: number; readonly within: Partial<WorkerSize> } | undefined;
}

export interface SizedTask {
  readonly spec: TaskSpec;
  readonly sizing?: Sizing | undefined;
}

const MIB = 2 ** 20;
/** A generous estimate of a file path's length, in bytes. */
const ESTIMATED_PATH_BYTES = 128;

/** Reads the worker size from a task file. `imageCuda` is the CUDA version that the image was built for. */
export function readWorkerSize(
  { resources, output, translated, perGpu }: Pick<TaskFile, "resources" | "output" | "translated" | "perGpu">,
  from: { readonly gpus: number; readonly inputBytes: number; readonly imageCuda?: string | undefined },
): { readonly size: WorkerSize; readonly sizing?: Sizing } {
  const { gpus, inputBytes, imageCuda } = from;
  const written = buildSize((kind) => {
    const text = resources[SIZE_FIELDS[kind]];
    return text === undefined
      ? DEFAULT_CPU_TASK_SIZE[kind]
      : kind === "vCpus"
        ? parseVCpus(text)
        : parseMiB(`${text}`);
  });
  if (gpus === 0) return { size: written };
  const isOpen = (kind: keyof WorkerSize): boolean => {
    const text = resources[SIZE_FIELDS[kind]];
    return text === undefined || `${text}` === translated?.defaults?.[SIZE_FIELDS[kind]];
  };
  const sizing = {
    open: Object.fromEntries(SIZE_KINDS.filter(isOpen).map((kind) => [kind, written[kind]])),
    isOutputOpen: output?.maxSize === undefined,
    // A driver can run any program built for the same major CUDA version.
    ...(resources.cuda === undefined && imageCuda && { cuda: `${Number.parseInt(imageCuda, 10)}.0` }),
  };
  const shmMiB = resources.shm === undefined ? 0 : parseMiB(resources.shm);
  const least = minWorkerSize({ resources: { ...written, shmMiB }, inputBytes }, sizing);
  const wanted = sizeForGpus(gpus, undefined, inputBytes / MIB, perGpu);
  return { size: buildSize((kind) => Math.max(least[kind], isOpen(kind) ? wanted[kind] : 0)), sizing };
}

/** Returns the total size of the inputs, saved files and volumes that a worker starts with, in MiB. */
export const initialDataMiBOf = (
  { inputBytes }: Pick<TaskSpec, "inputBytes">,
  { savedMiB = 0, volumesMiB = 0 }: Sizing,
): number => Math.ceil(inputBytes / MIB) + savedMiB + volumesMiB;

/**
 * Returns the smallest worker that can run a task. It exceeds the defaults in `sizing.open` only if the task does not fit
 * them.
 */
export function minWorkerSize(
  spec: Pick<TaskSpec, "inputBytes" | "inputFiles"> & {
    readonly resources: WorkerSize & { readonly shmMiB: number };
  },
  sizing: Sizing,
): WorkerSize {
  const { resources, inputFiles = 0 } = spec;
  const { open, savedMiB = 0, before } = sizing;
  const lists = Math.ceil(listBytesOf(inputFiles, inputFiles * ESTIMATED_PATH_BYTES) / MIB);
  const filled = initialDataMiBOf(spec, sizing);
  const held = { vCpus: 0, memoryMiB: Math.max(resources.shmMiB, lists), storageMiB: filled };
  // The disk must hold the previous snapshot while the next one is written.
  const working = { ...held, storageMiB: Math.max(MIN_TRAINING_SIZE.storageMiB, savedMiB) };
  return buildSize((kind) => {
    const released = open[kind];
    if (released === undefined) return resources[kind];
    if (held[kind] <= released) return released;
    return Math.min(held[kind] + working[kind], before?.[kind] ?? Number.POSITIVE_INFINITY);
  });
}

/** Returns a task's spec with `size` applied to the fields that are sized automatically. */
export function withSize({ spec, sizing }: SizedTask, size: Partial<OfferedSize> | undefined): TaskSpec {
  if (sizing === undefined || size === undefined) return spec;
  const { cuda: own, ...others } = spec.resources;
  const cuda = sizing.cuda === undefined ? own : size.cuda;
  const amounts = buildSize((kind) => (kind in sizing.open ? size[kind] : undefined) ?? others[kind]);
  return {
    ...spec,
    resources: { ...others, ...amounts, ...(cuda !== undefined && { cuda }) },
    output: sizing.isOutputOpen ? { ...spec.output, maxBytes: amounts.storageMiB * MIB } : spec.output,
  };
}

/**
 * Returns the spec with the fixed defaults of releases up to 0.2.0. It is independent of the market, so it is used to
 * compare tasks.
 */
export const specAsWritten = (task: SizedTask): TaskSpec => withSize(task, task.sizing?.open);

/** Returns the largest size that all these providers can offer, since they must share one spec. */
export function commonSize(
  offers: readonly { readonly fit?: { readonly size: OfferedSize } | undefined }[],
): OfferedSize | undefined {
  const sizes = offers.flatMap(({ fit }) => fit?.size ?? []);
  if (sizes.length < 2) return sizes[0];
  const cuda = sizes.every(({ cuda }) => cuda !== undefined) ? sizes[0]?.cuda : undefined;
  return { ...buildSize((kind) => Math.min(...sizes.map((size) => size[kind]))), cuda };
}

/** Returns the task's spec, sized for the chosen providers. */
export const sizedSpec = (task: SizedTask, hired: Parameters<typeof commonSize>[0]): TaskSpec =>
  withSize(task, commonSize(hired));

export const isStorageAutoSized = ({ sizing }: SizedTask): boolean => sizing?.open.storageMiB !== undefined;

/** Returns the task with disk space reserved for `bytes` of saved files or volumes, if its storage is sized automatically. */
export function withStorageFor<Task extends SizedTask>(
  task: Task,
  bytes: number,
  as: "savedMiB" | "volumesMiB" = "savedMiB",
): Task {
  return task.sizing ? { ...task, sizing: { ...task.sizing, [as]: Math.ceil(bytes / MIB) } } : task;
}
