/** Gives a pod the GPU that Kubernetes has allocated to another. See docs/internals/jobs.md. */

import type { LeaseRef } from "@dekuper/protocol";
import type { PodJson } from "./api/kubernetes-api.ts";

/** Has the id of another pod's GPU, which this one uses too. */
export const SHARED_GPU_ANNOTATION = "dekuper.io/shared-gpu";

/** A GPU that one lease, the host, pays for, and that its guests use too. */
export interface SharedGpu {
  readonly host: LeaseRef;
  /** The host's pod. Kubernetes reserves the GPU only for as long as that exists. */
  readonly podUid: string;
  /** The name of the pod's Kubernetes node. */
  readonly machine: string;
  /** The GPU's name in `NVIDIA_VISIBLE_DEVICES`. */
  readonly id: string;
}

/** Returns the id if the variable names exactly one device, by its UUID or index. */
export const soleGpuIdOf = (visible = ""): string | undefined =>
  /^((GPU|MIG)-[\w-]{1,64}|\d{1,4})$/.test(visible) ? visible : undefined;

/** Returns the id of the GPU that a guest's pod was created with. */
export const sharedGpuIdOf = (pod: PodJson | undefined): string | undefined =>
  pod?.metadata?.annotations?.[SHARED_GPU_ANNOTATION];
