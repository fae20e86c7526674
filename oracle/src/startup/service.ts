import { formatEther } from "viem";
import type { ClusterDriver } from "../cluster/driver.ts";
import { copySpeedCheckOf } from "../monitoring/doctor/copy-speed.ts";
import { throttlingChecksOf } from "../monitoring/doctor/gpu-probe.ts";
import { startHttpServer } from "../monitoring/http-server.ts";
import { holdsMachines, leaseStatusOf, type NodeStatus } from "../monitoring/status.ts";
import { readDrain } from "../offers/availability/drain.ts";
import { SUGGESTED_FIXES } from "../offers/availability/health.ts";
import type { PeerNode } from "../peers/peer-node.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";
import type { MarketServices } from "./market.ts";

/** Serves health checks, metrics and status over HTTP. Returns the URL. */
export async function serveMonitoring(
  base: DaemonContext,
  chain: ChainServices,
  { driver, formerKeys, copySpeed }: ClusterServices,
  market: MarketServices,
  peer: PeerNode,
): Promise<string> {
  const { config, node, state, life, health, metrics } = base;
  const { reader } = chain;
  const http = await startHttpServer(config.httpHost, config.httpPort, {
    notReady: () => health.problems.map(({ words, hint }) => `${words}\n${hint}`).join("\n") || undefined,
    metrics: async () => {
      await Promise.all([refreshMetrics(base, chain, market), refreshGpuMetrics(base, driver)]);
      return { type: metrics.registry.contentType, body: await metrics.registry.metrics() };
    },
    status: (): NodeStatus => {
      // `node drain` and `node resume` ask right after their change, so it is in force before they say so.
      health.drain = readDrain(config.stateDir);
      return {
        node,
        peerId: peer.peerId,
        multiaddrs: peer.multiaddrs,
        reachability: peer.reachability,
        headBlock: reader.head?.number,
        problem: health.problems[0]?.words,
        problems: health.problems,
        gpuWarnings: health.gpuWarnings,
        rentedGpuChecks: throttlingChecksOf(health.throttlingInLeases()),
        copySpeedCheck: copySpeed && copySpeedCheckOf(copySpeed.found),
        configWarnings: health.configWarnings,
        drain: health.drain,
        formerKeys: formerKeys?.found ?? [],
        leases: state.leases.live().map(leaseStatusOf),
        gpus: gpuCountsOf(base, market),
        heartbeats: { peers: peer.presence().size, received: peer.heartbeatsReceived },
        connected: peer.connectedNodes(),
      };
    },
  });
  life.onStop(() => http.stop());
  return http.url;
}

function gpuCountsOf(
  { state }: DaemonContext,
  { capacity }: MarketServices,
): { readonly sold: number; readonly free: number } {
  const held = state.leases.live().filter(holdsMachines);
  const sold = held.reduce((sum, { envelope }) => sum + envelope.resources.gpus * envelope.workers, 0);
  return { sold, free: capacity.load().freeGpus };
}

/** Updates the metrics of the leases' GPUs, and removes those of ended leases. */
async function refreshGpuMetrics({ metrics, life }: DaemonContext, driver: ClusterDriver): Promise<void> {
  const loads = await driver.gpuLoads(life.signal).catch(() => []);
  metrics.gpuLoad.reset();
  metrics.gpuMemory.reset();
  for (const { load, memoryBytes, ...labels } of loads) {
    if (load !== undefined) metrics.gpuLoad.set(labels, load);
    if (memoryBytes !== undefined) metrics.gpuMemory.set(labels, memoryBytes);
  }
}

/** Updates the metrics that have to be polled because no event reports their changes. */
async function refreshMetrics(
  base: DaemonContext,
  { reader, queue }: ChainServices,
  market: MarketServices,
): Promise<void> {
  const { metrics, state, health } = base;
  const reasons: readonly string[] = health.problems.map(({ reason }) => reason);
  for (const reason of Object.keys(SUGGESTED_FIXES))
    metrics.notSelling.set({ reason }, Number(reasons.includes(reason)));
  for (const answer of ["offered", "refused"]) metrics.requests.inc({ answer }, 0);
  metrics.diskFree.set(await state.blobs.freeBytes());
  metrics.diskSize.set(market.disk.sizeBytes);
  metrics.diskReserve.set(market.disk.reserveBytes);
  metrics.diskAvailable.set(await market.allocator.availableBytes().catch(() => Number.NaN));
  const gpus = gpuCountsOf(base, market);
  metrics.soldGpus.set(gpus.sold);
  metrics.freeGpus.set(gpus.free);
  metrics.throttledGpus.reset();
  for (const { machine, cause, gpus } of health.throttling)
    metrics.throttledGpus.set({ machine, cause }, gpus);
  metrics.gasSpent.set(Number(formatEther(state.transactions.spent())));
  metrics.refusedCalls.set(queue.backingOff);
  metrics.pendingTransactions.set(queue.pending);
  const { address } = state.account;
  const balance = await reader.read((client) => client.getBalance({ address })).catch(() => undefined);
  if (balance !== undefined) metrics.coinLeft.set(Number(formatEther(balance)));
}
