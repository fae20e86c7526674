/**
 * The doctor tests whether a cluster can safely run untrusted tasks. It observes real pods instead of reading
 * configuration, because a cluster can accept a network policy without enforcing it. `runDoctor` produces the full report
 * for a provider, and `testCluster` runs the subset that the daemon needs before it sells.
 */

import { type Isolation, isDekuperError } from "@dekuper/protocol";
import { PROBE_NODE } from "../cluster/abilities.ts";
import { asDekuperError } from "../cluster/api/api-errors.ts";
import { followKubeconfig } from "../cluster/api/kubeconfig.ts";
import { KubernetesApi, type WireNode } from "../cluster/api/kubernetes-api.ts";
import { readCapacity } from "../cluster/capacity.ts";
import { createKubernetesDriver, type KubernetesDriverOptions } from "../cluster/kubernetes-driver.ts";
import { releaseOf } from "../cluster/settings-secret.ts";
import type { PriceList } from "../plan/prices.ts";
import { checkClock, checkGpus, checkMachines, checkRoom } from "./cluster-facts.ts";
import { GPU_POD, MOST_GPU_TESTS, testableOf, testGpus } from "./gpu-probe.ts";
import { CPU_SHARE } from "./lease-probe.ts";
import { sweepProbes } from "./leftovers.ts";
import { type Findings, OF_OWN_PODS, PROBED, probe } from "./probe.ts";
import { type DoctorCheck, type DoctorReport, failed, passed, warned } from "./report.ts";
import { checkConfined, checkRights } from "./rights.ts";
import { type OutsideTargets, USUAL_TARGETS } from "./targets.ts";

export type { DoctorCheck, DoctorReport } from "./report.ts";

export { PROBE_NODE };

/** The total memory needed by the pods of the daemon's cluster test. */
const TEST_MIB = 256;
/** The doctor's overall timeout, as a multiple of the timeout for starting one pod. */
const MOST_STARTS = 6;

export interface DoctorOptions
  extends Pick<
    KubernetesDriverOptions,
    | "kubeconfig"
    | "nodeSelector"
    | "tolerations"
    | "runtimeClass"
    | "userNamespaces"
    | "cpuRequestShare"
    | "rdma"
  > {
  /** The image of the pod agent, by digest. The tests run in it. */
  readonly agentImage: string;
  /** The path of a file with registry credentials for the agent's image, if it is private. */
  readonly pullSecretFile?: string | undefined;
  /** The market's PyTorch image, used to run a test kernel on the GPUs. Without it, only the GPU devices are checked. */
  readonly torchImage?: string | undefined;
  /** Addresses outside the cluster that a task must not reach. Default: cloud metadata services and two public DNS resolvers. */
  readonly targets?: OutsideTargets | undefined;
  /** The provider's prices. If set, the doctor reports GPUs that have no price. */
  readonly rates?: PriceList;
  /** The daemon's settings Secret, as `NAMESPACE/NAME`. If set, uninstalling the Helm chart also deletes the test pods. */
  readonly settingsSecret?: string | undefined;
  readonly signal?: AbortSignal;
  /** The age at which objects left by killed doctor runs are deleted, in seconds. Default: 600. */
  readonly staleAfterSeconds?: number;
  /** The timeout for a test pod to start, including the image pull, in seconds. Default: 60. */
  readonly startSeconds?: number;
  /** The timeout of a Kubernetes API request, in seconds. Default: 15. */
  readonly callSeconds?: number;
}

/**
 * Tests a cluster before a provider offers it. The doctor creates pods exactly like those for consumers, and
 * tests from inside what they can do. Whatever it could not test counts as failed. It deletes all its
 * objects, even if it is interrupted. Throws only if the cluster does not answer.
 */
export function runDoctor(options: DoctorOptions): Promise<DoctorReport> {
  return withCluster(options, async (api, signal) => {
    const { gitVersion } = await api.get<{ gitVersion: string }>("/version", signal);
    const rights = await checkRights(api, signal);
    const about = [passed("API", `Kubernetes ${gitVersion} answers`), await checkClock(api, signal), rights];
    if (!rights.ok) return { checks: [...about, ...PROBED.map(unproved)], isolation: "container" };
    const [capacity, nodes] = await Promise.all([
      readCapacity(api, "container", signal, [], options),
      api.list<WireNode>("/api/v1/nodes", {}, signal),
    ]);
    const facts = [
      await checkConfined(api, signal),
      checkMachines(nodes, options),
      checkRoom(capacity),
      checkGpus(nodes, options),
    ];
    const found = await runProbes(api, options, options.targets ?? USUAL_TARGETS, signal);
    const gpus = await runGpuProbes(api, options, found, signal);
    return { checks: [...about, ...facts, ...gpus.checks], isolation: isolationOf(gpus) };
  });
}

