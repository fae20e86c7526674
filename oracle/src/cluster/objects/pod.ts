/**
 * Renders a worker's pod, which meets the `restricted` Pod Security Standard and has three containers. `prepare` copies
 * the agent's binary into a shared volume, so the task's image need not contain it. `helper` runs the agent's server,
 * which the daemon talks to, and `main` runs the task's command. They are separate so that output can still be read after
 * the task's container is killed.
 */

import { MAX_GRACE_SECONDS, parseImage } from "@dekuper/protocol";
import type {
  V1Container,
  V1OwnerReference,
  V1PodSecurityContext,
  V1PodSpec,
  V1PodTemplateSpec,
  V1SecurityContext,
  V1Volume,
  V1VolumeMount,
} from "@kubernetes/client-node";
import type { Address } from "viem";
import { AGENT, taskPaths } from "../agents/environment.ts";
import type { PodOrder } from "../driver.ts";
import { type ForSale, onMachinesForSale, type Rdma } from "./for-sale.ts";
import { type AgentImage, pullSecretsOf } from "./login.ts";
import { leaseLabels, names } from "./names.ts";
import type { Place } from "./place.ts";
import {
  helperRoom,
  kubeletStorageOf,
  podRoom,
  prepareRoom,
  type Room,
  STORAGE_HEADROOM_MIB,
  shmMiBOf,
} from "./resources.ts";

/** Settings for the pods of a provider's cluster. */
export interface PodOptions extends ForSale, AgentImage {
  /** Whether pods get a user namespace of their own (`hostUsers: false`). */
  readonly userNamespaces: boolean;
  /** The RuntimeClass of GPU pods, or an empty string for none. Default: `nvidia`, if the cluster has it. */
  readonly runtimeClass?: string | undefined;
  /** The fraction of the ordered vCPUs that a pod requests. Its CPU limit stays as ordered. Default: 1. */
  readonly cpuRequestShare?: number;
  /** How far the pod's ephemeral storage limits exceed the ordered storage. Default: `STORAGE_HEADROOM_MIB`. */
  readonly storageHeadroomMiB?: number;
  /** Named sets of hosts, defined by the provider, that a task's `network` allowlist can refer to. */
  readonly networkSets?: Readonly<Record<string, readonly string[]>>;
  /** The provider's IP addresses other than those of its machines, such as its router's. Tasks must not reach them. */
  readonly ownAddresses?: readonly string[];
  /** Owner references for the leases' namespaces, so that Kubernetes deletes them along with these owners. */
  readonly owners?: V1OwnerReference[];
}

const ORDINARY_USER: V1PodSecurityContext = { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000 };

/** The agent's volumes, at the same paths in each container that has them. */
const mounts = {
  bin: { name: "bin", mountPath: "/dekuper/bin" },
  link: { name: "link", mountPath: "/dekuper/link" },
  private: { name: "private", mountPath: "/dekuper/private" },
} as const satisfies Record<string, V1VolumeMount>;

/** The task's own folders, which the agent fills and reads. */
const folders: readonly V1VolumeMount[] = [
  { name: "input", mountPath: taskPaths.input },
  { name: "output", mountPath: taskPaths.output },
  { name: "checkpoint", mountPath: taskPaths.checkpoint },
];

/** The mount for caches that outlive a run. The agent symlinks the usual cache folders to it. */
const caches: V1VolumeMount = { name: "cache", mountPath: "/dekuper/cache" };

/** Returns the mounts of the task's named volumes: at the task's own paths, or at numbered paths in the agent's sidecar. */
const namedVolumes = ({ mounts = [] }: PodOrder["envelope"], isHelper = false): V1VolumeMount[] =>
  mounts.map((path, at) => ({ name: `volume-${at}`, mountPath: isHelper ? `/dekuper/volume/${at}` : path }));

