/**
 * Renders a worker's pod, which meets the `restricted` Pod Security Standard and has three containers. `prepare` copies
 * the agent's binary into a shared volume, so the task's image need not contain it. `helper` runs the agent's server,
 * which the daemon talks to, and `main` runs the task's command. They are separate so that output can still be read after
 * the task's container is killed.
 */

import { isLabImage, MAX_GRACE_SECONDS, parseImage } from "@dekuper/protocol";
import type {
  V1Container,
  V1EnvVar,
  V1OwnerReference,
  V1PodSecurityContext,
  V1PodSpec,
  V1PodTemplateSpec,
  V1SecurityContext,
  V1Volume,
  V1VolumeMount,
} from "@kubernetes/client-node";
import type { Address } from "viem";
import { AGENT_PATH, taskPaths } from "../agents/environment.ts";
import type { PodJson } from "../api/kubernetes-api.ts";
import type { LeasePodsRequest } from "../driver.ts";
import {
  guestAnnotations,
  type MachineSelection,
  podSchedulingFields,
  type RdmaSettings,
} from "./for-sale.ts";
import { type AgentImage, pullSecretsOf } from "./login.ts";
import { leaseLabels, names, podAnnotations } from "./names.ts";
import type { PodPlacement } from "./place.ts";
import {
  agentInstallerResources,
  type ContainerResources,
  ephemeralStorageLimitMiB,
  podResourcesOf,
  STORAGE_HEADROOM_MIB,
  shmMiBOf,
  sidecarResources,
} from "./resources.ts";

/**
 * Whether new workers wait for their network policy. `lenient` lets them start after a timeout, so that the doctor's own
 * pods can report what they reach.
 */
export type PolicyGateMode = "strict" | "lenient" | "off";
const AWAIT_POLICY_VARIABLE = "DEKUPER_AWAIT_POLICY";

/** Settings for the pods of a provider's cluster. */
export interface PodOptions extends Omit<MachineSelection, "agentImage">, AgentImage {
  /** Whether pods get a user namespace of their own (`hostUsers: false`). */
  readonly userNamespaces: boolean;
  /** The RuntimeClass of GPU pods, or an empty string for none. Default: `nvidia`, if the cluster has it and its handler. */
  readonly runtimeClass?: string | undefined;
  /** @internal Default: `strict`. */
  readonly policyGate?: PolicyGateMode;
  /** The fraction of the ordered vCPUs that a pod requests. Its CPU limit stays as ordered. Default: 1. */
  readonly cpuRequestShare?: number;
  /** How far the pod's ephemeral storage limits exceed the ordered storage. Default: `STORAGE_HEADROOM_MIB`. */
  readonly storageHeadroomMiB?: number;
  /** With `ownerFirst`, the seconds from a pod's preemption to its end. */
  readonly maxNotice?: number | undefined;
  /** A worker is not ready while more bytes than this are in use on one of its GPUs. Default: no limit. */
  readonly maxIdleGpuMemory?: number | undefined;
  /** Named sets of hosts, defined by the provider, that a task's `network` allowlist can refer to. */
  readonly networkSets?: Readonly<Record<string, readonly string[]>>;
  /** The provider's IP addresses other than those of its machines, such as its router's. Tasks must not reach them. */
  readonly ownAddresses?: readonly string[];
  /** @internal Returns the public CIDR ranges in which tasks reach only the provider's private hosts. */
  readonly closedSubnets?: () => readonly string[];
  /** Owner references for the leases' namespaces, so that Kubernetes deletes them along with these owners. */
  readonly owners?: V1OwnerReference[];
}

const NON_ROOT_USER: V1PodSecurityContext = { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000 };

/** The agent's volumes, at the same paths in each container that has them. */
const agentMounts = {
  bin: { name: "bin", mountPath: "/dekuper/bin" },
  link: { name: "link", mountPath: "/dekuper/link" },
  private: { name: "private", mountPath: "/dekuper/private" },
} as const satisfies Record<string, V1VolumeMount>;

/** The task's own folders, which the agent fills and reads. */
const taskFolderMounts: readonly V1VolumeMount[] = [
  { name: "input", mountPath: taskPaths.input },
  { name: "output", mountPath: taskPaths.output },
  { name: "checkpoint", mountPath: taskPaths.checkpoint },
];

