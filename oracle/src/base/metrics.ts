import { Counter, Gauge, Histogram, Registry } from "prom-client";

/** The peer-to-peer layer's metric counters, with their descriptions. */
export const peerCounters = {
  heartbeats_accepted: "Heartbeats of registered nodes that counted",
  heartbeats_ignored: "Heartbeats dropped without a penalty (late, overtaken, too frequent)",
  heartbeats_rejected: "Heartbeats dropped with a score penalty for the peer that forwarded them",
  twin_heartbeats: "Heartbeats under this node's own key that it did not send",
  connections_refused: "Inbound connections refused because one host opened too many at once",
  connections_evicted: "Inbound connections closed because another peer needed the place",
  channel_requests: "Requests of clients and nodes",
  channel_refusals: "Requests answered with an error",
  blob_bytes_in: "Bytes of sealed parts received from clients",
  blob_bytes_out: "Bytes of sealed parts sent to clients",
  log_bytes_out: "Bytes of logs sent to clients",
  session_bytes: "Bytes of shells, ssh and forwarded ports, both ways",
  relayed_bytes: "Bytes relayed between consumers and nodes without an open port",
  circuits_cut: "Relayed connections closed because their allowance was used up",
  dials_failed: "Dials of registered nodes that failed",
} as const;

/** Creates the Prometheus metrics that /metrics serves. */
export function createMetrics() {
  const registry = new Registry();
  const registers = [registry];
  const gauge = (name: string, help: string) => new Gauge({ name: `dekuper_${name}`, help, registers });
  const counter = <Label extends string>(name: string, help: string, labelNames: Label[]) =>
    new Counter({ name: `dekuper_${name}`, help, labelNames, registers });
  const gpuGauge = (name: string, help: string) =>
    new Gauge({ name: `dekuper_gpu_${name}`, help, labelNames: ["namespace", "pod", "gpu"], registers });
  return {
    registry,
    earned: gauge("earned_tokens", "Total pay of this node since its registration, fees included"),
    gasSpent: gauge("gas_spent_coins", "Total cost of the node's transactions, in the chain's coin"),
    coinLeft: gauge("gas_left_coins", "Balance of the operator's account for gas, in the chain's coin"),
    soldGpus: gauge("gpus_sold", "GPUs in use by paid leases"),
    freeGpus: gauge("gpus_free", "GPUs that are free"),
    gpuLoad: gpuGauge("load", "Utilisation of a lease's GPU, 0 to 1"),
    gpuMemory: gpuGauge("memory_bytes", "Memory that a lease uses on a GPU"),
    throttledGpus: new Gauge({
      name: "dekuper_gpus_throttled",
      help: "GPUs that have a lowered power limit or are thermally throttled",
      labelNames: ["machine", "cause"],
      registers,
    }),
    notSelling: new Gauge({
      name: "dekuper_not_selling",
      help: "1 for each reason for which the node takes no orders",
      labelNames: ["reason"],
      registers,
    }),
    podFailures: new Counter({
      name: "dekuper_pod_failures_total",
      help: "Orders whose pods the cluster refused or could not start",
      registers,
    }),
    diskFree: gauge("disk_free_bytes", "Free space on the disk of the state folder"),
    diskSize: gauge("disk_size_bytes", "Size of that disk"),
    diskReserve: gauge("disk_reserve_bytes", "What the node keeps free on that disk"),
    diskAvailable: gauge(
      "disk_available_bytes",
      "Space above the reserve that is free, or that only caches take",
    ),
    gasReserve: gauge(
      "gas_reserve_coins",
      "Balance for gas below which the node stops selling, in the chain's coin",
    ),
    requests: counter("offers_total", "Answers to questions for a price", ["answer"]),
    refusals: counter("refusals_total", "Offers and quotes that this node refused", ["reason"]),
    leases: gauge("leases", "Current leases, including those being prepared"),
    headBlock: gauge("chain_head_block", "The lowest head of all RPCs that answer"),
    readable: gauge("chain_readable", "1 while an RPC answers"),
    clusterReachable: gauge("cluster_reachable", "1 while the Kubernetes API answers"),
    clusterRequests: counter("cluster_requests_total", "Requests to the Kubernetes API", ["verb"]),
    traffic: counter("internet_bytes_total", "Bytes between tasks and the Internet", ["direction"]),
    linkBytes: counter("link_bytes_total", "Bytes between workers here and at other providers", [
      "direction",
    ]),
    actions: counter("actions_total", "Steps taken for leases", ["action", "result"]),
    actionSeconds: new Histogram({
      name: "dekuper_action_seconds",
      help: "How long steps took",
      labelNames: ["action"],
      registers,
    }),
    refusedCalls: gauge(
      "calls_backing_off",
      "Calls that a contract refused and that wait for a retry; the log shows the reasons",
    ),
    pendingTransactions: gauge("transactions_pending", "Transactions that were sent but not mined"),
    twins: gauge("twin_seen", "1 if another daemon uses this key, so that this one no longer signs"),
    peer: counter("peer_events_total", `Events of the peer layer: ${Object.keys(peerCounters).join(", ")}`, [
      "event",
    ]),
  };
}
export type Metrics = ReturnType<typeof createMetrics>;