/** Hides all GPUs. Otherwise an image with `NVIDIA_VISIBLE_DEVICES=all` would see every GPU (NVIDIA k8s-device-plugin 1605). */
const NO_GPUS = { name: "NVIDIA_VISIBLE_DEVICES", value: "void" } as const;

/** Annotations that keep Cluster Autoscaler and Karpenter from removing a pod's machine. */
const undisturbed = {
  "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
  "karpenter.sh/do-not-disrupt": "true",
} as const;

/** The pod of each worker of a lease. An agent waits in it for the command. */
export function renderPodTemplate(
  node: Address,
  order: PodOrder,
  place: Place,
  options: PodOptions,
): V1PodTemplateSpec {
  const network = rdmaOf(order, options)?.network;
  const annotations = { ...undisturbed, ...(network && { "k8s.v1.cni.cncf.io/networks": network }) };
  return {
    metadata: { labels: leaseLabels(node, order), annotations },
    spec: podSpec(order, place, options),
  };
}

function rdmaOf({ envelope }: PodOrder, { rdma }: PodOptions): Rdma | undefined {
  return envelope.resources.interconnect === "rdma" ? rdma : undefined;
}

function podSpec(order: PodOrder, place: Place, options: PodOptions): V1PodSpec {
  const { resources } = order.envelope;
  const { cpuRequestShare, runtimeClass, storageHeadroomMiB = STORAGE_HEADROOM_MIB } = options;
  const { main, helper } = podRoom(order.envelope, place.resource, cpuRequestShare, storageHeadroomMiB);
  const rdma = rdmaOf(order, options);
  if (rdma !== undefined) main.limits[rdma.resource] = String(rdma.devices);
  const serve = agentContainer(names.helper, order.envelope.image, [AGENT, "serve"], helper, [
    mounts.link,
    mounts.private,
    { ...mounts.bin, readOnly: true },
    ...folders,
    caches,
    ...namedVolumes(order.envelope, true),
  ]);
  serve.env?.push({ name: "DEKUPER_VCPUS", value: String(resources.vCpus) });
  // The agent reports the worker as ready only if the task's container has these GPUs.
  if (resources.gpus > 0) serve.env?.push({ name: "DEKUPER_GPUS", value: String(resources.gpus) });
  if (rdma !== undefined) serve.env?.push({ name: "DEKUPER_RDMA", value: "1" });
  return {
    // In a user namespace each image keeps its own user. `restricted` allows root there, because it has no rights on the machine.
    ...unprivileged(options, options.userNamespaces ? {} : ORDINARY_USER),
    restartPolicy: "Never",
    ...pullSecretsOf(options, order.envelope),
    // No DNS server is reachable. Without one in the configuration, look-ups fail at once instead of timing out.
    dnsPolicy: "None",
    dnsConfig: { nameservers: ["127.0.0.1"], options: [{ name: "attempts", value: "1" }] },
    // The agent gives the command the task's own grace period, and then ends the pod at once.
    terminationGracePeriodSeconds: (order.envelope.longGrace ?? MAX_GRACE_SECONDS) + 5,
    ...(place.terms && {
      affinity: {
        nodeAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [...place.terms] },
        },
      },
    }),
    ...onMachinesForSale(options),
    ...(resources.gpus > 0 && runtimeClass ? { runtimeClassName: runtimeClass } : {}),
    containers: [
      prepareContainer(options.agentImage),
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
export function unprivileged(
  { userNamespaces }: Pick<PodOptions, "userNamespaces">,
  user: V1PodSecurityContext = ORDINARY_USER,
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
export const locked: V1SecurityContext = {
  allowPrivilegeEscalation: false,
  privileged: false,
  capabilities: { drop: ["ALL"] },
  seccompProfile: { type: "RuntimeDefault" },
};

/** The `restricted` container settings plus a read-only root file system, for Dekuper's own containers. */
export const lockedAndReadOnly: V1SecurityContext = { ...locked, readOnlyRootFilesystem: true };

function agentContainer(
  name: string,
  image: string,
  command: string[],
  resources: Room,
  volumeMounts: V1VolumeMount[],
): V1Container {
  return {
    name,
    image,
    imagePullPolicy: "IfNotPresent",
    command,
    workingDir: "/",
    env: [
      NO_GPUS,
      { name: "GOMEMLIMIT", value: `${Number.parseInt(resources.limits.memory ?? "", 10) - 32}MiB` },
    ],
    securityContext: lockedAndReadOnly,
    resources,
    volumeMounts,
  };
}

/**
 * Renders the container that copies the agent into the pod's volumes. It must come first, because the kubelet starts the
 * next container once the postStart hook returns. An init container would be up to a second slower.
 */
function prepareContainer(agentImage: string): V1Container {
  // Agents up to 0.2.0 ignore the argument `nothing` and wait for the sidecar. Under a different root they never find it.
  const root = "/pod";
  const shared = Object.values(mounts).map(({ name, mountPath }) => ({ name, mountPath: root + mountPath }));
  return {
    ...agentContainer(names.prepare, agentImage, ["/agent", "run", "nothing"], prepareRoom, shared),
    lifecycle: { postStart: { exec: { command: ["/agent", "-root", root, "init"] } } },
  };
}

/** Always pulls a private image, so that the registry checks the credentials even if another consumer's pull has cached it. */
function pullPolicyOf({ image, isPrivate }: PodOrder["envelope"]): "Always" | "IfNotPresent" {
  return isPrivate && parseImage(image).host !== "localhost" ? "Always" : "IfNotPresent";
}

function mainContainer({ envelope }: PodOrder, resources: Room, options: PodOptions): V1Container {
  const fromLink = (subPath: string, mountPath: string) => ({
    ...mounts.link,
    subPath,
    mountPath,
    readOnly: true,
  });
  return {
    name: names.main,
    image: envelope.image,
    imagePullPolicy: pullPolicyOf(envelope),
    command: [AGENT, "run"],
    // Start in the input folder, so that `torchrun train.py` works as it does in the task file's folder.
    ...(envelope.inputBytes > 0 || envelope.remoteInputs ? { workingDir: taskPaths.input } : {}),
    env: [
      ...(envelope.resources.gpus === 0 ? [NO_GPUS] : []),
      ...(envelope.mounts ? [{ name: "DEKUPER_VOLUMES", value: envelope.mounts.join(":") }] : []),
    ],
    securityContext: locked,
    resources,
    volumeMounts: [
      { ...mounts.bin, readOnly: true },
      { ...mounts.link, readOnly: true },
      fromLink("hosts", "/etc/hosts"),
      // Many programs look up their user's name, and the image has no passwd entry for the pod's UID.
      ...(options.userNamespaces ? [] : [fromLink("passwd", "/etc/passwd")]),
      ...folders,
      caches,
      ...namedVolumes(envelope),
      { name: "tmp", mountPath: "/tmp" },
      { name: "shm", mountPath: "/dev/shm" },
    ],
  };
}

function volumes({ envelope }: PodOrder, headroomMiB: number): V1Volume[] {
  const { resources } = envelope;
  const disk = (name: string, sizeMiB: number): V1Volume => ({
    name,
    emptyDir: { sizeLimit: `${sizeMiB}Mi` },
  });
  const limitMiB = kubeletStorageOf(envelope, headroomMiB);
  return [
    disk("bin", 32),
    disk("link", 8),
    // Encrypted inputs are stored here until they are decrypted.
    disk("private", limitMiB + helperRoom.storageMiB),
    disk("input", limitMiB),
    disk("output", limitMiB),
    disk("checkpoint", limitMiB),
    disk("tmp", limitMiB),
    ...[caches, ...namedVolumes(envelope)].map(({ name }) => disk(name, limitMiB)),
    { name: "shm", emptyDir: { medium: "Memory", sizeLimit: `${shmMiBOf(resources)}Mi` } },
  ];
}
