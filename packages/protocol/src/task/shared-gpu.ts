/** What clients and nodes agree on when several jobs of one account share a GPU. See docs/internals/jobs.md. */

import type { Resources } from "./resources.ts";

export const MAX_PER_GPU = 16;

/** How PyTorch, JAX, TensorFlow and NVIDIA's libraries say that a GPU has no memory left. */
export const GPU_MEMORY_ERROR =
  /CUDA (error: )?out of memory|CUDA_ERROR_OUT_OF_MEMORY|cudaErrorMemoryAllocation|CU(BLAS|DNN)_STATUS_ALLOC_FAILED|RESOURCE_EXHAUSTED: Out of memory|OOM when allocating tensor/;

/** Returns what keeps a task from sharing a GPU, worded to follow "a task with". */
export function obstacleToSharing(task: {
  readonly resources: Resources;
  readonly workers: number;
  readonly providers?: number | undefined;
  readonly group?: object | undefined;
  readonly keep?: number | undefined;
}): string | undefined {
  const { gpus, interconnect } = task.resources;
  if (gpus !== 1) return gpus === 0 ? "no GPU" : `${gpus} GPUs`;
  if (task.workers > 1 || task.providers !== undefined) return "several workers";
  if (task.group !== undefined) return "roles";
  if (task.keep !== undefined) return "`keep`";
  return interconnect === undefined ? undefined : "`interconnect`";
}
