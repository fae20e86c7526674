/**
 * The entry point of the provider's daemon, which sells a Kubernetes cluster's capacity and runs the leases ordered from
 * it. It opens the local state, connects to the chain and the cluster, and starts the lease loop and the servers. The node
 * is announced last, once it can serve requests. Stopping the daemon leaves the pods running.
 */

import { pino } from "pino";
import { systemClock } from "./base/clock.ts";
import { Lifetime } from "./base/lifetime.ts";
import { errorFields, type OracleLog } from "./base/log.ts";
import { createMetrics } from "./base/metrics.ts";
import type { ClusterDriver } from "./cluster/driver.ts";
import { type GrantedFolder, SharedFolders } from "./cluster/shared-folders.ts";
import { networkOf } from "./config/load.ts";
import type { OracleConfig } from "./config/schema.ts";
import { activeLeasesOf, type ShutdownOptions } from "./leases/shutdown.ts";
import { endLeasesOfOtherProtocols, requireDrained } from "./leases/upgrade.ts";
import type { NewTimeLimit } from "./monitoring/doctor/time-limit.ts";
import { Health } from "./offers/availability/health.ts";
import { watchHealth } from "./offers/availability/watch-health.ts";
import { ConfigWatcher } from "./offers/config-watcher.ts";
import { connectChain, withoutChain } from "./startup/chain.ts";
import { connectCluster, kubernetesDriver } from "./startup/cluster.ts";
import type { DaemonContext } from "./startup/components.ts";
import { openDialPolicy } from "./startup/dial-policy.ts";
import { runLeases } from "./startup/leases.ts";
import { createMarketServices } from "./startup/market.ts";
import { openMesh } from "./startup/mesh.ts";
import { createOwnerService } from "./startup/owner.ts";
import { registerAndAnnounce, startPeerService } from "./startup/presence.ts";
import { serveMonitoring } from "./startup/service.ts";
import { openState } from "./startup/state.ts";
import { Ledger } from "./storage/sales/ledger.ts";

export interface OracleOptions {
  readonly config: OracleConfig;
  /** Reads the configuration again, so that prices and what is for sale change without a restart. */
  readonly reload?: (text?: string) => OracleConfig;
  /** Driver of the cluster. Default: Kubernetes. */
  readonly driver?: ClusterDriver;
  readonly log?: OracleLog;
  /** Cancels startup while the daemon is waiting for an RPC, the cluster or gas. */
  readonly signal?: AbortSignal;
  /** Test hook, called after each persisted step so that a test can stop the daemon there. */
  readonly onStep?: (step: string) => void;
  /** @internal Measures the time limits of the self-test, for a cluster on this machine. */
  readonly newTimeLimit?: NewTimeLimit | undefined;
  /** @internal Returns the folders that a workstation's container runtime grants to pods. Only a lab's node offers them. */
  readonly sharedFolders?: (() => readonly GrantedFolder[]) | undefined;
  /** @internal Called as soon as the daemon looks after its runs, which may be minutes before it has started. */
  readonly onRuns?: (runs: NodeRuns) => void;
}

/** @internal */
export interface NodeRuns {
  /** Tells whether any ordered run has machines here. */
  exist(): boolean;
  /** Takes no more orders, and lets all runs save, because their machines are about to go down. */
  saveForShutdown(options: ShutdownOptions): Promise<void>;
}

/** A running daemon. */
export interface OracleHandle {
  /** The base URL of /healthz, /readyz, /metrics and /status. */
  readonly url: string;
  /** Resolves when the daemon has ended. Rejects if an error ended it. */
  readonly ended: Promise<void>;
  /** Stops the daemon. Pods keep running. */
  stop(): Promise<void>;
}

