import type { Envelope, LeaseRef } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { LeasePodsRequest } from "../driver.ts";
import { SHARED_GPU_ANNOTATION } from "../shared-gpu.ts";

/** The label keys on the daemon's objects. Label values are limited to 63 characters, so full ids go in annotations. */
export const labels = {
  managedBy: "app.kubernetes.io/managed-by",
  node: "dekuper.io/node",
  task: "dekuper.io/task",
  index: "dekuper.io/index",
  /** Label of the gateway's pod. */
  gateway: "dekuper.io/gateway",
  probe: "dekuper.io/probe",
} as const;
export const MANAGED_BY = "dekuper";

/** Annotations of a lease's namespace. */
export const annotations = {
  taskId: "dekuper.io/task-id",
  index: "dekuper.io/index",
  /** Set after the Job was created. If the Job is missing afterwards, it was deleted, and must not be created again. */
  jobUid: "dekuper.io/job-uid",
} as const;

/** Annotations of a worker's pod. */
export const podAnnotations = {
  /** The kinds of GPUs that the lease's price covers, as JSON. */
  gpuKinds: "dekuper.io/gpu-kinds",
  sharedGpu: SHARED_GPU_ANNOTATION,
  /** Set by a cluster that builds the pod's image first: a sentence on how far it is, or on why it has failed. */
  imageProgress: "dekuper.io/image-progress",
  imageError: "dekuper.io/image-error",
} as const;

/** Names inside a lease's namespace. */
export const names = {
  /** Name of the PodGroup, and usually of the Job: see `jobNameOf`. */
  worker: "worker",
  main: "main",
  helper: "helper",
  prepare: "prepare",
  /** Name of the gateway's Job, network policy and container. */
  gateway: "gateway",
  serviceAccount: "run",
  /** Name of the pull secret for a private image. */
  login: "login",
  /** Name of the provider's pull secret for the agent's image. */
  agentLogin: "agent-login",
  policy: "only-workers",
} as const;

/** Prefix of the leases' namespaces. */
export const LEASE_NAMESPACE_PREFIX = "dkp-";

/** The lease's namespace: `dkp-`, the first 16 hex digits of the task's id, and the index. */
export function namespaceOf({ taskId, index }: LeaseRef): string {
  return `${LEASE_NAMESPACE_PREFIX}${taskId.slice(2, 18)}-${index}`;
}

/**
 * Returns the name of the workers' Job, which prefixes the pods' hostnames. In a run with several providers, each uses a
 * different name, because some programs advertise their hostname to other workers.
 */
export function jobNameOf({
  taskId,
  index,
  envelope,
}: Pick<LeasePodsRequest, "taskId" | "index" | "envelope">) {
  const lease = { taskId, index };
  return envelope.providers === undefined
    ? (hostPrefixOf(lease, envelope) ?? names.worker)
    : multiProviderJobName(lease);
}

/**
 * Returns what replaces `worker` in the names of a lease's own workers, if a role called `worker` has taken these names for
 * its replicas.
 */
export function hostPrefixOf(lease: LeaseRef, { group }: Pick<Envelope, "group">): string | undefined {
  return group?.seats.some(({ name }) => /^worker-\d+$/.test(name)) ? multiProviderJobName(lease) : undefined;
}

/** The name of the Job if the run has several providers. */
export function multiProviderJobName({ taskId, index }: LeaseRef): string {
  return `run-${taskId.slice(2, 8)}-${index}`;
}

/** Labels of one lease's objects. */
export function leaseLabels(node: Address, { taskId, index }: LeaseRef): Record<string, string> {
  return {
    [labels.managedBy]: MANAGED_BY,
    [labels.node]: node.toLowerCase(),
    [labels.task]: taskId.slice(2, 18),
    [labels.index]: String(index),
  };
}

/** Returns a label selector for all objects of this daemon's leases. */
export function ownLeasesSelector(node: Address): string {
  return `${labels.managedBy}=${MANAGED_BY},${labels.node}=${node.toLowerCase()},${labels.task}`;
}

/** Returns a label selector for all objects that do not belong to this daemon. */
export function foreignObjectsSelector(node: Address): string {
  return `${labels.node}!=${node.toLowerCase()}`;
}

/** Reads a lease's id from its namespace's annotations. Returns undefined if no Dekuper daemon wrote them. */
export function leaseFromAnnotations(
  found: Readonly<Record<string, string>> | undefined,
): LeaseRef | undefined {
  const taskId = found?.[annotations.taskId];
  const index = Number(found?.[annotations.index]);
  if (!Number.isSafeInteger(index) || !/^0x[0-9a-f]{64}$/.test(taskId ?? "")) return undefined;
  return { taskId: taskId as Hex, index };
}
