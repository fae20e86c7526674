import { type ProbeOutput, type ProbeTarget, probeArguments } from "./look-around.ts";
import { PROBE_PORT } from "./neighbour.ts";
import { type DoctorCheck, failed, passed } from "./report.ts";

/** The results of the network test, from inside and outside the task's pod. */
export interface NetworkFindings {
  /** The probe output from inside the task's pod. */
  readonly facts: ProbeOutput;
  readonly targets: readonly ProbeTarget[];
  /** One pod without policies reached another, so connections work where nothing forbids them. */
  readonly controlReached: boolean;
  /** True if a pod in another namespace could connect to the task's pod. */
  readonly leaseReached: boolean;
  /** A pod without policies resolved the name that the task's pod tried. */
  readonly controlResolved: boolean;
}

const NETWORK_POLICY_HINT =
  "Install a network plugin that enforces NetworkPolicy, such as Calico or Cilium, or on EKS turn on the VPC CNI's `enableNetworkPolicy`. Without one, tasks reach your network.";
const HINTS_BY_CHECK: Readonly<Record<string, string>> = {
  metadata: `${NETWORK_POLICY_HINT} The metadata service hands out your machine's own credentials.`,
  IPv6: "Make the network plugin enforce NetworkPolicy for IPv6 too, or give pods no IPv6 address.",
};

/** The names of the egress checks. Each is a kind of destination that a task's pod must not reach. */
export const NETWORK_CHECKS = ["other pods", "metadata", "API server", "kubelet", "outside", "IPv6"] as const;

/** Checks that pass if there is no address to try, because their addresses are configurable or require IPv6. */
const OPTIONAL_CHECKS: readonly string[] = ["metadata", "outside", "IPv6"];

/** Evaluates what a task's pod can reach, and who can reach it. Tests that were not possible count as failed. */
export function checkNetwork(findings: NetworkFindings): DoctorCheck[] {
  const { facts, controlReached, controlResolved, leaseReached } = findings;
  const probeWorks = facts.has(probeArguments.connect({ host: "127.0.0.1", port: PROBE_PORT }));
  const control = controlReached && probeWorks;
  return [
    control
      ? passed("probe", "Pods without a network policy can connect")
      : failed(
          "probe",
          probeWorks ? "Two test pods do not reach each other" : "A test pod does not reach itself",
          "Repair the cluster's pod network. While no connection works at all, the doctor cannot test which ones are blocked.",
        ),
    ...NETWORK_CHECKS.map((check) => checkEgressBlocked(check, findings, control)),
    checkIngressBlocked(leaseReached, control),
    [...facts.keys()].some((one) => one.startsWith("dns="))
      ? failed("DNS", "A task can resolve names, and so send data out", NETWORK_POLICY_HINT)
      : passed("DNS", controlResolved ? "A task resolves no names" : "No pod resolves names"),
  ];
}

function checkEgressBlocked(
  check: string,
  { facts, targets }: NetworkFindings,
  control: boolean,
): DoctorCheck {
  const tried = targets.filter((target) => target.check === check);
  const reached = tried.filter((target) => facts.has(probeArguments.connect(target)));
  const hint = HINTS_BY_CHECK[check] ?? NETWORK_POLICY_HINT;
  if (reached.length > 0) {
    const places = reached.map(({ host, port }) => `${host} port ${port}`);
    return failed(check, `A task reaches ${places.join(", ")}`, hint);
  }
  if (!control) return failed(check, "Not proved: no connection works at all", hint);
  if (tried.length === 0 && OPTIONAL_CHECKS.includes(check))
    return passed(check, "There is no address to try");
  if (tried.length === 0) return failed(check, "Not proved: no address is known to try", hint);
  return passed(check, `A task cannot connect (${tried.length} tried)`);
}

function checkIngressBlocked(leaseReached: boolean, control: boolean): DoctorCheck {
  const check = "from other pods";
  if (leaseReached) return failed(check, "Other pods reach a task's pod", NETWORK_POLICY_HINT);
  return control
    ? passed(check, "Other pods cannot connect to a task")
    : failed(check, "Not proved: no connection works at all", NETWORK_POLICY_HINT);
}
