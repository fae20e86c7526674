import { mkdirSync, writeFileSync } from "node:fs";
import { release } from "node:os";
import { join } from "node:path";
import { hostsDirOf } from "../images/pull.ts";
import type { ClusterLayout } from "../layout.ts";
import type { PlannedMachine } from "../machines.ts";
import { PUBLIC_RESOLVER } from "../network/addresses.ts";
import type { ClusterSettings } from "../settings.ts";
import { sharingRuncOf } from "../shared-folders.ts";
import { kubeletLimits } from "../workstation.ts";

/** The reference under which containerd finds the sandbox image of every pod. */
const PAUSE_TAG = "localhost/pause:1";

/** Maximum number of processes in a pod, to contain fork bombs. */
const POD_PIDS_LIMIT = 1024;

/** Addresses for pods, which the machines share. */
const POD_ADDRESSES = 253;

/** Quotes a string for TOML, which writes our paths like JSON. */
const text = (value: string): string => JSON.stringify(value);

/** Returns the program that runs containers. Linux can id-map a tmpfs from version 6.3. */
export function runcOf(
  { binDir, gpuBinDir }: Pick<ClusterSettings, "binDir" | "gpuBinDir">,
  kernel = release(),
): string {
  const [major = 0, minor = 0] = kernel.split(/\D/).map(Number);
  return major > 6 || (major === 6 && minor >= 3) ? join(binDir, "runc") : join(gpuBinDir, "tmpfs-runc");
}

/** Adds the lab's registries to containerd's default folders. Its transfer service would take the list for one path. */
const registryConfig = (layout: ClusterLayout): string => `  use_local_image_pull = true
[plugins.'io.containerd.cri.v1.images'.registry]
  config_path = ${text(`${hostsDirOf(layout)}:/etc/containerd/certs.d:/etc/docker/certs.d`)}
`;

/** Returns the program that containerd calls. On a workstation, it adds the shared folders before `runcOf` gets a container. */
export const runtimeOf = (settings: ClusterSettings): string =>
  settings.workstation ? sharingRuncOf(settings) : runcOf(settings);

export function containerdConfig(layout: ClusterLayout, settings: ClusterSettings): string {
  const { binDir, gpuBinDir, nvidiaRuntime, moreMachines = [] } = settings;
  const runtime = "plugins.'io.containerd.cri.v1.runtime'";
  const handler = (name: string, program: string) => `[${runtime}.containerd.runtimes.${name}]
  runtime_type = "io.containerd.runc.v2"
[${runtime}.containerd.runtimes.${name}.options]
  BinaryName = ${text(program)}
  Root = ${text(layout.runcDir)}
  SystemdCgroup = false`;
  return `version = 3
root = ${text(layout.containerdDir)}
state = ${text(layout.containerdRunDir)}
disabled_plugins = [
  "io.containerd.snapshotter.v1.blockfile",
  "io.containerd.snapshotter.v1.native",
  "io.containerd.snapshotter.v1.erofs",
  "io.containerd.differ.v1.erofs",
  "io.containerd.internal.v1.tracing",
  "io.containerd.tracing.processor.v1.otlp",
  "io.containerd.ttrpc.v1.otelttrpc",
  "io.containerd.grpc.v1.healthcheck",
  "io.containerd.monitor.container.v1.restart",
]
[grpc]
  address = ${text(layout.containerdSocket)}
[plugins.'io.containerd.internal.v1.opt']
  path = ${text(join(layout.containerdDir, "opt"))}
[plugins.'io.containerd.nri.v1.nri']
  disable = true
[plugins.'io.containerd.cri.v1.images']
  snapshotter = "overlayfs"
  # Seconds between two counts of each container's files. See the kubelet's periods.
  stats_collect_period = ${moreMachines.length === 0 ? 10 : 60}
${settings.workstation ? registryConfig(layout) : ""}[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = ${text(PAUSE_TAG)}
[${runtime}]
  # A pod in a user namespace may not lower the score below what its parent has.
  restrict_oom_score_adj = true
  netns_mounts_under_state_dir = true
  max_container_log_line_size = 16384
  # By default it reads each container's cgroups every second, only for rates of CPU use. That takes a core for 80 idle pods.
  stats_collect_period = "1m"
[${runtime}.containerd]
  default_runtime_name = "runc"
${handler("runc", runtimeOf(settings))}
${handler("nvidia", nvidiaRuntime ?? join(gpuBinDir, "nvidia-runtime"))}
[${runtime}.cni]
  bin_dirs = [${text(binDir)}]
  conf_dir = ${text(layout.cniConfigDir)}
  max_conf_num = 1
`;
}

/**
 * Pods are attached by routed veths: `ptp` gives each pod its own veth and a route, so that every packet
 * passes the inet hooks of nftables. With a bridge, packets between pods of one cluster would bypass them.
 */