/** Starts a provider's daemon. Its components start in the order below, and stop in reverse. */
export function runOracle(options: OracleOptions): Promise<OracleHandle> {
  return startDaemon(options, async (base, followed) => {
    const { config, node, state, health, life, log } = base;
    const chain = await connectChain(base);
    const cluster = await connectCluster(base, chain, options);
    const dialPolicy = await openDialPolicy(base, chain, cluster);
    const links = await openMesh(base, chain, cluster, dialPolicy);
    const market = createMarketServices(base, chain, cluster, links, dialPolicy);
    const runs = runLeases(base, chain, cluster, market, links);
    options.onRuns?.({
      exist: () => activeLeasesOf(state.leases).length > 0,
      saveForShutdown: (shutdown) => {
        health.isStopping = true;
        return runs.saveForShutdown(shutdown);
      },
    });
    const watched = {
      ...base,
      stateDir: config.stateDir,
      allocator: market.allocator,
      pollMs: config.pollInterval,
    };
    life.run(watchHealth(watched, life.signal));
    const owner = createOwnerService(base, chain, cluster, market, followed);
    const peer = await startPeerService(base, chain, cluster, market, runs, links, owner, dialPolicy);
    const url = await serveMonitoring(base, chain, cluster, market, peer);
    life.signal.throwIfAborted();
    await registerAndAnnounce(base, chain, cluster, market, peer, links);
    await owner.prefetchOwner();
    life.signal.throwIfAborted();
    const { peerId, multiaddrs } = peer;
    log.info({ node, peerId, multiaddrs, url }, "oracle-started");
    return url;
  });
}

/**
 * @internal Lets the runs save before their machines go down, in place of a daemon that has not started, as when it waited for its
 * chain. Without the chain their billing cannot end, so they are paused, and the next daemon restarts them.
 */
export async function saveWithoutChain(options: OracleOptions): Promise<void> {
  const daemon = await startDaemon(options, async (base) => {
    const { signal } = base.life;
    const chain = withoutChain(base);
    // A cluster gets no self-test if its driver is given.
    const cluster = await connectCluster(base, chain, {
      driver: options.driver ?? kubernetesDriver(base, undefined, chain),
    });
    await cluster.view.look(signal);
    const stages = activeLeasesOf(base.state.leases).map((lease) => cluster.view.find(lease)?.stage);
    // After a boot there is nothing to save, and only a daemon with a chain can restart the runs.
    if (stages.includes("running") || stages.includes("ended")) {
      const market = createMarketServices(
        base,
        chain,
        cluster,
        undefined,
        await openDialPolicy(base, chain, cluster),
      );
      await runLeases(base, chain, cluster, market, undefined).saveForShutdown({ isReboot: true, signal });
    }
    return "";
  });
  await daemon.stop();
}

/** Opens the state, and stops everything if a component fails. `startComponents` returns the URL of the status server. */
async function startDaemon(
  options: OracleOptions,
  startComponents: (base: DaemonContext, followed: ConfigWatcher) => Promise<string>,
): Promise<OracleHandle> {
  const { config, signal, onStep } = options;
  const network = networkOf(config);
  const log = options.log ?? pino({ level: config.logLevel, base: null });
  const clock = systemClock;
  const health = new Health(clock);
  const life = new Lifetime();
  const ended = Promise.withResolvers<void>();
  ended.promise.catch(() => undefined); // Avoids an unhandled rejection if nobody awaits `ended`.
  const stop = async () => {
    health.isStopping = true;
    await life.stop();
    ended.resolve();
  };
  const stopAndLog = () => stop().catch((error) => log.warn({ error: errorFields(error) }, "stop-failed"));
  let isStarting = true;
  let failure: unknown;
  const onAbort = () => (isStarting ? life.cancel() : void stopAndLog());
  signal?.addEventListener("abort", onAbort, { once: true });
  try {
    signal?.throwIfAborted();
    const state = await openState(config, network.deployment, life, log, {
      onLocked: () => requireDrained(config),
      onStep,
    });
    endLeasesOfOtherProtocols(state.leases);
    const node = state.account.address;
    const followed = new ConfigWatcher(config, log, health);
    const onError = (error: unknown) => log.warn({ error: errorFields(error) }, "sale-not-recorded");
    const base: DaemonContext = {
      config,
      settings: () => followed.current,
      ledger: new Ledger({ db: state.sales, journal: state.leases, now: clock.now, onError }),
      network,
      node,
      state,
      life,
      clock,
      log,
      metrics: createMetrics(),
      sharedFolders: new SharedFolders(() => (network.lab && options.sharedFolders?.()) ?? []),
      health,
      fail: (error) => {
        failure ??= error;
        ended.reject(error);
        onAbort();
      },
      onStep,
    };
    if (options.reload !== undefined) life.run(followed.follow(options.reload, life.signal));
    const url = await startComponents(base, followed);
    return { url, ended: ended.promise, stop };
  } catch (error) {
    await stopAndLog();
    throw failure ?? error;
  } finally {
    isStarting = false;
    signal?.removeEventListener("abort", onAbort);
  }
}