/** The result of the cluster test that a daemon runs before it accepts orders. */
export interface ClusterTest extends Omit<Findings, "checks"> {
  /** The first failed check that prevents the node from accepting orders, if any. */
  readonly failure: DoctorCheck | undefined;
}

/** Runs only the checks that target the cluster's own pods. Returns undefined if no machine has capacity for the test pods. */
export function testCluster(options: DoctorOptions): Promise<ClusterTest | undefined> {
  return withCluster(options, async (api, signal) => {
    const { free } = await readCapacity(api, "container", signal, [], {
      ...options,
      cpuRequestShare: CPU_SHARE,
    });
    if (!free.some(({ vCpus, memoryMiB }) => vCpus > 2 && memoryMiB >= TEST_MIB)) return undefined;
    const { checks, ...found } = await runProbes(api, options, undefined, signal);
    return { ...found, failure: checks.find(({ check, ok }) => !ok && OF_OWN_PODS.includes(check)) };
  });
}

async function withCluster<Result>(
  { kubeconfig, callSeconds = 15, startSeconds = 60, signal: given }: DoctorOptions,
  work: (api: KubernetesApi, signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const signal = AbortSignal.any([
    ...(given ? [given] : []),
    AbortSignal.timeout(MOST_STARTS * startSeconds * 1000),
  ]);
  const api = new KubernetesApi(followKubeconfig(kubeconfig), callSeconds * 1000);
  try {
    return await work(api, signal);
  } catch (error) {
    throw isDekuperError(error) || signal.aborted ? error : asDekuperError(error, "be tested");
  }
}

async function runProbes(
  api: KubernetesApi,
  options: DoctorOptions,
  outside: OutsideTargets | undefined,
  signal: AbortSignal,
): Promise<Findings> {
  const { agentImage, startSeconds = 60, staleAfterSeconds: olderThanSeconds = 600 } = options;
  const owners = await releaseOf(api, options.settingsSecret, signal);
  const shared = { ...options, owners, node: PROBE_NODE, cpuRequestShare: CPU_SHARE, holdsEvicted: false };
  const usual = createKubernetesDriver(shared);
  const plain = createKubernetesDriver({ ...shared, userNamespaces: false });
  try {
    await Promise.all([usual.start(signal), plain.start(signal)]);
    const [capacity, nodes] = await Promise.all([
      usual.capacity(signal),
      api.list<WireNode>("/api/v1/nodes", {}, signal),
    ]);
    await sweepProbes(api, { node: PROBE_NODE, olderThanSeconds }, signal);
    const wish = {
      node: PROBE_NODE,
      owners,
      image: agentImage,
      sale: options,
      nodes,
      capacity,
      outside,
      startSeconds,
    };
    return await probe(api, { usual, plain }, wish, signal);
  } finally {
    await Promise.all([usual.stop(), plain.stop()]);
  }
}

/** Tests the first few machines with free GPUs, and adds the worst result to the findings. */
async function runGpuProbes(
  api: KubernetesApi,
  options: DoctorOptions,
  { checks, withoutUserNamespaces }: Findings,
  signal: AbortSignal,
): Promise<Findings> {
  const { free } = await readCapacity(api, "container", signal, [], { ...options, gpuVerdicts: new Map() });
  const own = { ...options, ...(withoutUserNamespaces && { userNamespaces: false }) };
  const machines = testableOf(free).slice(0, MOST_GPU_TESTS);
  const tests = machines.map((machine) => testGpus(own, machine, signal));
  await Promise.allSettled(tests); // let every test delete its pods, even if one fails
  const all = (await Promise.all(tests)).filter((found) => found !== undefined);
  const found = all.map(({ check }) => check);
  const untried = !free.some(({ gpuSet }) => gpuSet)
    ? passed(GPU_POD, "There is no GPU to try")
    : machines.length > 0 && options.torchImage !== undefined
      ? warned(
          GPU_POD,
          "Not tried: no GPU was free, or the PyTorch image has not arrived",
          "The daemon tests GPUs before it sells them.",
        )
      : passed(GPU_POD, "Not tried: all GPUs are in use");
  const check = found.find(({ ok }) => !ok) ?? found.find(({ hint }) => hint) ?? found[0] ?? untried;
  return {
    checks: checks.toSpliced(-1, 0, check), // the clean-up check stays last
    withoutUserNamespaces:
      withoutUserNamespaces ?? all.find((one) => one.withoutUserNamespaces)?.withoutUserNamespaces,
  };
}

function unproved(check: string): DoctorCheck {
  return failed(check, "Not proved: the doctor lacks the rights to test it", "Grant the rights first.");
}

/** The node may offer the stronger isolation only if every test passed. */
function isolationOf({ checks, withoutUserNamespaces }: Findings): Isolation {
  const probed = checks.filter(({ check }) => PROBED.includes(check));
  const isProved = probed.length === PROBED.length && probed.every(({ ok }) => ok);
  return isProved && withoutUserNamespaces === undefined ? "user-namespace" : "container";
}
