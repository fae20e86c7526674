import { join } from "node:path";
import { gpuLabels } from "./devices/gpus.ts";
import type { ClusterLayout } from "./layout.ts";
import type { ClusterSettings, MachineSettings } from "./settings.ts";

/** Compiled into the kubelet. Its socket for device plugins lies there. */
export const KUBELET_HOME = "/var/lib/kubelet";

/** A machine of a cluster: a kubelet and a containerd of its own. All machines share the cluster's address and network namespace. */
export interface PlannedMachine extends MachineSettings {
  readonly index: number;
  /** Ends the names of its processes and its certificate. Empty for the first machine. */
  readonly suffix: string;
  /** The cluster's, with the machine's own folders. */
  readonly layout: ClusterLayout;
  /** What its kubelet sees as `KUBELET_HOME`. */
  readonly kubeletHome: string;
  /** Has its simulated devices, and their CDI file. */
  readonly devicesDir: string;
}

export function machinesOf(
  layout: ClusterLayout,
  {
    name,
    gpus,
    labels,
    hasRdma,
    moreMachines = [],
  }: Pick<ClusterSettings, keyof MachineSettings | "moreMachines">,
): PlannedMachine[] {
  return [{ name, gpus, labels, hasRdma }, ...moreMachines].map((machine, index) => {
    const suffix = index === 0 ? "" : `-${index}`;
    return {
      ...machine,
      ...{ index, suffix, layout: index === 0 ? layout : layoutOf(layout, suffix) },
      kubeletHome: index === 0 ? KUBELET_HOME : join(KUBELET_HOME, `machine${suffix}`),
      devicesDir: join(layout.stateDir, `devices${suffix}`),
    };
  });
}

function layoutOf(layout: ClusterLayout, suffix: string): ClusterLayout {
  const own = [
    "configDir",
    "cniConfigDir",
    "kubeletDir",
    "podLogsDir",
    "containerdDir",
    "containerdRunDir",
    "runcDir",
    "containerdTmpDir",
  ] as const;
  return {
    ...layout,
    ...Object.fromEntries(own.map((key) => [key, layout[key] + suffix])),
    // Inside of what the cluster's clean-up removes.
    cgroup: join(layout.cgroup, `machine${suffix}`),
    cniDataDir: join(layout.cniDataDir, `machine${suffix}`),
    containerdSocket: `/run/containerd/machine${suffix}.sock`,
  };
}

export function labelsOf({ gpus, labels }: MachineSettings): Record<string, string> {
  return { ...(gpus && gpuLabels(gpus)), ...labels };
}
