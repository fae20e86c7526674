import { setTimeout as sleep } from "node:timers/promises";
import { createMarket } from "@dekuper/client";
import { createNodeLinks } from "@dekuper/client/node";
import { heartbeatIntervalMs, heartbeatTopic, type Network } from "@dekuper/protocol";
import { type Address, toHex } from "viem";
import { DEV_DEPLOYER, mineEverySecond, rpc, startChain } from "../../devnet/market/src/chain.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { DEFAULT_PEER_LIMITS } from "../../oracle/src/peers/options.ts";
import { NEWS_MINUTES, Signers } from "../../oracle/test/peers/signers.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { until } from "../../test/kit/until.ts";
import { cleanedUp } from "../clean-up.ts";
import { DaemonMeter } from "../daemon-meter.ts";
import { openLocalMarket } from "../local-market.ts";
import { type RegisteredNode, registerNodes } from "../registered-nodes.ts";
import { markdownTable, type Report, rounded, say } from "../report.ts";

const SIZE = { live: 1_000, neighbours: DEFAULT_PEER_LIMITS.dialedNodes };

/** Measures one real daemon in a market of 1,000 live nodes. */
export async function measureNodes(): Promise<Report> {
  const nodes = await listenTo(SIZE);
  const { paced, client } = nodes;
  const row = (name: string, key: keyof typeof paced) => [name, paced[key]];
  const table = markdownTable(
    ["", "measured"],
    [
      row("the whole daemon's share of a core", "cores"),
      row("heartbeats sent per second", "sentPerSecond"),
      row("heartbeats accepted per second", "acceptedPerSecond"),
      row("nodes that it counts as online", "online"),
      [`until a new client sees all ${client.nodes} nodes on its list online, ms`, client.ms],
    ],
  );
  const method = `One real daemon listens to ${SIZE.live.toLocaleString("en")} registered keys, which sign heartbeats in a second process. ${SIZE.neighbours} of them are connected to the daemon, and each one in its gossip mesh delivers a copy of every heartbeat. A node's free GPUs change every ${NEWS_MINUTES} minutes on average. Propagation across a real network of this size has not been measured.`;
  return {
    figures: { nodes },
    section: { title: `${SIZE.live.toLocaleString("en")} simulated nodes`, table, method },
  };
}

export async function listenTo({ live, neighbours }: typeof SIZE) {
  // Registering needs anvil's own methods, which a local market's chain does not serve.
  await using stack = await cleanedUp(async () => new AsyncDisposableStack());
  const { rpcUrl } = await startChain({
    logFile: "/dev/null",
    statesFolder: scratchFolder(),
    onStarted: (chain) => stack.defer(() => stopProcess(chain)),
  });
  const deployerKey = DEV_DEPLOYER.privateKey;
  await using market = await openLocalMarket({ providers: 1, policy: false, rpcUrl, deployerKey });
  await mineEverySecond(rpcUrl);
  const { network } = market.record;
  const daemon = new DaemonMeter(market.state);
  const { node, multiaddrs } = await daemon.status();
  await using signers = new Signers(await register(network, live), heartbeatTopic(network.deployment));
  await signers.connect(multiaddrs.find((address) => !address.includes("/ws")) ?? "", neighbours);
  say(`waiting until the daemon has heard ${live} nodes`);
  signers.start();
  await until("all nodes", async () => (await daemon.status()).heartbeats.peers === live);
  const intervalMs = heartbeatIntervalMs(live);
  const paced = await costOver(intervalMs, daemon, signers);
  return { live, paced, client: await timeNewClient(network, node) };
}

async function register(network: Network, count: number): Promise<RegisteredNode[]> {
  const [rpcUrl = ""] = network.rpcUrls;
  await rpc(rpcUrl, "evm_setIntervalMining", [0]);
  await rpc(rpcUrl, "evm_setBlockGasLimit", [toHex(1_000_000_000)]);
  const nodes = await registerNodes(rpcUrl, network, count);
  await mineEverySecond(rpcUrl);
  return nodes;
}

async function costOver(ms: number, daemon: DaemonMeter, signers: Signers) {
  const read = async () => ({
    ...(await daemon.status()).heartbeats,
    sent: signers.sent,
    cpuMs: daemon.cpuMs(),
    at: performance.now(),
  });
  const before = await read();
  await sleep(ms);
  const after = await read();
  const perSecond = (key: keyof typeof after) =>
    (1_000 * (after[key] - before[key])) / (after.at - before.at);
  return {
    cores: Math.round(perSecond("cpuMs")) / 1_000,
    sentPerSecond: rounded(perSecond("sent")),
    acceptedPerSecond: rounded(perSecond("received")),
    online: after.peers,
  };
}

/** Times a client that has read the nodes which the app lists, and connects to the only one that listens. */
async function timeNewClient(network: Network, daemon: Address) {
  const market = createMarket({ network });
  const nodes = await market.nodes();
  const began = performance.now();
  const links = createNodeLinks({ network, directory: market.directory });
  try {
    await links.ask(daemon, "heartbeats", { nodes: [] });
    await until("the client's list", () => {
      const online = links.presence();
      return nodes.every(({ address }) => online.has(address));
    });
    return { nodes: nodes.length, ms: Math.round(performance.now() - began) };
  } finally {
    await links.stop();
  }
}
