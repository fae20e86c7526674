/** Remedies for a machine that was too small. None asks for more than the market has. */
import { advertisedGpuGb, formatMiB, isGpuWanted, msg, parseMiB, setting } from "@dekuper/protocol";
import type { Advice } from "../read/advice.ts";
import type { Failure, Remedy } from "./remedy.ts";

export async function sizeRemedy(
  { kind, had, suggested }: Extract<Advice, { kind: "memory" | "storage" | "duration" }>,
  { machines }: Failure,
): Promise<Remedy> {
  const resource = kind === "memory" ? "memory" : "disk, with its packages and caches";
  const cause = `It needs more than ${formatMiB(had)} of ${resource}.`;
  const sizes = (await machines()).map((machine) =>
    kind === "memory" ? machine.memoryMiB : machine.storageMiB,
  );
  const largest = sizes.length === 0 ? suggested : Math.max(...sizes);
  const size = suggested <= largest ? suggested : largest - (largest % 1024);
  return size > had
    ? { cause, setting: { name: kind, value: formatMiB(size) } }
    : { cause: `${cause} No machine of this market has more.`, step: `make it use less ${kind}` };
}

export async function sharedMemoryRemedy(
  { had, suggested, memory }: Extract<Advice, { kind: "shm" }>,
  failure: Failure,
): Promise<Remedy> {
  const { shmMiB, memoryMiB } = failure.spec.resources;
  const cause = `It needs more than ${formatMiB(had)} of shared memory (/dev/shm)${shmMiB ? "" : ", which is half of its memory"}.`;
  const { setting: larger } =
    memory > memoryMiB
      ? await sizeRemedy({ kind: "memory", had: memoryMiB, suggested: memory }, failure)
      : {};
  if (memory > memoryMiB && larger === undefined)
    return {
      cause: `${cause} No machine of this market has more memory.`,
      step: "use fewer DataLoader workers or smaller batches, or raise `resources.shm` in a task file",
    };
  if (!shmMiB) return { cause, setting: larger };
  // The largest machine may have less than was suggested.
  const size = suggested - (larger ? memory - parseMiB(larger.value) : 0);
  return {
    cause,
    field: { path: "resources.shm", value: formatMiB(size) },
    setting: larger,
    isStepEnough: true,
  };
}

export async function gpuRemedy({ spec, machines }: Failure): Promise<Remedy | undefined> {
  const all = await machines();
  if (all.length > 0 && all.every(({ gpus, isSimulated }) => gpus === 0 || isSimulated))
    return {
      cause: "The code needs a GPU, and this market has no real one.",
      step: "make the code use the CPU",
    };
  return spec.resources.gpus > 0
    ? undefined
    : { cause: "The code needs a GPU.", setting: { name: "gpu", value: "1" } };
}

/** Cards of one size report slightly different totals. */
const LARGER_GPU_FACTOR = 1.1;

/** Offers the next larger GPU, if the error or the task tells how large the full one was. */
export async function gpuMemoryRemedy({ spec, error, machines }: Failure): Promise<Remedy> {
  const { gpus, gpuModel } = spec.resources;
  const all = await machines();
  const reported = Number(/total capaci?ty of ([\d.]+) GiB/.exec(error?.lines.join("\n") ?? "")?.[1]) * 1024;
  const had =
    reported || all.find((machine) => gpuModel !== "" && isGpuWanted(gpuModel, machine))?.gpuMemoryMiB;
  const sizes = all.flatMap(({ gpuMemoryMiB = 0, isByNameOnly, gpus: count }) =>
    had && !isByNameOnly && count >= gpus && gpuMemoryMiB > LARGER_GPU_FACTOR * had
      ? advertisedGpuGb(gpuMemoryMiB)
      : [],
  );
  const cause = "The GPU's memory is full.";
  return sizes.length === 0
    ? { cause, step: msg`lower the batch size, or name a larger GPU in ${setting("gpu")}` }
    : {
        cause: `${cause} It needs a smaller batch or a larger GPU.`,
        setting: { name: "gpu", value: `${Math.max(1, gpus)}x ${Math.min(...sizes)}GB+` },
      };
}