/** The mount for caches that outlive a run. The agent symlinks the usual cache folders to it. */
const cacheMount: V1VolumeMount = { name: "cache", mountPath: "/dekuper/cache" };

/** Returns the mounts of the task's named volumes: at the task's own paths, or at numbered paths in the agent's sidecar. */
const namedVolumeMounts = (
  { mounts = [] }: LeasePodsRequest["envelope"],
  isHelper = false,
): V1VolumeMount[] =>
  mounts.map((path, at) => ({ name: `volume-${at}`, mountPath: isHelper ? `/dekuper/volume/${at}` : path }));

/** Hides all GPUs. Otherwise an image with `NVIDIA_VISIBLE_DEVICES=all` would see every GPU (NVIDIA k8s-device-plugin 1605). */
const HIDE_GPUS_ENV = { name: "NVIDIA_VISIBLE_DEVICES", value: "void" } as const;

/**
 * Overrides the variables with which an image asks NVIDIA's runtime for more than its GPUs, such as all InfiniBand devices.
 * The runtime reads them only for a container with GPUs. The agent then checks which devices the container really has.
 */
const NO_OTHER_DEVICES_ENV = [
  ...["MOFED", "NVSWITCH", "GDS", "GDRCOPY"].map((kind) => ({ name: `NVIDIA_${kind}`, value: "disabled" })),
  { name: "NVIDIA_IMEX_CHANNELS", value: "" },
];

/** Annotations that keep Cluster Autoscaler and Karpenter from removing a pod's machine. */
const doNotDisruptAnnotations = {
  "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
  "karpenter.sh/do-not-disrupt": "true",
} as const;

/** The pod of each worker of a lease. An agent waits in it for the command. */
export function renderPodTemplate(
  node: Address,
  order: LeasePodsRequest,
  place: PodPlacement,
  options: PodOptions,
): V1PodTemplateSpec {
  const network = rdmaOf(order, options)?.network;
  const annotations = {
    ...doNotDisruptAnnotations,
    ...guestAnnotations(options),
    ...(place.gpuKinds && { [podAnnotations.gpuKinds]: JSON.stringify(place.gpuKinds) }),
    ...(order.sharedGpu && { [podAnnotations.sharedGpu]: order.sharedGpu.id }),
    ...(network && { "k8s.v1.cni.cncf.io/networks": network }),
  };
  return {
    metadata: { labels: leaseLabels(node, order), annotations },
    spec: podSpec(order, place, options),
  };
}

/** Tells whether a pod's agent was told to wait for its network policy. */
export function awaitsPolicyAtStart({ spec }: PodJson): boolean {
  const { env = [] } = spec?.containers?.find(({ name }) => name === names.helper) ?? {};
  return env.some(({ name, value }) => name === AWAIT_POLICY_VARIABLE && value === "true");
}

function rdmaOf({ envelope }: LeasePodsRequest, { rdma }: PodOptions): RdmaSettings | undefined {
  return envelope.resources.interconnect === "rdma" ? rdma : undefined;
}

