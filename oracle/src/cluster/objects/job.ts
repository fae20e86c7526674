import { CLAIM_SECONDS, standbySecondsOf } from "@dekuper/protocol";
import type { V1Job } from "@kubernetes/client-node";
import type { Address } from "viem";
import type { LeasePodsRequest } from "../driver.ts";
import { type MachineSelection, priorityFields } from "./for-sale.ts";
import { jobNameOf, leaseLabels, names, namespaceOf } from "./names.ts";
import type { PodPlacement } from "./place.ts";
import { type PodOptions, renderPodTemplate } from "./pod.ts";

/** The time allowed for pulling the image and waiting for the consumer's order. */
const POD_PREPARATION_SECONDS = 3_600;
/** The largest backoff limit that Kubernetes accepts, which in effect retries forever. */
export const MAX_BACKOFF_LIMIT = 2 ** 31 - 1;

/** Returns the maximum lifetime of a lease's pods, in seconds. */
export function maxPodLifetimeSeconds(
  task: Pick<LeasePodsRequest["envelope"], "duration" | "keep" | "perGpu">,
): number {
  return POD_PREPARATION_SECONDS + task.duration + standbySecondsOf(task) + CLAIM_SECONDS;
}

export const POD_GROUP_API = "scheduling.k8s.io/v1beta1";

/**
 * Renders the Job with one pod per worker, with hostnames such as `worker-0`: see `jobNameOf`. It always replaces lost
 * pods. If the daemon dies for good, Kubernetes ends the Job one day after the command's time limit.
 */
export function renderJob(
  node: Address,
  order: LeasePodsRequest,
  place: PodPlacement,
  options: PodOptions & { readonly gangs: boolean },
): V1Job {
  const { workers } = order.envelope;
  const template = renderPodTemplate(node, order, place, options);
  if (options.gangs && template.spec !== undefined)
    template.spec.schedulingGroup = { podGroupName: names.worker };
  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { name: jobNameOf(order), namespace: namespaceOf(order), labels: leaseLabels(node, order) },
    spec: {
      completionMode: "Indexed",
      completions: workers,
      parallelism: workers,
      // Each worker has its own back-off, without a maximum number of failures.
      backoffLimitPerIndex: MAX_BACKOFF_LIMIT,
      // Replace a pod as soon as its deletion begins, because a lost machine never confirms the end.
      podReplacementPolicy: "TerminatingOrFailed",
      activeDeadlineSeconds: maxPodLifetimeSeconds(order.envelope),
      template,
    },
  };
}

/** Makes the scheduler place all pods of a lease or none. client-node has no type for this version. */
export function renderPodGroup(node: Address, order: LeasePodsRequest, sale: MachineSelection = {}) {
  return {
    apiVersion: POD_GROUP_API,
    kind: "PodGroup",
    metadata: { name: names.worker, namespace: namespaceOf(order), labels: leaseLabels(node, order) },
    spec: { ...priorityFields(sale), schedulingPolicy: { gang: { minCount: order.envelope.workers } } },
  };
}
