import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { createMarket, findOffers } from "@dekuper/client";
import { createNodeLinks } from "@dekuper/client/node";
import { type Network, nodeRegistryAbi } from "@dekuper/protocol";
import { signalProcess } from "@dekuper/protocol/host";
import type { DetachedProcess } from "../cli/src/base/processes.ts";
import { DEV_DEPLOYER, mineEverySecond, rpc, startChain } from "../devnet/market/src/chain.ts";
import { stopProcess } from "../devnet/market/src/processes.ts";
import { startDaemon } from "../devnet/market/src/provider.ts";
import { publicClientOf } from "../packages/client/src/chain/network-client.ts";
import { spendingKeyOf } from "../packages/client/src/model/keys.ts";
import { prepareTask } from "../packages/client/src/task/task.ts";
import type { TestMarket } from "../test/kit/market.ts";
import { DaemonMeter } from "./daemon-meter.ts";
import { HeartbeatCrowd } from "./heartbeats.ts";
import { openLocalMarket } from "./local-market.ts";
import { registerNodes } from "./registered-nodes.ts";
import { markdownTable, quantile, type Report, rounded, say } from "./report.ts";
import { RpcCounter } from "./rpc-counter.ts";

/** Registered nodes that have been silent on the chain for three days. */
const SILENT = 9_900;
/** Nodes that announced themselves today, but are not there. */
const GONE = 89;
/** Nodes that send heartbeats, beside the real one. */
const ALIVE = 10;
const THREE_DAYS = 3 * 86_400;
const MINUTE_MS = 60_000;
const PLANS = 5;

/** Measures what a daemon and a client spend in a market with 10,000 registered nodes, most of them dead. */
export async function measureScale(): Promise<Report> {
  let chain: DetachedProcess | undefined;
  const stopChain = () => {
    if (chain !== undefined) signalProcess(chain.identity.pid, "SIGTERM");
    chain = undefined;
  };
  process.once("exit", stopChain);
  using _ = { [Symbol.dispose]: stopChain };
  const { rpcUrl } = await startChain({
    logFile: "/dev/null",
    // Each block's state is large here, so few are kept, and none on the disk.
    statesFolder: tmpdir(),
    args: ["--prune-history", "16", "--gas-limit", "1000000000"],
    onStarted: (process) => {
      chain = process;
    },
  });
  await using counter = await RpcCounter.open(rpcUrl);
  await using local = await openLocalMarket({
    providers: 1,
    // A policy would spare the search all the other nodes.
    policy: false,
    rpcUrl: counter.url,
    deployerKey: DEV_DEPLOYER.privateKey,
  });
  return await measure(local, rpcUrl, counter);
}

async function measure({ state, record }: TestMarket, rpcUrl: string, counter: RpcCounter): Promise<Report> {
  const { network, accounts } = record;
  const [provider] = record.providers;
  if (provider === undefined) throw new Error("the network has no provider");
  await stopProcess(daemonOf(record.processes));
  await rpc(rpcUrl, "evm_setAutomine", [false]);
  say(`registering ${SILENT + GONE + ALIVE} nodes`);
  await registerNodes(rpcUrl, network, SILENT);
  await rpc(rpcUrl, "evm_increaseTime", [THREE_DAYS]);
  await registerNodes(rpcUrl, network, GONE);
  const alive = await registerNodes(rpcUrl, network, ALIVE);
  await requireRegistered(network, rpcUrl, SILENT + GONE + ALIVE + 1);
  await mineEverySecond(rpcUrl);
  await startDaemon(state, provider);
  const daemon = new DaemonMeter(state);

  const market = createMarket({ network: { ...network, rpcUrls: [rpcUrl] } });
  const node = await market.node(provider.operator.address);
  say("watching the idle daemon");
  await sleep(MINUTE_MS / 2);
  const idle = await spentIn(MINUTE_MS, daemon, counter);

  const { publicKey, offer } = node;
  const crowd = new HeartbeatCrowd(network, alive, {
    node: node.address,
    publicKey,
    multiaddrs: offer?.addresses ?? [],
  });
  await crowd.start();
  say("watching it hear heartbeats");
  await sleep(MINUTE_MS / 2);
  const silent = await spentIn(MINUTE_MS / 2, daemon, counter);
  crowd.beat();
  await sleep(MINUTE_MS / 4);
  const before = (await daemon.status()).heartbeats.received;
  const busy = await spentIn(MINUTE_MS, daemon, counter);
  const heartbeats = (await daemon.status()).heartbeats.received - before;
  await crowd.stop();

  say("planning");
  const plans: number[] = [];
  for (let plan = 0; plan < PLANS; plan++)
    plans.push(await planMs({ ...network, rpcUrls: [rpcUrl] }, accounts.consumer.privateKey));

  say(`${heartbeats} heartbeats: ${busy.cpuMs} ms of processor time, ${2 * silent.cpuMs} ms without them`);
  return scaleReport({
    idleRpcPerMinute: idle.calls,
    planMs: quantile(plans, 0.5),
    heartbeatCpuMs: rounded((busy.cpuMs - 2 * silent.cpuMs) / heartbeats),
  });
}