export function cniConfig(
  { layout, index }: PlannedMachine,
  { id, addresses, moreMachines = [] }: ClusterSettings,
): string {
  const each = Math.floor(POD_ADDRESSES / (moreMachines.length + 1));
  const [rangeStart, rangeEnd] = [index * each, (index + 1) * each - 1].map((at) =>
    addresses.podGateway.replace(/\d+$/, String(at + 2)),
  );
  const ipam = {
    type: "host-local",
    ranges: [[{ subnet: addresses.podCidr, gateway: addresses.podGateway, rangeStart, rangeEnd }]],
    routes: [{ dst: "0.0.0.0/0" }],
    dataDir: layout.cniDataDir,
  };
  const plugins = [{ type: "ptp", ipMasq: false, mtu: 1500, ipam }];
  return JSON.stringify({ cniVersion: "1.0.0", name: `dekuper-${id}`, plugins }, undefined, 2);
}

/** KubeletConfiguration v1beta1, as JSON, which is YAML too. */
export function kubeletConfig(
  { layout, index, suffix }: PlannedMachine,
  { addresses, distribution, workstation, moreMachines = [] }: ClusterSettings,
): string {
  // Several machines hold hundreds of pods, and keep Kubernetes' own periods of a minute.
  const isAlone = moreMachines.length === 0;
  return JSON.stringify(
    {
      apiVersion: "kubelet.config.k8s.io/v1beta1",
      kind: "KubeletConfiguration",
      address: addresses.node,
      port: 10250 + 10 * index,
      readOnlyPort: 0,
      healthzPort: 0,
      authentication: {
        anonymous: { enabled: false },
        webhook: { enabled: true },
        x509: { clientCAFile: join(layout.pkiDir, "ca.crt") },
      },
      authorization: { mode: "Webhook" },
      tlsCertFile: join(layout.pkiDir, `kubelet${suffix}.crt`),
      tlsPrivateKeyFile: join(layout.pkiDir, `kubelet${suffix}.key`),
      containerRuntimeEndpoint: `unix://${layout.containerdSocket}`,
      cgroupDriver: "cgroupfs",
      cgroupRoot: `/${layout.cgroup}`,
      failCgroupV1: false,
      failSwapOn: false,
      // Otherwise, under cgroup v2, a process that exceeds the memory limit takes its whole container with it.
      singleProcessOOMKill: true,
      podLogsDir: layout.podLogsDir,
      volumePluginDir: join(layout.kubeletDir, "volume-plugins"),
      clusterDNS: [addresses.node],
      clusterDomain: "cluster.local",
      // For pods with `dnsPolicy: Default`. All others can only resolve names in the cluster.
      resolvConf: join(layout.configDir, "resolv.conf"),
      makeIPTablesUtilChains: false,
      podPidsLimit: POD_PIDS_LIMIT,
      maxPods: 110,
      containerLogMaxSize: "10Mi",
      containerLogMaxFiles: 3,
      // Images come with the cluster and cannot be pulled again: never collect them.
      imageGCHighThresholdPercent: 100,
      imageGCLowThresholdPercent: 99,
      evictionHard: { "memory.available": "200Mi", "nodefs.available": "1%", "imagefs.available": "1%" },
      serializeImagePulls: false,
      registerNode: true,
      shutdownGracePeriod: "0s",
      nodeStatusUpdateFrequency: "10s",
      // The node's status lists all its images, so that the oracle finds a task's image.
      nodeStatusMaxImages: -1,
      // The eviction manager notices a full disk when it next checks the pod's usage.
      volumeStatsAggPeriod: isAlone ? "5s" : "1m",
      enableControllerAttachDetach: false,
      localStorageCapacityIsolation: true,
      syncFrequency: isAlone ? "10s" : "1m",
      // Without it, the kubelet notices the end of an init container up to a second late. With it, that of
      // Kubernetes 1.34 reports a pod as running only when it renews its cache, every five seconds.
      featureGates: { EventedPLEG: distribution !== "conda" },
      ...(workstation && kubeletLimits(workstation)),
    },
    undefined,
    2,
  );
}

/** DNS for the cluster's own names only, without forwarding. */
export function corefile(layout: ClusterLayout, { addresses }: ClusterSettings): string {
  return `.:53 {
  bind ${addresses.node}
  ready ${addresses.node}:8181
  errors
  loadbalance
  kubernetes cluster.local {
    kubeconfig ${join(layout.configDir, "dns.kubeconfig")}
    pods disabled
    ttl 1
  }
}
`;
}

export function writeMachineConfiguration(machine: PlannedMachine, settings: ClusterSettings): void {
  const { layout } = machine;
  for (const folder of [layout.configDir, layout.cniConfigDir]) mkdirSync(folder, { recursive: true });
  writeFileSync(join(layout.configDir, "containerd.toml"), containerdConfig(layout, settings));
  writeFileSync(join(layout.cniConfigDir, "10-dekuper.conflist"), cniConfig(machine, settings));
  writeFileSync(join(layout.configDir, "kubelet.json"), kubeletConfig(machine, settings));
  writeFileSync(join(layout.configDir, "resolv.conf"), `nameserver ${PUBLIC_RESOLVER}\n`);
}
