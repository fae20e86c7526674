import type { Envelope, Resources } from "@dekuper/protocol";
import { isLabController, LAB_CONTROLLERS_PER_VCPU } from "../lab-controller.ts";

/** Resource requests and limits of a container. */
export interface ContainerResources {
  readonly requests: Record<string, string>;
  readonly limits: Record<string, string>;
}

/**
 * The resources of the agent's sidecar, on top of what was ordered. It requests no CPU, because it mostly works while the
 * task does not, and encrypts chunks on idle cores. It holds up to 64 MiB of log and a few 8 MiB chunks in memory. Its
 * limits grow with the order: see `sidecarLimitsOf`.
 */
export const sidecarResources = {
  cpuLimitMillis: 4_000,
  memoryMiB: 64,
  memoryLimitMiB: 232,
  storageMiB: 32,
} as const;

/** Resources of the container that copies the agent, and then sleeps. It adds nothing to the pod's requests. */
export const agentInstallerResources: ContainerResources = {
  requests: { cpu: "0m", memory: "0Mi", "ephemeral-storage": "0Mi" },
  limits: { cpu: "1000m", memory: "128Mi", "ephemeral-storage": `${sidecarResources.storageMiB}Mi` },
};

/** The agent's memory per thread, and the maximum for its file lists, which take about a kilobyte per file. */
const MEMORY_PER_THREAD_MIB = 32;
const MAX_FILE_LIST_MIB = 8 * 1024;

/**
 * Returns the limits of the agent's sidecar, which may use as many cores as the task. The memory is a limit rather than a
 * request, and is needed only while the agent handles many files.
 */
export function sidecarLimitsOf({ vCpus, memoryMiB }: Pick<Resources, "vCpus" | "memoryMiB">): {
  readonly millis: number;
  readonly memoryMiB: number;
} {
  const millis = Math.min(Math.max(sidecarResources.cpuLimitMillis, vCpus * 1000), 64_000);
  const threadsMiB = ((millis - sidecarResources.cpuLimitMillis) / 1000) * MEMORY_PER_THREAD_MIB;
  return {
    millis,
    memoryMiB: sidecarResources.memoryLimitMiB + threadsMiB + Math.min(memoryMiB, MAX_FILE_LIST_MIB),
  };
}

/**
 * Returns the storage limit that the kubelet enforces, in MiB. It scales with the number of workers, because after a
 * restart each holds the checkpoint files of all the others, which do not count against its ordered storage.
 */
export function ephemeralStorageLimitMiB(
  { resources, workers }: Pick<Envelope, "resources" | "workers">,
  headroomMiB: number,
): number {
  return resources.storageMiB * workers + headroomMiB;
}

/**
 * How far a pod's ephemeral storage limits exceed the ordered storage. The kubelet evicts a pod, with all its files, if a
 * single measurement is over the limit, even if the space has since been freed. So the agent enforces the ordered storage,
 * and the kubelet is only a backstop. The headroom covers `diskFullGraceMiB`, `cacheBytesOf`, and what a fast disk can write
 * while the agent measures.
 */
export const STORAGE_HEADROOM_MIB = 32 * 1024;

/** Returns how much a command may still write to save its work after it is stopped for exceeding its storage. */
export function diskFullGraceMiB({ storageMiB }: Pick<Resources, "storageMiB">): number {
  return Math.min(Math.max(storageMiB, 256), STORAGE_HEADROOM_MIB / 4);
}

/** Returns the size of /dev/shm, which counts against the task's memory and defaults to half of it. */
export function shmMiBOf({ shmMiB, memoryMiB }: Pick<Resources, "shmMiB" | "memoryMiB">): number {
  // The default of container runtimes is only 64 MiB.
  const usual = Math.max(64, Math.floor(memoryMiB / 2));
  return Math.min(memoryMiB, shmMiB === 0 ? usual : shmMiB);
}

/** Many clusters allow a pod 1,024 processes and threads. The agent needs some of them. */
const MIN_PROCESS_LIMIT = 900;
const PROCESSES_PER_CPU = 256;

/**
 * Maximum number of a command's processes and threads. It is below the pod's own limit, so that a fork bomb
 * leaves room for the agent. 0 means no limit: without a user namespace, the kernel counts all tasks of a
 * machine together.
 */
export function processLimitOf({ vCpus }: Pick<Resources, "vCpus">, userNamespaces: boolean): number {
  return userNamespaces ? Math.max(MIN_PROCESS_LIMIT, vCpus * PROCESSES_PER_CPU) : 0;
}

/**
 * Converts the ordered resources to Kubernetes requests and limits, with GPUs requested as `gpuResource`. Inputs, output,
 * checkpoints and /tmp share the ordered storage. The pod requests only that amount, so a machine that is low on disk
 * first evicts the pods that exceed it. A `cpuRequestShare` below 1 makes CPU requests lower than the limits, so that test
 * clusters can share one small machine.
 *
 * In a run with several providers or roles, the agent encrypts traffic that the task is waiting for. It then gets half of
 * the task's CPU request, up to its own limit, so that busy commands do not starve it.
 */
export function podResourcesOf(
  {
    resources,
    providers,
    group,
    workers,
    image,
  }: Pick<Envelope, "resources" | "providers" | "group" | "workers" | "image">,
  gpuResource: string,
  cpuRequestShare = 1,
  storageHeadroomMiB = STORAGE_HEADROOM_MIB,
): { main: ContainerResources; helper: ContainerResources } {
  const { gpus, vCpus, memoryMiB, storageMiB } = resources;
  const sharers = isLabController({ image, workers, resources }) ? LAB_CONTROLLERS_PER_VCPU : 1;
  const millis = Math.max(1, Math.ceil((vCpus * 1000 * cpuRequestShare) / sharers));
  const lent =
    (providers ?? group) === undefined
      ? 0
      : Math.min(Math.floor(millis / 2), sidecarResources.cpuLimitMillis);
  const shared = {
    memory: `${memoryMiB}Mi`,
    ...(gpus > 0 ? { [gpuResource]: String(gpus) } : {}),
  };
  const helperStorage = { "ephemeral-storage": `${sidecarResources.storageMiB}Mi` };
  return {
    main: {
      requests: { cpu: `${millis - lent}m`, "ephemeral-storage": `${storageMiB}Mi`, ...shared },
      limits: {
        cpu: `${vCpus * 1000}m`,
        "ephemeral-storage": `${ephemeralStorageLimitMiB({ resources, workers }, storageHeadroomMiB)}Mi`,
        ...shared,
      },
    },
    helper: {
      requests: { cpu: `${lent}m`, memory: `${sidecarResources.memoryMiB}Mi`, ...helperStorage },
      limits: {
        cpu: `${sidecarLimitsOf(resources).millis}m`,
        memory: `${sidecarLimitsOf(resources).memoryMiB}Mi`,
        ...helperStorage,
      },
    },
  };
}
