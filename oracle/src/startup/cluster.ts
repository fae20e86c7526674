import { currentNetwork, DekuperError } from "@dekuper/protocol";
import { closedSubnetsOf } from "../base/own-subnets.ts";
import { retryUntilReachable } from "../base/retry.ts";
import { reloadingKubeconfig } from "../cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../cluster/api/kubernetes-api.ts";
import { announcedIpsOf } from "../cluster/api/own-address.ts";
import type { ClusterDriver } from "../cluster/driver.ts";
import type { GpuVerdict, GpuVerdicts } from "../cluster/gpu-verdicts.ts";
import { createKubernetesDriver } from "../cluster/kubernetes-driver.ts";
import { labEndpointsOf } from "../cluster/lab-endpoints.ts";
import { ClusterView } from "../leases/cluster-view.ts";
import { type CopySpeedDeps, CopySpeedWatch } from "../monitoring/copy-speed-watch.ts";
import { measureCopySpeed } from "../monitoring/doctor/copy-speed.ts";
import { testCluster } from "../monitoring/doctor/doctor.ts";
import { findFormerKeys } from "../monitoring/doctor/former-keys.ts";
import { testGpus } from "../monitoring/doctor/gpu-probe.ts";
import type { NewTimeLimit } from "../monitoring/doctor/time-limit.ts";
import { FormerKeyWatch } from "../monitoring/former-key-watch.ts";
import { SelfTest } from "../monitoring/self-test.ts";
import { holdsMachines } from "../monitoring/status.ts";
import { GpuHolds } from "../offers/gpu-holds.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";

/** Time limit for pulling the market's PyTorch image. After a timeout, the next test reuses the layers already pulled. */
const PULL_TIMEOUT_SECONDS = 4 * 3_600;
/** How long a stopping daemon waits for the deletion of its placeholder pods. The cluster then finishes that by itself. */
const RELEASE_TIMEOUT_MS = 3_000;

/** Waits for the cluster and acquires the leader lock, which ensures that only one daemon uses an operator key at a time. */
export async function connectCluster(
  base: DaemonContext,
  chain: ChainServices,
  {
    driver: given,
    newTimeLimit,
  }: { readonly driver?: ClusterDriver; readonly newTimeLimit?: NewTimeLimit | undefined },
): Promise<ClusterServices> {
  const { node, state, clock, log, life, fail } = base;
  const { signal } = life;
  const isTested = given === undefined && (base.config.selfTest || !base.network.local);
  const gpuVerdicts = isTested ? new Map<string, GpuVerdict>() : undefined;
  const driver = given ?? kubernetesDriver(base, gpuVerdicts, chain);
  await retryUntilReachable(() => driver.start(signal), log, { signal });
  life.onStop(() => driver.stop());
  const { instanceId } = state;
  const lock = await retryUntilReachable(() => driver.acquireLeaderLock({ node, instanceId }, signal), log, {
    signal,
  });
  life.onStop(() => lock.release());
  const onLost = () =>
    fail(new DekuperError("LEADER_LOCK_HELD", "The leader lock was lost: another daemon may use this key."));
  lock.lost.addEventListener("abort", onLost, { once: true });
  const images = {
    agent: base.config.agentImage,
    get torch() {
      return currentNetwork(base.network).images.torch;
    },
  };
  const gpuHolds = new GpuHolds({ driver, images, clock, log });
  life.onStop(() => gpuHolds.stop(AbortSignal.timeout(RELEASE_TIMEOUT_MS)));
  const selfTest = gpuVerdicts && startSelfTest(base, driver, gpuVerdicts, gpuHolds, newTimeLimit);
  const formerKeys = given === undefined ? watchFormerKeys(base, chain) : undefined;
  const isMeasured = given === undefined && (base.config.measureCopySpeed ?? !base.network.local);
  const copySpeed = isMeasured ? watchCopySpeed(base, newTimeLimit) : undefined;
  return { driver, view: new ClusterView(driver, clock), gpuHolds, selfTest, copySpeed, formerKeys };
}

