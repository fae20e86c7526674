import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { PaymentLine } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import type { FetchedRun } from "@dekuper/client/internal/results";
import { type Run, totalWorkersOf } from "@dekuper/client/internal/runs";
import { DekuperError, METRICS_FILE, type Order, resultTypedData, worth } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { tryFetchJson } from "../../../../cli/src/plugin-api.ts";
import type { LocalProvider, StartedNetwork } from "../state.ts";
import type { ClusterPod } from "./pod.ts";

/** Milliseconds since the order was mined. */
export interface TimelineMs {
  created: number;
  running: number;
  completed: number;
  fetched: number;
}

/** One transaction of the task's life. Gas as a decimal string. */
export interface DemoTransaction {
  readonly step: "deposit" | "createTask" | "claim" | "complete";
  /** `consumer`, or the provider's name. */
  readonly actor: string;
  readonly hash: Hex;
  readonly gasUsed: string;
}

/** What `dekuper demo --json` prints. */
export type DemoResult = Awaited<ReturnType<typeof demoResult>>;

export async function demoResult(from: {
  readonly record: StartedNetwork;
  readonly market: Market;
  readonly run: Run;
  /** The consumer's order. */
  readonly transaction: Hex;
  readonly pod: ClusterPod;
  readonly timelineMs: TimelineMs;
  readonly fetched: FetchedRun;
  readonly folder: string;
}) {
  const { record, market, run, pod, fetched } = from;
  const { deployment, rpcUrls } = record.network;
  const { statement, signature, node } = fetched;
  const provider = providerOf(record, node);
  const [{ orderedAt }, payments, heartbeats] = await Promise.all([
    market.run(run.taskId),
    paymentsOf(market, run),
    heartbeatsOf(provider, record),
  ]);
  const paid = payments.reduce((sum, { amount }) => sum + amount, 0n);
  const outputPath = join(from.folder, "output");
  const metricsPath = join(outputPath, METRICS_FILE);
  const prepaid = run.leases
    .map((lease) => {
      const own = payments.filter(({ index }) => index === lease.index);
      return prepaidFor({ ...run, ratePerHour: lease.ratePerHour }, orderedAt, own);
    })
    .reduce((sum, amount) => sum + amount, 0n);
  return {
    chainId: deployment.chainId,
    rpcUrl: rpcUrls[0],
    contracts: {
      nodeRegistry: deployment.nodeRegistry,
      taskRegistry: deployment.taskRegistry,
      paymentEscrow: deployment.paymentEscrow,
    },
    providers: run.leases.length,
    workers: totalWorkersOf(run),
    taskId: run.taskId,
    node,
    kubeconfig: provider.kubeconfig,
    namespace: pod.namespace,
    podUid: pod.podUid,
    image: run.spec.image,
    outcome: statement.outcome,
    exitCode: statement.exitCode,
    outputPath,
    /** Null: the task writes no figures. */
    metricsPath: existsSync(metricsPath) ? metricsPath : null,
    statement: resultTypedData(deployment, statement),
    signature,
    transactions: await transactionsOf(market, record, from.transaction, payments),
    heartbeats,
    prepaid,
    paid,
    fee: payments.reduce((sum, { fee }) => sum + fee, 0n),
    refunded: prepaid - paid,
    timelineMs: from.timelineMs,
  };
}

export function providerOf({ providers }: StartedNetwork, node: Address): LocalProvider {
  const found = providers.find(({ operator }) => operator.address.toLowerCase() === node.toLowerCase());
  if (found === undefined)
    throw new DekuperError("INTERNAL", `No provider of this network has the node ${node}.`);
  return found;
}

async function paymentsOf(market: Market, { taskId, consumer }: Run): Promise<PaymentLine[]> {
  const { lines } = await market.statement(consumer);
  return lines.filter((line): line is PaymentLine => line.kind === "spent" && line.taskId === taskId);
}

/**
 * Returns the total money that was locked for the run. Each payment except the last was a claim, which locked
 * the prepaid time again.
 */
function prepaidFor(
  { order, ratePerHour }: { order: Order; ratePerHour: bigint },
  from: number,
  payments: PaymentLine[],
) {
  const lastClaim = payments.at(-2)?.until ?? from;
  return worth(ratePerHour, from, Math.min(lastClaim + order.prepaid, from + order.duration));
}

async function transactionsOf(
  { publicClient }: Market,
  record: StartedNetwork,
  ordered: Hex,
  payments: readonly PaymentLine[],
): Promise<DemoTransaction[]> {
  const sent = [
    { step: "createTask", actor: "consumer", hash: ordered } as const,
    ...payments.map(({ transaction, index, node }, at) => {
      const isLast = !payments.slice(at + 1).some((later) => later.index === index);
      const actor = providerOf(record, node).name;
      return { step: isLast ? "complete" : "claim", actor, hash: transaction } as const;
    }),
  ];
  const { deposit } = record;
  const mined = await Promise.all(
    sent.map(async (transaction) => {
      const { gasUsed } = await publicClient.getTransactionReceipt({ hash: transaction.hash });
      return { ...transaction, gasUsed: gasUsed.toString() };
    }),
  );
  return deposit === undefined ? mined : [{ step: "deposit", actor: "consumer", ...deposit }, ...mined];
}

/** Maximum time to wait for another node's heartbeat, in milliseconds. Nodes find each other some seconds after their start. */
const HEARTBEAT_MS = 30_000;

/** Returns how many other nodes the task's node has heard. */
async function heartbeatsOf(
  { statusUrl }: LocalProvider,
  { providers }: StartedNetwork,
): Promise<{ peers: number; received: number }> {
  for (const deadline = Date.now() + HEARTBEAT_MS; ; await sleep(500)) {
    const { heartbeats } = (await tryFetchJson(`${statusUrl}/status`)) ?? {};
    const { peers = 0, received = 0 } = (heartbeats ?? {}) as { peers?: number; received?: number };
    if (peers > 0 || providers.length < 2 || Date.now() > deadline) return { peers, received };
  }
}