export function scaleReport(measured: {
  idleRpcPerMinute: number;
  planMs: number;
  heartbeatCpuMs: number;
}): Report {
  const nodes = { registered: SILENT + GONE + ALIVE + 1, alive: ALIVE + 1 };
  const table = markdownTable(
    ["", "measured"],
    [
      ["an idle daemon's RPC calls per minute", measured.idleRpcPerMinute],
      ["until a new SDK client finds its offers, ms", measured.planMs],
      ["the daemon's CPU time per heartbeat, ms", measured.heartbeatCpuMs],
    ],
  );
  const title = `${nodes.registered.toLocaleString("en")} registered nodes, ${nodes.alive} alive`;
  const method = `One node is a real daemon, and ${ALIVE} only send heartbeats. Another ${SILENT.toLocaleString("en")} have been silent for three days, and ${GONE} announced themselves today and then left. The first two rows therefore show the cost of dead entries.`;
  return { figures: { ...measured, nodes }, section: { title, table, method } };
}

async function requireRegistered(network: Network, rpcUrl: string, count: number): Promise<void> {
  const client = publicClientOf({ ...network, rpcUrls: [rpcUrl] });
  const { nodeRegistry: address } = network.deployment;
  const last = {
    address,
    abi: nodeRegistryAbi,
    functionName: "list",
    args: [BigInt(count - 1), 2n],
  } as const;
  const rows = await client.readContract(last);
  if (rows.length !== 1) throw new Error(`${count} nodes should be registered`);
}

function daemonOf(processes: readonly DetachedProcess[]): DetachedProcess {
  const daemon = processes.find(({ name }) => name.endsWith(" daemon"));
  if (daemon === undefined) throw new Error("the network has no daemon");
  return daemon;
}

/** What a process spends within a time: processor time, and RPC calls. */
async function spentIn(ms: number, daemon: DaemonMeter, counter: RpcCounter) {
  const before = { calls: counter.calls, cpuMs: daemon.cpuMs() };
  await sleep(ms);
  return { calls: counter.calls - before.calls, cpuMs: daemon.cpuMs() - before.cpuMs };
}

/** How long a fresh client takes to find offers. */
async function planMs(network: Network, secret: `0x${string}`): Promise<number> {
  const key = spendingKeyOf(secret);
  const started = performance.now();
  const market = createMarket({ network });
  const links = createNodeLinks({ network, key, directory: market.directory });
  try {
    const task = await prepareTask({
      file: {
        name: "plan",
        template: "batch",
        command: "true",
        resources: { gpu: 1, memory: "64Mi", storage: "64Mi", duration: "1h" },
      },
      network,
      token: await market.token(),
      key,
    });
    const { offers, declined } = await findOffers({ market, links, task });
    if (offers.length === 0) {
      const reasons = new Set(declined.map(({ provider, words }) => `${provider}: ${words}`));
      throw new Error(`the plan found no offer: ${[...reasons].join("; ")}`);
    }
    return performance.now() - started;
  } finally {
    await links.stop();
  }
}