function podSpec(order: LeasePodsRequest, place: PodPlacement, options: PodOptions): V1PodSpec {
  const { resources } = order.envelope;
  const { cpuRequestShare, runtimeClass, storageHeadroomMiB = STORAGE_HEADROOM_MIB } = options;
  const { main, helper } = podResourcesOf(
    order.envelope,
    place.resource,
    cpuRequestShare,
    storageHeadroomMiB,
  );
  const rdma = rdmaOf(order, options);
  if (rdma !== undefined) main.limits[rdma.resource] = String(rdma.devices);
  const serve = agentContainer(names.helper, order.envelope.image, [AGENT_PATH, "serve"], helper, [
    agentMounts.link,
    agentMounts.private,
    { ...agentMounts.bin, readOnly: true },
    ...taskFolderMounts,
    cacheMount,
    ...namedVolumeMounts(order.envelope, true),
  ]);
  serve.env?.push({ name: "DEKUPER_VCPUS", value: String(resources.vCpus) });
  serve.env?.push({ name: AWAIT_POLICY_VARIABLE, value: String(options.policyGate !== "off") });
  // The agent reports the worker as ready only if the task's container has these GPUs.
  const gpus = order.sharedGpu ? 1 : resources.gpus;
  if (gpus > 0) serve.env?.push({ name: "DEKUPER_GPUS", value: String(gpus) });
  if (resources.gpus > 0 && options.maxIdleGpuMemory)
    serve.env?.push({
      name: "DEKUPER_GPU_IDLE_MIB",
      value: String(Math.ceil(options.maxIdleGpuMemory / 2 ** 20)),
    });
  if (rdma !== undefined) serve.env?.push({ name: "DEKUPER_RDMA", value: "1" });
  return {
    // In a user namespace each image keeps its own user. `restricted` allows root there, because it has no rights on the machine.
    ...restrictedPodSettings(options, options.userNamespaces ? {} : NON_ROOT_USER),
    restartPolicy: "Never",
    ...pullSecretsOf(options, order.envelope),
    // No DNS server is reachable. Without one in the configuration, look-ups fail at once instead of timing out.
    dnsPolicy: "None",
    dnsConfig: { nameservers: ["127.0.0.1"], options: [{ name: "attempts", value: "1" }] },
    // The agent gives the command the task's own grace period, and then ends the pod at once.
    terminationGracePeriodSeconds:
      (options.ownerFirst && options.maxNotice) || (order.envelope.longGrace ?? MAX_GRACE_SECONDS) + 5,
    ...(place.terms && {
      affinity: {
        nodeAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [...place.terms] },
        },
      },
    }),
    ...podSchedulingFields(options),
    ...(gpus > 0 && runtimeClass ? { runtimeClassName: runtimeClass } : {}),
    containers: [
      agentInstallerContainer(options.agentImage),
      // This is a regular container and not a native sidecar, because Kubernetes would end a sidecar with the
      // main container, and /output would be lost. It has the task's image and so the same user, so that both
      // can read and change each other's files.
      { ...serve, imagePullPolicy: pullPolicyOf(order.envelope) },
      mainContainer(order, main, options),
    ],
    volumes: volumes(order, storageHeadroomMiB),
  };
}

/** Pod-level settings for pod security `restricted`, without a service account token. */
export function restrictedPodSettings(
  { userNamespaces }: Pick<PodOptions, "userNamespaces">,
  user: V1PodSecurityContext = NON_ROOT_USER,
) {
  return {
    serviceAccountName: names.serviceAccount,
    automountServiceAccountToken: false,
    enableServiceLinks: false,
    ...(userNamespaces ? { hostUsers: false } : {}),
    securityContext: { ...user, seccompProfile: { type: "RuntimeDefault" } },
  } satisfies Partial<V1PodSpec>;
}

/** Container-level settings for pod security `restricted`. */
export const restrictedSecurityContext: V1SecurityContext = {
  allowPrivilegeEscalation: false,
  privileged: false,
  capabilities: { drop: ["ALL"] },
  seccompProfile: { type: "RuntimeDefault" },
};

/** The `restricted` container settings plus a read-only root file system, for Dekuper's own containers. */
export const readOnlySecurityContext: V1SecurityContext = {
  ...restrictedSecurityContext,
  readOnlyRootFilesystem: true,
};

function agentContainer(
  name: string,
  image: string,
  command: string[],
  resources: ContainerResources,
  volumeMounts: V1VolumeMount[],
): V1Container {
  return {
    name,
    image,
    imagePullPolicy: "IfNotPresent",
    command,
    workingDir: "/",
    env: [
      HIDE_GPUS_ENV,
      { name: "GOMEMLIMIT", value: `${Number.parseInt(resources.limits.memory ?? "", 10) - 32}MiB` },
    ],
    securityContext: readOnlySecurityContext,
    resources,
    volumeMounts,
  };
}

/**
 * Renders the container that copies the agent into the pod's volumes. It must come first, because the kubelet starts the
 * next container once the postStart hook returns. An init container would be up to a second slower.
 */
