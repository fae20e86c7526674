/**
 * The doctor tests whether a cluster can safely run untrusted tasks. It observes real pods instead of reading
 * configuration, because a cluster can accept a network policy without enforcing it. `runDoctor` produces the full report
 * for a provider, and `testCluster` runs the subset that the daemon needs before it sells.
 */

import { DekuperError, type Isolation } from "@dekuper/protocol";
import { PROBE_OPERATOR_ADDRESS } from "../../cluster/abilities.ts";
import { asDekuperError } from "../../cluster/api/api-errors.ts";
import { reloadingKubeconfig } from "../../cluster/api/kubeconfig.ts";
import { type KubeNodeJson, KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import { readCapacity } from "../../cluster/capacity.ts";
import type { GpuVerdicts } from "../../cluster/gpu-verdicts.ts";
import { createKubernetesDriver, type KubernetesDriverOptions } from "../../cluster/kubernetes-driver.ts";
import { helmOwnerReferences } from "../../cluster/settings-secret.ts";
import type { PriceList } from "../../offers/plan/prices.ts";
import { checkClock, checkGpus, checkMachines, checkTaskCapacity } from "./cluster-facts.ts";
import {
  GPU_CHECK_NAME,
  MAX_CONCURRENT_GPU_TESTS,
  testableGpuMachines,
  testGpus,
  throttlingChecksOf,
} from "./gpu-probe.ts";
import { TEST_POD_CPU_SHARE } from "./lease-probe.ts";
import { deleteStaleProbeNamespaces } from "./leftovers.ts";
import { CHECKS_REQUIRED_TO_SELL, ISOLATION_CHECKS, type ProbeFindings, probe } from "./probe.ts";
import { type DoctorCheck, type DoctorReport, failed, passed, warned } from "./report.ts";
import { checkAccountConfined, checkPermissions } from "./rights.ts";
import { type OutsideTargets, USUAL_TARGETS } from "./targets.ts";
import type { NewTimeLimit } from "./time-limit.ts";

export type { DoctorCheck, DoctorReport } from "./report.ts";

export { PROBE_OPERATOR_ADDRESS };

/** The total memory needed by the pods of the daemon's cluster test. */
const TEST_PODS_MEMORY_MIB = 256;
/** The doctor's overall timeout, as a multiple of the timeout for starting one pod or for one call, whichever is longer. */
const TOTAL_TIMEOUT_FACTOR = 6;
const SLOW_TEST_TIMEOUT_MS = 3_600_000;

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
  /** @internal Measures `startSeconds`. With it, the test as a whole may take an hour. */
  readonly newTimeLimit?: NewTimeLimit | undefined;
}

/**
 * Tests a cluster before a provider offers it. The doctor creates pods exactly like those for consumers, and
 * tests from inside what they can do. Whatever it could not test counts as failed. It deletes all its
 * objects, even if it is interrupted. Throws only if the cluster does not answer.
 */
export function runDoctor(options: DoctorOptions): Promise<DoctorReport> {
  return withCluster(options, async (api, signal) => {
    const { gitVersion } = await api.get<{ gitVersion: string }>("/version", signal);
    const rights = await checkPermissions(api, signal);
    const about = [passed("API", `Kubernetes ${gitVersion} answers`), await checkClock(api, signal), rights];
    if (!rights.ok)
      return {
        checks: [...about, ...ISOLATION_CHECKS.map(failedForMissingPermissions)],
        isolation: "container",
      };
    const [capacity, nodes] = await Promise.all([
      readCapacity(api, "container", signal, [], options),
      api.list<KubeNodeJson>("/api/v1/nodes", {}, signal),
    ]);
    const facts = [
      await checkAccountConfined(api, signal),
      checkMachines(nodes, options),
      checkTaskCapacity(capacity),
    ];
    const found = await runProbes(api, options, options.targets ?? USUAL_TARGETS, signal);
    const gpus = await runGpuProbes(api, options, found, signal);
    facts.push(checkGpus(nodes, { ...options, gpuVerdicts: gpus.gpuVerdicts }));
    return { checks: [...about, ...facts, ...gpus.checks], isolation: provenIsolationOf(gpus) };
  });
}

/** The result of the cluster test that a daemon runs before it accepts orders. */
export interface ClusterTestResult extends Omit<ProbeFindings, "checks"> {
  /** The first failed check that prevents the node from accepting orders, if any. */
  readonly failure: DoctorCheck | undefined;
}

/** Runs only the checks that target the cluster's own pods. Returns undefined if no machine has capacity for the test pods. */
export function testCluster(options: DoctorOptions): Promise<ClusterTestResult | undefined> {
  return withCluster(options, async (api, signal) => {
    const { free } = await readCapacity(api, "container", signal, [], {
      ...options,
      cpuRequestShare: TEST_POD_CPU_SHARE,
    });
    if (!free.some(({ vCpus, memoryMiB }) => vCpus > 2 && memoryMiB >= TEST_PODS_MEMORY_MIB))
      return undefined;
    const { checks, ...found } = await runProbes(api, options, undefined, signal);
    return {
      ...found,
      failure: checks.find(({ check, ok }) => !ok && CHECKS_REQUIRED_TO_SELL.includes(check)),
    };
  });
}

