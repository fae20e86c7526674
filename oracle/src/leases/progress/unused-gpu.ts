import type { AttemptTime, Usage } from "@dekuper/protocol";

/** A GPU with less memory in use has no CUDA context. */
export const EMPTY_GPU_MIB = 64;
/**
 * How many seconds of training without any load are needed as evidence. It takes longer if memory is allocated, because
 * samples can miss the short kernels of a small model.
 */
const EVIDENCE_SECONDS = { empty: 60, allocated: 600 } as const;

/** Tells whether an attempt trains without having used its GPUs. Time without a measurement is no evidence. */
export function isGpuUnused({ samples }: Usage, attempt: AttemptTime | undefined): boolean {
  if (attempt?.steps === undefined) return false;
  const { firstAt, lastAt, stalled } = attempt.steps;
  let needed: number = EVIDENCE_SECONDS.empty;
  let observed = 0;
  for (const [at, seconds, percent, memoryMiB] of samples) {
    if (at < attempt.from || percent === null || memoryMiB === null) continue;
    if (percent > 0) return false;
    if (memoryMiB >= EMPTY_GPU_MIB) needed = EVIDENCE_SECONDS.allocated;
    observed += Math.max(0, Math.min(at, lastAt) - Math.max(at - seconds, firstAt));
  }
  return observed - stalled >= needed;
}