function agentInstallerContainer(agentImage: string): V1Container {
  const root = "/pod";
  const shared = Object.values(agentMounts).map(({ name, mountPath }) => ({
    name,
    mountPath: root + mountPath,
  }));
  return {
    ...agentContainer(
      names.prepare,
      agentImage,
      ["/agent", "run", "nothing"],
      agentInstallerResources,
      shared,
    ),
    lifecycle: { postStart: { exec: { command: ["/agent", "-root", root, "init"] } } },
  };
}

/** Always pulls a private image, so that the registry checks the credentials even if another consumer's pull has cached it. */
function pullPolicyOf({ image, isPrivate }: LeasePodsRequest["envelope"]): "Always" | "IfNotPresent" {
  return isPrivate && !isLabImage(image) && parseImage(image).host !== "localhost"
    ? "Always"
    : "IfNotPresent";
}

/** Asks a workstation's container runtime for its shared folders. Kubernetes would expand `$(NAME)` in a value. */
function sharedFolderVariables({ sharedFolders, sharedPaths }: LeasePodsRequest["envelope"]): V1EnvVar[] {
  return Object.entries({ DEKUPER_SHARED_FOLDERS: sharedFolders, DEKUPER_SHARED_PATHS: sharedPaths }).flatMap(
    ([name, paths]) => (paths ? { name, value: paths.join(":").split("$").join("$$") } : []),
  );
}

function gpuVariables({ envelope, sharedGpu }: LeasePodsRequest): V1EnvVar[] {
  if (sharedGpu !== undefined) return [{ ...HIDE_GPUS_ENV, value: sharedGpu.id }, ...NO_OTHER_DEVICES_ENV];
  return envelope.resources.gpus === 0 ? [HIDE_GPUS_ENV] : NO_OTHER_DEVICES_ENV;
}

function mainContainer(
  order: LeasePodsRequest,
  resources: ContainerResources,
  options: PodOptions,
): V1Container {
  const { envelope } = order;
  const fromLink = (subPath: string, mountPath: string) => ({
    ...agentMounts.link,
    subPath,
    mountPath,
    readOnly: true,
  });
  return {
    name: names.main,
    image: envelope.image,
    imagePullPolicy: pullPolicyOf(envelope),
    command: [AGENT_PATH, "run"],
    // Start in the input folder, so that `torchrun train.py` works as it does in the task file's folder.
    ...(envelope.inputBytes > 0 || envelope.remoteInputs ? { workingDir: taskPaths.input } : {}),
    env: [
      ...gpuVariables(order),
      ...(envelope.mounts ? [{ name: "DEKUPER_VOLUMES", value: envelope.mounts.join(":") }] : []),
      ...sharedFolderVariables(envelope),
    ],
    securityContext: restrictedSecurityContext,
    resources,
    volumeMounts: [
      { ...agentMounts.bin, readOnly: true },
      { ...agentMounts.link, readOnly: true },
      fromLink("hosts", "/etc/hosts"),
      // Many programs look up their user's name, and the image has no passwd entry for the pod's UID.
      ...(options.userNamespaces ? [] : [fromLink("passwd", "/etc/passwd")]),
      ...taskFolderMounts,
      cacheMount,
      ...namedVolumeMounts(envelope),
      { name: "tmp", mountPath: "/tmp" },
      { name: "shm", mountPath: "/dev/shm" },
    ],
  };
}

function volumes({ envelope }: LeasePodsRequest, headroomMiB: number): V1Volume[] {
  const { resources } = envelope;
  const disk = (name: string, sizeMiB: number): V1Volume => ({
    name,
    emptyDir: { sizeLimit: `${sizeMiB}Mi` },
  });
  const limitMiB = ephemeralStorageLimitMiB(envelope, headroomMiB);
  return [
    disk("bin", 32),
    disk("link", 8),
    // Encrypted inputs are stored here until they are decrypted.
    disk("private", limitMiB + sidecarResources.storageMiB),
    disk("input", limitMiB),
    disk("output", limitMiB),
    disk("checkpoint", limitMiB),
    disk("tmp", limitMiB),
    ...[cacheMount, ...namedVolumeMounts(envelope)].map(({ name }) => disk(name, limitMiB)),
    { name: "shm", emptyDir: { medium: "Memory", sizeLimit: `${shmMiBOf(resources)}Mi` } },
  ];
}
