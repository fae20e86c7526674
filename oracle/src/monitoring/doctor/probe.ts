/**
 * Tests a cluster's isolation with real pods. A test lease reports its privileges, and tries to reach addresses that must
 * be blocked. Two pods without network policies serve as a control, so that a broken network is not mistaken for an
 * enforced policy. Any check that could not run counts as failed.
 */

import { type Isolation, isDekuperError } from "@dekuper/protocol";
import type { V1OwnerReference } from "@kubernetes/client-node";
import type { Address } from "viem";
import type { KubeNodeJson, KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import type { ClusterCapacity, ClusterDriver } from "../../cluster/driver.ts";
import type { MachineSelection } from "../../cluster/objects/for-sale.ts";
import type { AgentImage } from "../../cluster/objects/login.ts";
import { checkClockSkew } from "./cluster-facts.ts";
import { checkConfinement, checkLockedMemory, checkUserNamespace } from "./confinement.ts";
import { checkInotify } from "./inotify.ts";
import { LeaseProbe, type TestLeaseOptions } from "./lease-probe.ts";
import { removeNamespace } from "./leftovers.ts";
import { PROBE_DONE_MARKER, type ProbeOutput } from "./look-around.ts";
import { checkMemoryKills } from "./memory-kills.ts";
import { NeighbourPods } from "./neighbour.ts";
import { checkNetwork, NETWORK_CHECKS } from "./network.ts";
import { checkPodSecurity } from "./network-policies.ts";
import { type DoctorCheck, failed, passed, summarizeError } from "./report.ts";
import { discoverClusterServices, listForbiddenTargets, type OutsideTargets, podTargets } from "./targets.ts";
import type { NewTimeLimit } from "./time-limit.ts";

/** The checks that must pass before a node may offer user-namespace isolation. */
export const ISOLATION_CHECKS: readonly string[] = [
  "pod security",
  "user namespace",
  "confinement",
  "probe",
  ...NETWORK_CHECKS,
  "from other pods",
  "DNS",
];
/** The checks that a node must pass before it accepts orders. They target only the cluster's own pods. */
export const CHECKS_REQUIRED_TO_SELL: readonly string[] = [
  "pod security",
  "confinement",
  "probe",
  "other pods",
  "IPv6",
  "from other pods",
  "DNS",
  "data",
];
/** The timeout for deleting all test pods, as a multiple of the timeout for starting one. */
const CLEANUP_TIMEOUT_FACTOR = 2;

interface ProbeOptions {
  readonly node: Address;
  readonly owners?: V1OwnerReference[];
  readonly image: string;
  readonly nodes: readonly KubeNodeJson[];
  readonly sale: MachineSelection & AgentImage;
  readonly capacity: ClusterCapacity;
  /** External addresses that a task must not reach. If undefined, only other pods are probed, and the gateway is not tested. */
  readonly outside: OutsideTargets | undefined;
  /** How long a pod may take to start. */
  readonly startSeconds: number;
  readonly newTimeLimit?: NewTimeLimit | undefined;
}

/** Two cluster drivers: `usual` uses user namespaces if the cluster supports them, and `plain` never does. */
export interface ProbeDrivers {
  readonly usual: ClusterDriver;
  readonly plain: ClusterDriver;
}

/** What the probes have found. */
export interface ProbeFindings {
  readonly checks: readonly DoctorCheck[];
  /** Why tasks cannot have a user namespace, if they cannot. */
  readonly withoutUserNamespaces: DoctorCheck | undefined;
}

type Removable = Pick<LeaseProbe, "remove">;

/** Runs the probes, and always deletes their objects. */
export async function probe(
  api: KubernetesApi,
  drivers: ProbeDrivers,
  options: ProbeOptions,
  signal: AbortSignal,
): Promise<ProbeFindings> {
  const neighbour = new NeighbourPods(api, options);
  const made: Removable[] = [{ remove: (until) => removeNamespace(api, neighbour.namespace, until) }];
  const checks: DoctorCheck[] = [];
  const begin: CreateTestLease = (driver, more) => {
    const lease = new LeaseProbe(driver, { ...options, ...more });
    made.push(lease);
    return lease;
  };
  try {
    await runPodChecks(api, drivers, options, { neighbour, begin, checks }, signal);
    const broken = checks.find(({ check, ok }) => check === "user namespace" && !ok);
    return { checks, withoutUserNamespaces: broken };
  } catch (error) {
    signal.throwIfAborted();
    const missing = ISOLATION_CHECKS.filter((name) => !checks.some(({ check }) => check === name));
    const detail = `Not proved: ${summarizeError(error)}`;
    const hint =
      (isDekuperError(error) && error.details.fix) || "Correct this first, then run the doctor again.";
    checks.push(...missing.map((check) => failed(check, detail, String(hint))));
    return { checks, withoutUserNamespaces: undefined };
  } finally {
    checks.push(await removeAll(made, options.startSeconds));
  }
}

/** Makes a test lease that is deleted at the end. */
type CreateTestLease = (driver: ClusterDriver, more: TestLeaseOptions) => LeaseProbe;

async function runPodChecks(
  api: KubernetesApi,
  drivers: ProbeDrivers,
  options: ProbeOptions,
  { neighbour, begin, checks }: { neighbour: NeighbourPods; begin: CreateTestLease; checks: DoctorCheck[] },
  signal: AbortSignal,
): Promise<void> {
  const { image, nodes, outside, capacity } = options;
  const { listener, hosts } = await neighbour.start(signal);
  const { dnsServer, dnsName, resolves, apiService } = await discoverClusterServices(neighbour, signal);
  const targets = [
    ...podTargets(listener),
    ...(outside === undefined
      ? []
      : await listForbiddenTargets({ server: api.server, nodes, hosts, apiService, outside })),
  ];
  const tries = { dns: { name: dnsName, server: dnsServer }, targets };
  const [podSecurity, nodeClock, { lease, facts, userNamespace }] = await Promise.all([
    checkPodSecurity(api, neighbour.namespace, image, signal),
    checkNodeClock(neighbour, signal),
    runTestLease(
      (driver, isolation) => begin(driver, { isolation, tries }),
      drivers,
      capacity.isolation,
      signal,
    ),
  ]);
  const { addresses } = await lease.place(api, signal);
  const reaches = async (hosts: readonly string[]) =>
    (await Promise.all(hosts.map((host) => neighbour.reaches(host, signal)))).includes(true);
  const controlReached = (await reaches(listener)) || (await reaches(listener));
  const leaseReached = await reaches(addresses);
  checks.push(
    nodeClock,
    podSecurity,
    userNamespace,
    checkConfinement(facts),
    ...checkInotify(facts),
    checkMemoryKills(facts),
    ...(options.sale.rdma ? [checkLockedMemory(facts)] : []),
    ...checkNetwork({ facts, targets, controlReached, leaseReached, controlResolved: resolves }),
    (await lease.returnsItsInput(signal))
      ? passed("data", "Inputs and outputs arrive byte for byte")
      : failed(
          "data",
          "An output was changed on its way",
          "Check the proxies between the oracle and the API server.",
        ),
  );
  if (outside !== undefined)
    checks.push(await checkGateway(begin(drivers.plain, { hasGateway: true }), signal));
}

/** Checks that a task with `network` gets its gateway. Nothing connects through it. */
function checkGateway(lease: LeaseProbe, signal: AbortSignal): Promise<DoctorCheck> {
  return lease.start(signal).then(
    () => passed("gateway", "A task's gateway to the Internet starts"),
    (error: unknown) => {
      signal.throwIfAborted();
      return failed("gateway", summarizeError(error), "Correct this, or set `internet: { allow: [] }`.");
    },
  );
}

/** Runs the test lease. Some clusters accept a pod with a user namespace but cannot start it, so this retries without one. */
export async function runTestLease(
  begin: (driver: ClusterDriver, isolation: Isolation) => LeaseProbe,
  { usual, plain }: ProbeDrivers,
  isolation: Isolation,
  signal: AbortSignal,
): Promise<{ lease: LeaseProbe; facts: ProbeOutput; userNamespace: DoctorCheck }> {
  const lease = begin(usual, isolation);
  try {
    const facts = await lease.run(signal);
    return { lease, facts, userNamespace: checkUserNamespace(facts) };
  } catch (error) {
    if (isolation !== "user-namespace" || signal.aborted) throw error;
    const withoutOne = begin(plain, "container");
    const facts = await withoutOne.run(signal);
    const userNamespace = failed(
      "user namespace",
      `A pod with a user namespace does not start: ${summarizeError(error)}`,
      "Use containerd 2 or CRI-O 1.25, or set `userNamespaces: false` in the oracle's configuration.",
    );
    return { lease: withoutOne, facts, userNamespace };
  }
}

/** Checks the clock of a machine, which gives runs their start and end times. */
async function checkNodeClock(neighbour: NeighbourPods, signal: AbortSignal): Promise<DoctorCheck> {
  const before = Date.now();
  const told = Number((await neighbour.run([], signal)).get(PROBE_DONE_MARKER)?.[0]) * 1000;
  return checkClockSkew("node clock", "The clock of the machine that ran the test", told, before, Date.now());
}

async function removeAll(made: readonly Removable[], startSeconds: number): Promise<DoctorCheck> {
  const signal = AbortSignal.timeout(CLEANUP_TIMEOUT_FACTOR * startSeconds * 1000); // a separate signal, so that cleanup survives Ctrl-C
  const results = await Promise.allSettled(made.map((one) => one.remove(signal)));
  const problems = results.flatMap((result) =>
    result.status === "rejected" ? [summarizeError(result.reason)] : [],
  );
  return problems.length === 0
    ? passed("clean-up", "Everything that the doctor made is deleted")
    : failed(
        "clean-up",
        problems.join("; "),
        "Run the doctor again in ten minutes. It then deletes the rest.",
      );
}
