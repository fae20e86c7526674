import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { admissionFlags } from "../cuda-torch/controller.ts";
import { GPU_RESOURCE } from "../devices/gpus.ts";
import type { ClusterLayout } from "../layout.ts";
import { KUBELET_HOME, machinesOf, type PlannedMachine } from "../machines.ts";
import { API_PORT, PUBLIC_RESOLVER } from "../network/addresses.ts";
import { WAN_LINK } from "../network/ruleset.ts";
import type { ClusterSettings } from "../settings.ts";
import { proxyVariables } from "../workstation.ts";
import { runcOf, runtimeOf } from "./configuration.ts";
import { SERVICE_CIDR } from "./pki.ts";
import { withHiddenSysctls } from "./sysctls.ts";

/** One process of the cluster. */
export interface Component {
  name: string;
  /** The program and its arguments. */
  command: string[];
  env: Record<string, string>;
  /** True to run in the machine's own network instead of the cluster's. */
  outside?: boolean;
  /** True if AppArmor may forbid it to write its log file. */
  isConfined?: boolean;
  /** Condition that must hold before it is started. */
  needs: "nothing" | "api" | "api-and-runtime";
}

const SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin";

/** The enabled controllers: all except those for attached volumes, certificate requests, autoscaling and clouds. */
export const CONTROLLERS = [
  "clusterrole-aggregation-controller",
  "cronjob-controller",
  "deployment-controller",
  "endpointslice-controller",
  "garbage-collector-controller",
  "job-controller",
  "namespace-controller",
  "node-lifecycle-controller",
  "persistentvolume-binder-controller",
  "pod-garbage-collector-controller",
  "replicaset-controller",
  "resourcequota-controller",
  "root-ca-certificate-publisher-controller",
  "serviceaccount-controller",
  "serviceaccount-token-controller",
  "statefulset-controller",
  "taint-eviction-controller",
  "ttl-after-finished-controller",
];

/** Turns on PodGroups: the scheduler then starts all pods of a group or none. Kubernetes 1.38 has them off by default. */
const GANG = ["--feature-gates=GenericWorkload=true"];

/** Lets root of a user namespace pass pod security `restricted`. Kubernetes 1.35 always does, and has no such gate. */
const ROOT_IN_USER_NAMESPACES = ["--feature-gates=UserNamespacesPodSecurityStandards=true"];

export function apiServerUrl(settings: ClusterSettings): string {
  return `https://${settings.addresses.node}:${API_PORT}`;
}

