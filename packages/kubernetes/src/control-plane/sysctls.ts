import type { ClusterLayout } from "../layout.ts";

/**
 * The values that a kubelet gives to settings of the whole machine (`setupKernelTunables` in pkg/kubelet/cm). No pod needs them,
 * and with them a desktop would reboot at any kernel oops, and never refuse memory.
 */
export const KUBELET_SYSCTLS = {
  "kernel/panic": 10,
  "kernel/panic_on_oops": 1,
  "kernel/keys/root_maxkeys": 1_000_000,
  "kernel/keys/root_maxbytes": 25_000_000,
  "vm/overcommit_memory": 1,
  "vm/panic_on_oom": 0,
};

/** Shows the kubelet plain files with the values that it wants, so that it leaves the machine's own alone. */
export function withHiddenSysctls(command: readonly string[], { configDir }: ClusterLayout): string[] {
  const steps = Object.entries(KUBELET_SYSCTLS).map(([name, value]) => {
    const file = `"$0"/${name.replaceAll("/", ".")}`;
    return `echo ${value} > ${file} && mount --bind ${file} /proc/sys/${name}`;
  });
  const script = ["mount --make-rprivate /proc", ...steps, 'exec "$@"'].join(" && ");
  return ["unshare", "--mount", "--propagation", "unchanged", "sh", "-c", script, configDir, ...command];
}