export async function withCluster<Result>(
  { kubeconfig, callSeconds = 15, startSeconds = 60, newTimeLimit, signal: given }: DoctorOptions,
  work: (api: KubernetesApi, signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const limitMs = newTimeLimit
    ? SLOW_TEST_TIMEOUT_MS
    : TOTAL_TIMEOUT_FACTOR * Math.max(startSeconds, callSeconds) * 1000;
  const limit = AbortSignal.timeout(limitMs);
  const signal = AbortSignal.any([...(given ? [given] : []), limit]);
  const api = new KubernetesApi(reloadingKubeconfig(kubeconfig), callSeconds * 1000);
  try {
    return await work(api, signal);
  } catch (error) {
    if (given?.aborted) throw error;
    if (!limit.aborted) throw asDekuperError(error, "be tested");
    throw new DekuperError(
      "CLUSTER_UNREACHABLE",
      `The cluster's tests did not end within ${limitMs / 1000} s.`,
      {
        hint: "Its API server or its machines may be overloaded. Check `kubectl get nodes`, and try again.",
        cause: error,
      },
    );
  }
}

async function runProbes(
  api: KubernetesApi,
  options: DoctorOptions,
  outside: OutsideTargets | undefined,
  signal: AbortSignal,
): Promise<ProbeFindings> {
  const { agentImage, startSeconds = 60, staleAfterSeconds: olderThanSeconds = 600 } = options;
  const owners = await helmOwnerReferences(api, options.settingsSecret, signal);
  const shared = {
    ...options,
    owners,
    node: PROBE_OPERATOR_ADDRESS,
    cpuRequestShare: TEST_POD_CPU_SHARE,
    holdsEvicted: false,
    policyGate: "lenient",
  } as const;
  const usual = createKubernetesDriver(shared);
  const plain = createKubernetesDriver({ ...shared, userNamespaces: false });
  try {
    await Promise.all([usual.start(signal), plain.start(signal)]);
    const [capacity, nodes] = await Promise.all([
      usual.capacity(signal),
      api.list<KubeNodeJson>("/api/v1/nodes", {}, signal),
    ]);
    await deleteStaleProbeNamespaces(api, { node: PROBE_OPERATOR_ADDRESS, olderThanSeconds }, signal);
    const settings = {
      node: PROBE_OPERATOR_ADDRESS,
      owners,
      image: agentImage,
      sale: options,
      nodes,
      capacity,
      outside,
      startSeconds,
      newTimeLimit: options.newTimeLimit,
    };
    return await probe(api, { usual, plain }, settings, signal);
  } finally {
    await Promise.all([usual.stop(), plain.stop()]);
  }
}

/** Tests the first few machines with free GPUs, and adds the worst result to the findings. */
async function runGpuProbes(
  api: KubernetesApi,
  options: DoctorOptions,
  { checks, withoutUserNamespaces }: ProbeFindings,
  signal: AbortSignal,
): Promise<ProbeFindings & { readonly gpuVerdicts: GpuVerdicts }> {
  const { free } = await readCapacity(api, "container", signal, [], { ...options, gpuVerdicts: new Map() });
  const own = { ...options, ...(withoutUserNamespaces && { userNamespaces: false }) };
  const machines = testableGpuMachines(free).slice(0, MAX_CONCURRENT_GPU_TESTS);
  const tests = machines.map((machine) => testGpus(own, machine, signal));
  await Promise.allSettled(tests); // let every test delete its pods, even if one fails
  const results = await Promise.all(tests);
  const all = results.filter((found) => found !== undefined);
  const found = all.map(({ check }) => check);
  const throttled = throttlingChecksOf(all.flatMap(({ throttling = [] }) => throttling));
  const untried = !free.some(({ gpuSet }) => gpuSet)
    ? passed(GPU_CHECK_NAME, "There is no GPU to try")
    : machines.length > 0 && options.torchImage !== undefined
      ? warned(
          GPU_CHECK_NAME,
          "Not tried: no GPU was free, or the PyTorch image has not arrived",
          "The daemon tests GPUs before it sells them.",
        )
      : passed(GPU_CHECK_NAME, "Not tried: all GPUs are in use");
  const check = found.find(({ ok }) => !ok) ?? found.find(({ hint }) => hint) ?? found[0] ?? untried;
  return {
    gpuVerdicts: new Map(machines.flatMap(({ id }, at) => (results[at] ? [[id, results[at]]] : []))),
    checks: checks.toSpliced(-1, 0, check, ...throttled), // the clean-up check stays last
    withoutUserNamespaces:
      withoutUserNamespaces ?? all.find((one) => one.withoutUserNamespaces)?.withoutUserNamespaces,
  };
}

function failedForMissingPermissions(check: string): DoctorCheck {
  return failed(check, "Not proved: the doctor lacks the rights to test it", "Grant the rights first.");
}

/** The node may offer the stronger isolation only if every test passed. */
function provenIsolationOf({ checks, withoutUserNamespaces }: ProbeFindings): Isolation {
  const probed = checks.filter(({ check }) => ISOLATION_CHECKS.includes(check));
  const isProved = probed.length === ISOLATION_CHECKS.length && probed.every(({ ok }) => ok);
  return isProved && withoutUserNamespaces === undefined ? "user-namespace" : "container";
}
