import { PROTOCOL } from "@dekuper/protocol";
import type { AgentState } from "../agents/agent-state.ts";
import type { JobJson, PodJson } from "../api/kubernetes-api.ts";
import { names, podAnnotations } from "../objects/names.ts";
import { hasRunningAgent } from "./pods.ts";

/** Why pods are pending or gone. `reason` is the Kubernetes reason code, and is unset while there is no problem. */
export interface PodStatusReason {
  readonly reason?: string;
  /** A human-readable explanation, as one sentence. */
  readonly message: string;
  readonly diskFull?: boolean;
}

/** Explains Kubernetes' reasons for containers that do not run (`kubelet/images/types.go`, `kubelet/kuberuntime`). */
const CONTAINER_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  ErrImagePull: "The image cannot be pulled",
  ImagePullBackOff: "The image cannot be pulled",
  InvalidImageName: "The image's name is not valid",
  ImageInspectError: "The image cannot be read",
  ErrImageNeverPull: "The image is not on the machine, and the cluster does not pull it",
  RegistryUnavailable: "The image's registry does not answer",
  SignatureValidationFailed: "The cluster does not accept the image's signature",
  CreateContainerConfigError: "The container's settings are not accepted",
  CreateContainerError: "The container cannot be created",
  RunContainerError: "The container cannot be started",
  StartError: "The container cannot be started",
  ContainerCannotRun: "The container cannot be started",
};

/** Maximum length of a quote from Kubernetes' own message. */
const MAX_DETAIL_LENGTH = 300;

/** Our own reason for a pod whose agent has not found the GPUs that were ordered. */
export const GPUS_FAILED_REASON = "GpusFailed";
/** Our own reason for a pod whose GPUs a program outside Kubernetes is using. */
export const GPUS_IN_USE_REASON = "GpusInUse";
/** Our own reason for a pod whose image the cluster has given up building. */
export const IMAGE_BUILD_FAILED_REASON = "ImageBuildFailed";
/** Our own reason for a pod whose agent has another protocol number than the daemon. */
export const AGENT_MISMATCH_REASON = "AgentMismatch";
/** Our own reason for a pod that has waited too long for its network policy. */
const POLICY_MISSING_REASON = "NetworkPolicyNotEnforced";

/** What keeps a running agent from being ready. `policyProblem` comes from the `PolicyGate`. */
type AgentObstacles = Pick<AgentState, "gpuProblem" | "isGpuInUse" | "awaitsPolicy" | "isMismatched"> & {
  readonly policyProblem?: string | undefined;
};

/** Returns why a pod is not ready for a command yet. */
export function whyPodPending(
  pod: PodJson | undefined,
  { gpuProblem, isGpuInUse, awaitsPolicy, isMismatched, policyProblem }: AgentObstacles = {},
): PodStatusReason {
  if (isMismatched)
    return {
      reason: AGENT_MISMATCH_REASON,
      message: `The node's agent image does not speak its daemon's protocol ${PROTOCOL}.`,
    };
  if (isGpuInUse) return describePodProblem(GPUS_IN_USE_REASON, "The pod's GPUs are not free", gpuProblem);
  if (gpuProblem !== undefined)
    return describePodProblem(GPUS_FAILED_REASON, "The pod's GPUs do not work", gpuProblem);
  if (pod === undefined) return { message: "The pod has not been created yet." };
  const { [podAnnotations.imageProgress]: progress, [podAnnotations.imageError]: error } =
    pod.metadata?.annotations ?? {};
  if (error) return describePodProblem(IMAGE_BUILD_FAILED_REASON, "The image cannot be prepared", error);
  if (progress && !hasRunningAgent(pod)) return { message: progress.slice(0, MAX_DETAIL_LENGTH) };
  const { conditions, containerStatuses: containers = [] } = pod.status ?? {};
  const scheduled = conditions?.find(({ type }) => type === "PodScheduled");
  if (
    scheduled?.status === "False" &&
    scheduled.reason !== undefined &&
    scheduled.reason !== "SchedulingGated"
  )
    return describePodProblem(scheduled.reason, "No machine has room for the pod", scheduled.message);
  if (scheduled?.status !== "True") return { message: "The pod is waiting for a machine." };
  // Check the `prepare` container first, because its failure makes the other containers fail too.
  for (const { state } of [...containers.filter(({ name }) => name === names.prepare), ...containers]) {
    const { reason = "", message } = state?.waiting ?? state?.terminated ?? {};
    const words = CONTAINER_ERROR_MESSAGES[reason];
    if (words !== undefined) return describePodProblem(reason, words, message);
  }
  if (awaitsPolicy)
    return policyProblem === undefined
      ? { message: "The pod is waiting for its network policy." }
      : describePodProblem(
          POLICY_MISSING_REASON,
          "The pod's network policy was not seen in force",
          policyProblem,
        );
  return { message: "The machine is pulling the image and starting the pod." };
}

/** Returns why a lease's pods are gone for good, or undefined while its Job is active. */
export function whyJobEnded(job: JobJson | undefined): PodStatusReason | undefined {
  if (job === undefined) return { reason: "JobDeleted", message: "The pods were deleted." };
  // The daemon only suspends a Job that exists, which raises its generation.
  if (job.spec?.suspend === true && job.metadata?.generation === 1)
    return {
      reason: "JobQueued",
      message:
        "A queue such as Kueue has suspended the Job. The provider must exclude Dekuper's namespaces from it (managedJobsNamespaceSelector).",
    };
  if (job.spec?.suspend === true) return { reason: "Completed", message: "The pods were released." };
  const end = job.status?.conditions?.find(
    ({ type, status }) => status === "True" && /^(Failed|FailureTarget|Complete)$/.test(type),
  );
  if (end === undefined) return undefined;
  if (end.reason === "DeadlineExceeded")
    return { reason: end.reason, message: "The pods have reached their maximum lifetime." };
  return describePodProblem(end.reason ?? end.type, "The pods ended", end.message);
}

/**
 * Finds a pod that was evicted because it exceeded its own storage. If the machine's disk was full, that is the provider's fault
 * (`kubelet/eviction/helpers.go`).
 */
export function findStorageEviction(pods: readonly PodJson[]): PodStatusReason | undefined {
  for (const { status } of pods) {
    const { reason, message = "" } = status ?? {};
    if (reason !== "Evicted") continue;
    if (/exceeds the (total )?limit|exceeded its local ephemeral storage limit/.test(message))
      return {
        ...describePodProblem(reason, "The task's files exceeded its storage", message),
        diskFull: true,
      };
  }
  return undefined;
}

function describePodProblem(reason: string, words: string, detail: string | undefined): PodStatusReason {
  const text = (detail ?? "").replace(/\s+/g, " ").trim().replace(/\.$/, "");
  return { reason, message: text === "" ? `${words}.` : `${words}: ${text.slice(0, MAX_DETAIL_LENGTH)}.` };
}