/** Every process of a cluster, in the order of their start; they are stopped in `STOP_ORDER`. */
export function planComponents(layout: ClusterLayout, settings: ClusterSettings): Component[] {
  const pki = (file: string): string => join(layout.pkiDir, file);
  const config = (file: string): string => join(layout.configDir, file);
  const part = (
    name: string,
    needs: Component["needs"],
    args: string[],
    env: Record<string, string> = {},
  ): Component => ({
    name,
    needs,
    command: [join(settings.binDir, name), ...args],
    env: { PATH: `${settings.binDir}:${SYSTEM_PATH}`, HOME: layout.stateDir, ...env },
  });
  const { node } = settings.addresses;
  const gang = settings.gang ? GANG : [];
  return [
    part("etcd", "nothing", [
      `--data-dir=${layout.etcdDir}`,
      "--listen-client-urls=http://127.0.0.1:2379",
      "--advertise-client-urls=http://127.0.0.1:2379",
      "--listen-peer-urls=http://127.0.0.1:2380",
      // Data survives a killed process, because the kernel keeps the page cache. Only a power failure can
      // lose data, which is acceptable for a developer's cluster. A workstation's starts empty.
      "--unsafe-no-fsync",
      "--auto-compaction-mode=periodic",
      "--auto-compaction-retention=5m",
      "--log-level=warn",
    ]),
    part(
      "kube-apiserver",
      "nothing",
      [
        "--etcd-servers=http://127.0.0.1:2379",
        `--bind-address=${node}`,
        `--advertise-address=${node}`,
        `--secure-port=${API_PORT}`,
        `--tls-cert-file=${pki("apiserver.crt")}`,
        `--tls-private-key-file=${pki("apiserver.key")}`,
        `--client-ca-file=${pki("ca.crt")}`,
        `--service-account-key-file=${pki("sa.pub")}`,
        `--service-account-signing-key-file=${pki("sa.key")}`,
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        `--service-cluster-ip-range=${SERVICE_CIDR}`,
        "--authorization-mode=Node,RBAC",
        "--enable-admission-plugins=NodeRestriction",
        "--anonymous-auth=false",
        "--allow-privileged=true",
        `--kubelet-client-certificate=${pki("admin.crt")}`,
        `--kubelet-client-key=${pki("admin.key")}`,
        `--kubelet-certificate-authority=${pki("ca.crt")}`,
        "--kubelet-preferred-address-types=InternalIP",
        "--endpoint-reconciler-type=none",
        "--enable-priority-and-fairness=false",
        "--max-requests-inflight=100",
        "--max-mutating-requests-inflight=50",
        "--profiling=false",
        "--shutdown-delay-duration=0s",
        "--event-ttl=1h",
        ...(settings.distribution === "conda" ? ROOT_IN_USER_NAMESPACES : []),
        ...admissionFlags(settings),
        ...gang,
        ...(settings.gang ? ["--runtime-config=scheduling.k8s.io/v1beta1=true"] : []),
      ],
      // Near its limit Go collects garbage all the time, and each worker has an exec open.
      { GOMEMLIMIT: `${300 * machinesOf(layout, settings).length}MiB` },
    ),
    ...machinesOf(layout, settings).flatMap((machine) => {
      const { layout: own, suffix, gpus } = machine;
      const containerd = part(
        "containerd",
        "nothing",
        [`--config=${join(own.configDir, "containerd.toml")}`, "--log-level=info"],
        {
          TMPDIR: own.containerdTmpDir,
          RUNC: runtimeOf(settings),
          CDI_DIR: gpus?.real?.cdiDir ?? machine.devicesDir,
          ...(settings.workstation && {
            ...proxyVariables(process.env),
            NEXT_RUNC: runcOf(settings),
            SHARED_FOLDERS_FILE: layout.sharedFoldersFile,
          }),
        },
      );
      const kubelet = part("kubelet", "api-and-runtime", [
        `--config=${join(own.configDir, "kubelet.json")}`,
        `--kubeconfig=${config(`kubelet${suffix}.kubeconfig`)}`,
        `--root-dir=${own.kubeletDir}`,
        `--hostname-override=${machine.name}`,
        `--node-ip=${node}`,
        // The first kubelet also measures the cgroups of all other machines.
        ...(settings.moreMachines?.length ? ["--housekeeping-interval=1m"] : []),
        ...(gpus ? [`--register-with-taints=${GPU_RESOURCE}=present:NoSchedule`] : []),
      ]);
      kubelet.command = withHiddenSysctls(kubelet.command, own);
      return [containerd, inOwnHome(kubelet, machine)].map((one) => ({ ...one, name: one.name + suffix }));
    }),
    part("kube-controller-manager", "api", [
      `--kubeconfig=${config("controller-manager.kubeconfig")}`,
      `--controllers=${[...CONTROLLERS, ...(settings.gang ? ["podgroup-protection-controller"] : [])].join(",")}`,
      `--service-account-private-key-file=${pki("sa.key")}`,
      `--root-ca-file=${pki("ca.crt")}`,
      "--use-service-account-credentials=true",
      "--leader-elect=false",
      // At its start it creates an account for each controller. The default rate limit would stretch this to a second.
      "--kube-api-qps=200",
      "--kube-api-burst=400",
      "--bind-address=127.0.0.1",
      "--profiling=false",
      ...gang,
    ]),
    part("kube-scheduler", "api", [
      `--kubeconfig=${config("scheduler.kubeconfig")}`,
      "--leader-elect=false",
      "--bind-address=127.0.0.1",
      "--profiling=false",
      ...gang,
    ]),
    ...(settings.internet ? [internetLink(layout, settings.loopbackAt)] : []),
    part("coredns", "api", [`-conf=${config("Corefile")}`]),
  ];
}

/** Gives a further kubelet its own folder for device plugins. Its other mounts still reach containerd. */
function inOwnHome(kubelet: Component, { kubeletHome }: PlannedMachine): Component {
  if (kubeletHome === KUBELET_HOME) return kubelet;
  const script = `mount --make-private ${KUBELET_HOME} && mount --bind ${kubeletHome} ${KUBELET_HOME} && exec "$@"`;
  const unshare = ["unshare", "--mount", "--propagation", "unchanged"];
  return { ...kubelet, command: [...unshare, "sh", "-c", script, "sh", ...kubelet.command] };
}

/** Forwards connections and DNS requests like those of any program on this machine. */
function internetLink({ netnsPath }: ClusterLayout, loopbackAt: string | undefined): Component {
  // pasta leads its gateway's address to this machine's loopback. That of Debian 12 can map no other.
  const gateway =
    loopbackAt === undefined
      ? ["--no-map-gw"]
      : ["--gateway", loopbackAt, "--address", loopbackAt.replace(/1$/, "2"), "--netmask", "30"];
  const script = fileURLToPath(new URL("../network/pasta.sh", import.meta.url));
  return {
    name: "pasta",
    needs: "nothing",
    outside: true,
    isConfined: true,
    env: { PATH: SYSTEM_PATH },
    command: [
      ...["unshare", "--mount", "--propagation", "slave", "sh", script, netnsPath],
      ...["--foreground", ...gateway, "--ns-ifname", WAN_LINK, "--dns-forward", PUBLIC_RESOLVER],
    ],
  };
}

/**
 * Without etcd, the API server hangs during its graceful stop and keeps its port, so etcd is the last of the
 * control plane to stop. containerd stops after the kubelet, which uses it.
 */
export const STOP_ORDER = [
  ["pasta", "kubelet", "coredns", "kube-scheduler", "kube-controller-manager"],
  ["kube-apiserver"],
  ["etcd", "containerd"],
] as const;
