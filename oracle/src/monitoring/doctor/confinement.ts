import { type ProbeOutput, probeArguments } from "./look-around.ts";
import { type DoctorCheck, failed, passed } from "./report.ts";

/** Checks that root in the pod maps to an unprivileged user on the machine: see `uid_map` in user_namespaces(7). */
export function checkUserNamespace(facts: ProbeOutput): DoctorCheck {
  const map = facts.get(probeArguments.users) ?? [];
  const starts = map.map((line) => line.trim().split(/\s+/).map(Number));
  const apart =
    starts.length > 0 && starts.every(([, outside = 0, count = 0]) => outside > 0 && count < 2 ** 31);
  if (apart) return passed("user namespace", "Users in the pod have no rights on the machine");
  return failed(
    "user namespace",
    map.length === 0 ? "Not proved: the pod did not report it" : "Users in the pod are users of the machine",
    "Use containerd 2 or CRI-O 1.25, Linux 6.3, and Kubernetes 1.35 or newer. " +
      "With 1.33 or 1.34, turn on the API server's feature gate UserNamespacesPodSecurityStandards.",
  );
}

/** Checks that the pod has a seccomp filter, and no host root, capabilities, privilege escalation or service account token. */
export function checkConfinement(facts: ProbeOutput): DoctorCheck {
  const status = new Map(
    facts.get(probeArguments.status)?.map((line) => line.split(/\s+/) as [string, string]),
  );
  const uid = status.get("Uid:");
  const isRoot = uid === "0" && !checkUserNamespace(facts).ok;
  const differs = (name: string, wanted: string) => status.get(name) !== wanted;
  const problems = [
    ...(isRoot || uid === undefined ? ["its root may be root of the machine"] : []),
    ...(differs("CapEff:", "0000000000000000") ? ["it has capabilities"] : []),
    ...(differs("NoNewPrivs:", "1") ? ["it can gain privileges"] : []),
    ...(differs("Seccomp:", "2") ? ["it has no seccomp filter"] : []),
    ...(facts.has(probeArguments.token) ? ["it has a service account's token"] : []),
  ];
  if (problems.length === 0) return passed("confinement", "No capabilities, a seccomp filter, no token");
  return failed(
    "confinement",
    `A task's pod is not confined: ${problems.join("; ")}`,
    "Check which admission webhooks or runtime settings change pods.",
  );
}

/** Checks that RDMA can pin memory. A pod inherits the memlock limit of its container runtime, and cannot raise it. */
export function checkLockedMemory(facts: ProbeOutput): DoctorCheck {
  const [, most = "no known number of"] =
    /locked memory +\S+ +(\S+)/.exec(`${facts.get(probeArguments.limits)}`) ?? [];
  if (most === "unlimited") return passed("locked memory", "Pods may lock memory for RDMA");
  return failed(
    "locked memory",
    `Pods may lock only ${most} bytes, so the node declines tasks with RDMA`,
    "Set LimitMEMLOCK=infinity in the systemd unit of containerd or k3s, and restart it.",
  );
}
