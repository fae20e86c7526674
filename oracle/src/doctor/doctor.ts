import { type Isolation, isDekuperError } from "@dekuper/protocol";
import { PROBE_NODE } from "../cluster/abilities.ts";
import { asDekuperError } from "../cluster/api/api-errors.ts";
import { loadKubeconfig } from "../cluster/api/kubeconfig.ts";
import { KubernetesApi, type WireNode } from "../cluster/api/kubernetes-api.ts";
import { createKubernetesDriver } from "../cluster/kubernetes-driver.ts";
import { checkClock, checkGpus, checkRoom } from "./cluster-facts.ts";
import { sweepProbes } from "./leftovers.ts";
import { PROBED, probe } from "./probe.ts";
import { type DoctorCheck, type DoctorReport, failed, passed } from "./report.ts";
import { checkRights } from "./rights.ts";

export type { DoctorCheck, DoctorReport } from "./report.ts";

export { PROBE_NODE };

const TIMEOUT_MS = 240_000;

export interface DoctorOptions {
  /** Default: the pod's own service account. */
  readonly kubeconfig?: string;
  /** The image of the pod agent, by digest. The tests run in it. */
  readonly agentImage: string;
  readonly signal?: AbortSignal;
  /** Age after which to delete objects of other doctors, in seconds [600]. Those doctors were killed. */
  readonly staleAfterSeconds?: number;
  /** Time limit for a test pod to start, including the pull of its image, in seconds [60]. */
  readonly startSeconds?: number;
  /** Time limit for one request to the API, in seconds [15]. */
  readonly callSeconds?: number;
}

/**
 * Tests a cluster before a provider offers it. The doctor creates a pod exactly like those for consumers, and
 * tests from inside what the pod can do. Whatever it could not test counts as failed. It deletes all its
 * objects, even if it is interrupted. Throws only if the cluster does not answer.
 */
export async function runDoctor(options: DoctorOptions): Promise<DoctorReport> {
  const { kubeconfig, agentImage, callSeconds = 15 } = options;
  const given = options.signal === undefined ? [] : [options.signal];
  const signal = AbortSignal.any([...given, AbortSignal.timeout(TIMEOUT_MS)]);
  const api = new KubernetesApi(loadKubeconfig(kubeconfig), callSeconds * 1000);
  const shared = {
    node: PROBE_NODE,
    agentImage,
    cpuRequestShare: 0.02, // so that a full cluster has room for a test
    kubeconfig,
    callSeconds,
  };
  const usual = createKubernetesDriver(shared);
  const plain = createKubernetesDriver({ ...shared, userNamespaces: false });
  try {
    const { gitVersion } = await api.get<{ gitVersion: string }>("/version", signal);
    const rights = await checkRights(api, signal);
    const about = [passed("API", `Kubernetes ${gitVersion} answers`), await checkClock(api, signal), rights];
    if (!rights.ok) return report([...about, ...PROBED.map(unproved)]);
    await Promise.all([usual.start(signal), plain.start(signal)]);
    const [capacity, nodes] = await Promise.all([
      usual.capacity(signal),
      api.list<WireNode>("/api/v1/nodes", {}, signal),
    ]);
    const { startSeconds = 60 } = options;
    const olderThanSeconds = options.staleAfterSeconds ?? 600;
    await sweepProbes(api, { node: PROBE_NODE, olderThanSeconds }, signal);
    const facts = [checkRoom(capacity), checkGpus(nodes)];
    const wish = { node: PROBE_NODE, image: agentImage, nodes, isolation: capacity.isolation, startSeconds };
    return report([...about, ...facts, ...(await probe(api, { usual, plain }, wish, signal))]);
  } catch (error) {
    throw isDekuperError(error) || signal.aborted ? error : asDekuperError(error, "be tested");
  } finally {
    await Promise.all([usual.stop(), plain.stop()]);
  }
}

function unproved(check: string): DoctorCheck {
  return failed(check, "Not proved: the doctor lacks the rights to test it", "Grant the rights first.");
}

/** Makes the report. The node may offer the stronger isolation only if every test passed. */
function report(checks: readonly DoctorCheck[]): DoctorReport {
  const probed = checks.filter(({ check }) => PROBED.includes(check));
  const isProved = probed.length === PROBED.length && probed.every(({ ok }) => ok);
  const isolation: Isolation = isProved ? "user-namespace" : "container";
  return { checks, isolation };
}
