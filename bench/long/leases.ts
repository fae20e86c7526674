import { setTimeout as sleep } from "node:timers/promises";
import { isDekuperError, PREPAID_SECONDS, taskRegistryAbi } from "@dekuper/protocol";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { publicClientOf } from "../../packages/client/src/chain/network-client.ts";
import type { Run } from "../../packages/client/src/model/run.ts";
import type { Consumer } from "../../test/kit/consumer.ts";
import { passTime, processOf } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { until } from "../../test/kit/until.ts";
import { DaemonMeter } from "../daemon-meter.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, type Report, rounded, say } from "../report.ts";

const SIZE = { count: 200, accounts: 16, calmMs: 20_000 };
/** A claim is late if it is mined so long after it was due. The lease's money would last for another half hour. */
const LATE_SECONDS = 60;
/** With its agent, each pod requests 96 MiB, so the machine needs 19 GiB. */
const TASK = {
  script: "while :; do date | tee /output/now; sleep 60; done",
  resources: { duration: "3h", memory: "32Mi" },
};

/** Measures one daemon with 200 running leases whose claims all fall due at once. */
export async function measureLeases(): Promise<Report> {
  const leases = await holdLeases(SIZE);
  const table = markdownTable(
    ["", "measured"],
    [
      [`leases of ${SIZE.count} still on their first attempt at the end`, leases.running],
      [`claims mined more than ${LATE_SECONDS} s after they were due`, leases.lateClaims],
      ["the slowest claim, s", leases.slowestClaimSeconds],
      ["the daemon's peak memory, MiB", leases.peakMiB],
      ["orders that failed on the saturated machine and were retried", leases.repeatedOrders],
      ["the daemon's share of a core while all run", leases.cores],
      ["its Kubernetes API calls per minute", leases.apiCallsPerMinute],
    ],
  );
  const method = `${SIZE.accounts} accounts order through the SDK. Each lease is a pod of the light cluster, with the real agent but no kubelet to compete with the daemon. It writes a line to its log and its output every minute, with no client attached. The chain's clock then jumps half an hour, so that all claims fall due in one block. The chain is a local anvil; a remote RPC adds four round trips to each claim.`;
  return {
    figures: { leases },
    section: { title: `${SIZE.count} leases on one daemon of a light market`, table, method },
  };
}

export async function holdLeases({ count, accounts, calmMs }: typeof SIZE) {
  await using network = await openLocalMarket({ mode: "light", providers: 1 });
  // The pods only sleep, so any number of them fits.
  const env = { DEKUPER_ORACLE_CPU_REQUEST_SHARE: "0.005", DEKUPER_ORACLE_DISK_OVERCOMMIT: "1000" };
  await stopProcess(processOf(network, network.provider(0)));
  await startDaemon(network.state, network.provider(0), { env });
  const daemon = new DaemonMeter(network.state);
  const { runs, repeatedOrders } = await orderAll(network, count, accounts);
  await until("all commands", async () => {
    const { leases } = await daemon.status();
    return leases.filter(({ phase }) => phase === "running").length === count;
  });
  const before = { cpuMs: daemon.cpuMs(), apiCalls: await daemon.apiCalls() };
  await sleep(calmMs);
  const cores = rounded((daemon.cpuMs() - before.cpuMs) / calmMs);
  const apiCallsPerMinute = Math.round((((await daemon.apiCalls()) - before.apiCalls) * 60_000) / calmMs);
  const delays = await claimDelays(network, count);
  let running = 0;
  for (const { consumer, run } of runs)
    for (const { node, taskId, index } of run.leases) {
      const { workers, attempt } = await consumer.session.links.ask(node, "status", { taskId, index });
      if (workers[0] === "running" && attempt === 1) running++;
    }
  return {
    running,
    repeatedOrders,
    claims: delays.length,
    lateClaims: delays.filter((seconds) => seconds > LATE_SECONDS).length,
    slowestClaimSeconds: Math.max(...delays),
    peakMiB: daemon.peakMiB(),
    cores,
    apiCallsPerMinute,
  };
}

async function orderAll(network: TestMarket, count: number, accounts: number) {
  const runs: { readonly consumer: Consumer; readonly run: Run }[] = [];
  let [left, repeatedOrders] = [count, 0];
  // All pods share this machine's cores, so one of the last may miss the client's time limit.
  const order = (consumer: Consumer): Promise<Run> =>
    consumer.start(TASK).catch((error: unknown) => {
      if (!isDekuperError(error, "NO_NODE_FITS") || ++repeatedOrders > count / 4) throw error;
      say(`ordering again: ${error.hint}`);
      return order(consumer);
    });
  const orderInTurn = async () => {
    const consumer = await network.consumer();
    while (left-- > 0) {
      runs.push({ consumer, run: await order(consumer) });
      if (runs.length % 20 === 0) say(`${runs.length} leases`);
    }
  };
  await Promise.all(Array.from({ length: accounts }, orderInTurn));
  return { runs, repeatedOrders };
}

/** Makes all claims due. Returns the seconds from then to the block of each lease's claim. */
async function claimDelays(network: TestMarket, count: number): Promise<number[]> {
  const chain = publicClientOf(network.record.network);
  const { number: fromBlock, timestamp } = await chain.getBlock();
  await passTime(network, PREPAID_SECONDS / 2);
  const dueAt = Number(timestamp) + PREPAID_SECONDS / 2;
  const { taskRegistry: address } = network.record.network.deployment;
  const filter = { address, abi: taskRegistryAbi, eventName: "LeaseClaimed", fromBlock } as const;
  const read = async () => {
    await sleep(2_000);
    const claims = await chain.getContractEvents(filter);
    return new Set(claims.map(({ args }) => args.taskId)).size === count ? claims : undefined;
  };
  const delays: number[] = [];
  for (const { blockNumber } of await until("a claim of each lease", read))
    delays.push(Number((await chain.getBlock({ blockNumber })).timestamp) - dueAt);
  return delays;
}