function watchFormerKeys(base: DaemonContext, { reader }: ChainServices): FormerKeyWatch {
  const { config, network, node, life } = base;
  const api = new KubernetesApi(reloadingKubeconfig(config.kubeconfig));
  const find = () => findFormerKeys({ api, reader, deployment: network.deployment, node }, life.signal);
  const watch = new FormerKeyWatch();
  life.run(watch.run(find, base, life.signal));
  return watch;
}

function watchCopySpeed(base: DaemonContext, newTimeLimit: NewTimeLimit | undefined): CopySpeedWatch {
  const { settings, state, health, life } = base;
  const watch = new CopySpeedWatch();
  const deps: CopySpeedDeps = {
    ...base,
    measure: (signal) => measureCopySpeed({ ...settings(), newTimeLimit, signal }, state.blobs),
    isSelling: () => health.problem === undefined && health.hasMachines,
    hasLeases: () => state.leases.live().some(holdsMachines),
  };
  life.run(watch.run(deps, life.signal));
  return watch;
}

function startSelfTest(
  base: DaemonContext,
  driver: ClusterDriver,
  gpuVerdicts: Map<string, GpuVerdict>,
  gpuHolds: GpuHolds,
  newTimeLimit: NewTimeLimit | undefined,
): SelfTest {
  const { config, settings, network, life } = base;
  const selfTest = new SelfTest({
    ...base,
    driver,
    test: (signal) => testCluster({ ...settings(), newTimeLimit, signal }),
    gpuVerdicts,
    isLocalMarket: network.local === true,
    testGpus: async (machine, { isQuick, userNamespaces }, signal) => {
      let isInUse = false;
      const onGpusInUse = (): void => {
        isInUse = true;
      };
      const found = await testGpus(
        {
          ...settings(),
          torchImage: currentNetwork(network).images.torch,
          pullSeconds: PULL_TIMEOUT_SECONDS,
          isQuick,
          onGpusInUse,
          userNamespaces: userNamespaces && config.userNamespaces,
        },
        machine,
        signal,
      );
      if (isInUse) gpuHolds.suspect(machine.host); // only now, when the test's pods have released the GPUs
      return found;
    },
  });
  life.run(selfTest.run(life.signal));
  return selfTest;
}

export function kubernetesDriver(
  { config, settings, network, node, metrics }: DaemonContext,
  gpuVerdicts: GpuVerdicts | undefined,
  { roster, directory }: Pick<ChainServices, "roster" | "directory">,
): ClusterDriver {
  const endorsed = () => roster?.latest.nodes.flatMap((one) => directory.find(one) ?? []) ?? [];
  const enforcesPolicies =
    !network.local || (!network.light && (config.selfTest || config.awaitNetworkPolicy));
  return createKubernetesDriver({
    ...config,
    policyGate: enforcesPolicies ? "strict" : "off",
    get nodeSelector() {
      return settings().nodeSelector;
    },
    get tolerations() {
      return settings().tolerations;
    },
    node,
    gpuVerdicts,
    networkSets: config.internet.sets,
    privateHosts: config.internet.privateHosts,
    privateCa: config.internet.privateCa,
    labHosts: () => currentNetwork(network).lab,
    proxy: config.internet.proxy,
    ownAddresses: announcedIpsOf(config),
    closedSubnets: () => closedSubnetsOf(network),
    labEndpoints:
      roster &&
      (() => labEndpointsOf(currentNetwork(network), endorsed(), { node, partsPort: config.partsPort })),
    onTraffic: ({ sent, received }) => {
      metrics.traffic.inc({ direction: "sent" }, sent);
      metrics.traffic.inc({ direction: "received" }, received);
    },
    onRequest: (verb) => metrics.clusterRequests.inc({ verb }),
  });
}
