import { refusalWords } from "@dekuper/protocol";
import { formatEther } from "viem";
import type { ClusterDriver } from "../cluster/driver.ts";
import { phaseOf } from "../lease/runs.ts";
import type { PeerNode } from "../peer/peer-node.ts";
import { startHttpServer } from "../service/http-server.ts";
import type { Market } from "./market.ts";
import type { Base, Chain, Cluster } from "./parts.ts";

/** Serves health checks, metrics and status over HTTP. Returns the URL. */
export async function serve(
  base: Base,
  chain: Chain,
  { driver }: Cluster,
  market: Market,
  peer: PeerNode,
): Promise<string> {
  const { config, node, state, life, health, metrics } = base;
  const { reader } = chain;
  const problem = () => (health.problem === undefined ? undefined : refusalWords({ reason: health.problem }));
  const http = await startHttpServer(config.httpHost, config.httpPort, {
    notReady: problem,
    metrics: async () => {
      await Promise.all([refresh(base, chain, market), refreshGpus(base, driver)]);
      return { type: metrics.registry.contentType, body: await metrics.registry.metrics() };
    },
    status: () => ({
      node,
      peerId: peer.peerId,
      multiaddrs: peer.multiaddrs,
      headBlock: reader.head?.number,
      problem: problem(),
      leases: state.leases
        .live()
        .map((record) => ({ taskId: record.taskId, index: record.index, phase: phaseOf(record) })),
      gpus: gpusOf(base, market),
      heartbeats: { peers: peer.presence().size, received: peer.heartbeatsReceived },
      connected: peer.connectedNodes(),
    }),
  });
  life.onStop(() => http.stop());
  return http.url;
}

function gpusOf({ state }: Base, { capacity }: Market): { readonly sold: number; readonly free: number } {
  const held = state.leases.live().filter(({ steps }) => steps.has("hired") && !steps.has("torn_down"));
  const sold = held.reduce((sum, { envelope }) => sum + envelope.resources.gpus * envelope.workers, 0);
  return { sold, free: capacity.load().freeGpus };
}

/** Updates the metrics of the leases' GPUs, and removes those of ended leases. */
async function refreshGpus({ metrics, life }: Base, driver: ClusterDriver): Promise<void> {
  const loads = await driver.gpuLoads(life.signal).catch(() => []);
  metrics.gpuLoad.reset();
  metrics.gpuMemory.reset();
  for (const { load, memoryBytes, ...labels } of loads) {
    if (load !== undefined) metrics.gpuLoad.set(labels, load);
    if (memoryBytes !== undefined) metrics.gpuMemory.set(labels, memoryBytes);
  }
}

/** Updates the figures that change without an event. */
async function refresh(base: Base, { reader, queue }: Chain, market: Market): Promise<void> {
  const { metrics, state } = base;
  const gpus = gpusOf(base, market);
  metrics.soldGpus.set(gpus.sold);
  metrics.freeGpus.set(gpus.free);
  metrics.gasSpent.set(Number(formatEther(state.transactions.spent())));
  metrics.refusedCalls.set(queue.backingOff);
  metrics.pendingTransactions.set(queue.pending);
  const { address } = state.account;
  const balance = await reader.read((client) => client.getBalance({ address })).catch(() => undefined);
  if (balance !== undefined) metrics.coinLeft.set(Number(formatEther(balance)));
}
