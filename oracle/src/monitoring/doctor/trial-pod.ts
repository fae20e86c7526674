/**
 * Runs one pod of a task's exact shape. An API server accepts pods that the machine's kernel, file systems or security modules
 * then refuse, so a new cluster counts as ready only after this. It takes a fraction of the time of the doctor's tests.
 */
import { PROBE_OPERATOR_ADDRESS } from "../../cluster/abilities.ts";
import { reloadingKubeconfig } from "../../cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import { createKubernetesDriver } from "../../cluster/kubernetes-driver.ts";
import { LeaseProbe, TEST_POD_CPU_SHARE } from "./lease-probe.ts";
import { runTestLease } from "./probe.ts";
import type { NewTimeLimit } from "./time-limit.ts";

/** An API server that has just started on a slow machine may take this long. */
const CALL_SECONDS = 120;
/** The image is there already. */
const START_SECONDS = 30;

export interface TrialPodOptions {
  /** Unlike a daemon's, its account must be able to list events. */
  readonly kubeconfig: string;
  readonly agentImage: string;
  readonly newTimeLimit: NewTimeLimit;
  readonly signal: AbortSignal;
}

/** Returns why tasks must do without a user namespace, if they must. Throws if the pod runs neither with nor without one. */
export async function runTrialPod(options: TrialPodOptions): Promise<{ withoutUserNamespaces?: string }> {
  const { kubeconfig, agentImage, newTimeLimit, signal } = options;
  const shared = {
    kubeconfig,
    agentImage,
    node: PROBE_OPERATOR_ADDRESS,
    cpuRequestShare: TEST_POD_CPU_SHARE,
    holdsEvicted: false,
    policyGate: "off",
    callSeconds: CALL_SECONDS,
  } as const;
  const usual = createKubernetesDriver(shared);
  const plain = createKubernetesDriver({ ...shared, userNamespaces: false });
  const api = new KubernetesApi(reloadingKubeconfig(kubeconfig), CALL_SECONDS * 1000);
  const whyStuck = (namespace: string) => sandboxFailureIn(api, namespace, signal);
  const leases: LeaseProbe[] = [];
  try {
    await Promise.all([usual.start(signal), plain.start(signal)]);
    const { userNamespace } = await runTestLease(
      (driver, isolation) => {
        const lease = new LeaseProbe(driver, {
          image: agentImage,
          isolation,
          startSeconds: START_SECONDS,
          newTimeLimit,
          whyStuck,
        });
        leases.push(lease);
        return lease;
      },
      { usual, plain },
      (await usual.capacity(signal)).isolation,
      signal,
    );
    await Promise.all(leases.map((lease) => lease.remove(signal))); // after a failure, the caller stops the cluster
    return userNamespace.ok ? {} : { withoutUserNamespaces: userNamespace.detail };
  } finally {
    await Promise.all([usual.stop(), plain.stop()]);
  }
}

/** The kubelet retries a pod's sandbox for ever, and gives the cause only in events. One failure may be an accident. */
async function sandboxFailureIn(
  api: KubernetesApi,
  namespace: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const events = await api.list<{ message?: string; count?: number }>(
    `/api/v1/namespaces/${namespace}/events`,
    { fieldSelector: "reason=FailedCreatePodSandBox" },
    signal,
  );
  const failures = events.reduce((sum, { count = 1 }) => sum + count, 0);
  return failures > 1 ? `${events.at(-1)?.message?.replace(/^.*desc = | "\w{64}"/g, "")}.` : undefined;
}
