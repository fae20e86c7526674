import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { createMarket } from "@dekuper/client";
import { walletClientOf } from "@dekuper/client/internal/market";
import { mirrorForTasks } from "@dekuper/kubernetes";
import { DekuperError, type Deployment, type Network } from "@dekuper/protocol";
import { repositoryRoot } from "@dekuper/provision/checkout";
import { deployMarket } from "@dekuper/provision/deploy";
import { createPublicClient, type Hex, http } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { isAlive } from "../../../cli/src/plugin-api.ts";
import { DEV_DEPLOYER, mineEverySecond, startChain } from "./chain.ts";
import { type ClusterOptions, type ClusterSource, openClusters } from "./clusters.ts";
import { startDapp } from "./dapp.ts";
import { stopNetwork } from "./down.ts";
import { endorseNodes, LOCAL_ENDORSER_NAME } from "./endorsement.ts";
import { fundAccounts } from "./funding.ts";
import { withMarketPorts } from "./market-ports.ts";
import type { PrivateHosts } from "./private-hosts.ts";
import { providerPorts, startProvider } from "./provider.ts";
import { freshAccount, type LocalAccount, type NetworkState, type StartedNetwork } from "./state.ts";

/** What the consumer of a local network has in escrow at the start: 500 dollars, in token base units. */
const DEPOSIT = 500_000_000n;

export interface UpOptions extends ClusterOptions {
  /** An existing dev chain instead of a new one, with the key that deploys and funds there. */
  readonly rpcUrl?: string | undefined;
  readonly deployerKey?: Hex | undefined;
  /** A market on that chain, whose token anybody can mint. Default: a new one. */
  readonly deployment?: Deployment | undefined;
  /** Changes what a provider runs before its daemon first starts, such as to another release. */
  readonly adaptCluster?: (cluster: ClusterSource) => Promise<ClusterSource>;
  /** Whether to keep finished pods until `down`, for inspection. */
  readonly keepFinishedPods?: boolean;
  /** Whether daemons read the chain and copy results as seldom as on a public network. */
  readonly isUnhurried?: boolean;
  /** Whether to serve the app while the market starts. */
  readonly withDapp?: boolean;
  /** Default: none. */
  readonly hosts?: PrivateHosts;
  /** Whether any project may run as a plain process without a question. Default: `DEKUPER_ALLOW_UNISOLATED=1`. */
  readonly allowsUnisolated?: boolean;
  /** For tests: the providers to leave unendorsed, counting from 0. Any list also opens a light market to all nodes. */
  readonly unendorsed?: readonly number[];
  /** For tests: if false, the network file names neither endorsers nor providers. */
  readonly policy?: boolean;
}

/**
 * Starts a whole market on this machine: chain, contracts, clusters, providers' daemons, and a consumer with money. Each part
 * is in the record before the next one starts, so that `down` finds it whatever happens. If a part fails, all are stopped.
 * `STATE_LOCKED` if a network runs from the folder already.
 */
export async function startNetwork(options: UpOptions): Promise<StartedNetwork> {
  const { state, progress } = options;
  if (process.platform !== "linux") {
    throw new DekuperError("COMPONENT_FAILED", "The local market needs Linux.", {
      hint: "Start it in the dev container, or give --market FILE of a market that runs elsewhere.",
    });
  }
  const running = state.load();
  if (running?.processes.some(({ identity }) => isAlive(identity))) {
    throw new DekuperError("STATE_LOCKED", `A local network runs from ${state.dir} already.`, {
      hint: "Use it, or stop it with `dekuper down`.",
    });
  }
  if (running !== undefined) await stopNetwork(state, progress);
  try {
    return await start(options);
  } catch (error) {
    progress.detail("the start failed: stopping everything");
    await stopNetwork(state, progress);
    throw error;
  }
}

async function start(options: UpOptions): Promise<StartedNetwork> {
  const { state, progress, deployerKey } = options;
  mkdirSync(state.dir, { recursive: true, mode: 0o700 });
  const deployer =
    deployerKey === undefined
      ? DEV_DEPLOYER
      : { privateKey: deployerKey, address: privateKeyToAccount(deployerKey).address };
  const consumer = freshAccount();
  state.save({
    startedAt: new Date().toISOString(),
    accounts: { deployer, consumer },
    providers: [],
    processes: [],
    clusterDirs: [],
  });
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
  const market = startMarket({ ...options, signal }, deployer, consumer);
  const dapp = options.withDapp
    ? [startDapp({ state, progress, signal, isLight: options.mode === "light" }, market)]
    : [];
  // The first failure interrupts the other part, and is the one to report.
  await Promise.all([market, ...dapp].map((part) => part.catch((error: unknown) => failed.abort(error))));
  failed.signal.throwIfAborted();
  return state.require();
}

async function startMarket(
  options: UpOptions,
  deployer: LocalAccount,
  consumer: LocalAccount,
): Promise<void> {
  const { state, progress, signal, keepFinishedPods = false, isUnhurried = false } = options;
  const [clusters, chain] = await all(openClusters(options), openChain(options, deployer.privateKey));
  const operators = clusters.map(freshAccount);
  const light = clusters[0]?.light;
  const {
    unendorsed,
    policy = true,
    allowsUnisolated = process.env.DEKUPER_ALLOW_UNISOLATED === "1",
  } = options;
  const nodes = operators.map(({ address }) => address);
  const hasEndorser = policy && chain.deployment.endorsementRegistry !== undefined;
  const network: Network = {
    name: "local",
    local: true,
    ...(light ? { light } : mirrorForTasks()),
    ...(light === "processes" && { allowsUnisolated, samplesFolder: join(repositoryRoot, "examples") }),
    // A stranger's node that hosted a controller would get an allowance, and could order with it.
    ...(light && policy && unendorsed === undefined && { providers: nodes }),
    ...(hasEndorser && { endorsers: [{ address: consumer.address, name: LOCAL_ENDORSER_NAME }] }),
    rpcUrls: [chain.rpcUrl],
    deployment: chain.deployment,
    images: { ...clusters[0]?.images, ...options.imageNames },
  };
  state.update((record) => ({ ...record, network }));
  const adapted = await all(...clusters.map(async (cluster) => options.adaptCluster?.(cluster) ?? cluster));
  const keys = await all(
    ...adapted.map(async (cluster, index) => ({
      cluster,
      owner: freshAccount(),
      operator: operators[index] as LocalAccount,
      ports: await providerPorts(),
    })),
  );
  const rpc = new URL(chain.rpcUrl);
  const marketPorts = [
    ...(["127.0.0.1", "localhost"].includes(rpc.hostname) ? [Number(rpc.port || 80)] : []),
    ...keys.flatMap(({ ports }) => [ports.tcp, ports.parts]),
  ];
  const hosts = clusters[0]?.images.dekuper ? withMarketPorts(options.hosts, marketPorts) : options.hosts;
  await fundAccounts(network, deployer, [
    { to: consumer.address, ether: "10", dollars: 1_000 },
    ...keys.flatMap(({ owner, operator }) => [
      { to: owner.address, ether: "1", dollars: 0 },
      { to: operator.address, ether: "10", dollars: 0 },
    ]),
  ]);
  await depositFor(state, network, consumer.privateKey);
  progress.done("accounts funded");
  await all(
    ...keys.map((provider) =>
      startProvider({
        ...provider,
        state,
        progress,
        network,
        keepFinishedPods,
        isUnhurried,
        signal,
        hosts,
      }),
    ),
  );
  const endorsed = nodes.filter((_, index) => !unendorsed?.includes(index));
  if (hasEndorser) await endorseNodes(state.require(), endorsed);
  if (options.rpcUrl === undefined) await mineEverySecond(chain.rpcUrl);
}

/** Waits for all promises, even if one fails, because a part cannot be stopped while it is starting. */
async function all<Parts extends readonly unknown[]>(
  ...parts: { [At in keyof Parts]: Promise<Parts[At]> }
): Promise<Parts> {
  const settled = await Promise.allSettled(parts);
  return settled.map((result) => {
    if (result.status === "rejected") throw result.reason;
    return result.value;
  }) as unknown as Parts;
}

async function depositFor(state: NetworkState, network: Network, consumer: Hex): Promise<void> {
  const wallet = walletClientOf(network, privateKeyToAccount(consumer));
  const { hash, gasUsed } = await createMarket({ network, wallet }).deposit(DEPOSIT);
  state.update((record) => ({ ...record, deposit: { hash, gasUsed: gasUsed.toString() } }));
}

async function openChain(options: UpOptions, deployerKey: Hex) {
  const { progress, rpcUrl, signal } = options;
  const url = rpcUrl === undefined ? await startLocalChain(options) : await requireChain(rpcUrl);
  progress.done(rpcUrl === undefined ? `chain at ${new URL(url).origin}` : `using the chain at ${url}`);
  const deployment = options.deployment ?? (await deployMarket({ rpcUrl: url, deployerKey, signal }));
  progress.done(`contracts deployed at ${deployment.taskRegistry}`);
  return { rpcUrl: url, deployment };
}

async function startLocalChain({ state, signal }: UpOptions): Promise<string> {
  const { rpcUrl } = await startChain({
    logFile: state.path("chain.log"),
    isPrivate: true,
    statesFolder: state.path("chain-states"),
    signal,
    onStarted: (process) => {
      state.update((record) => ({ ...record, processes: [...record.processes, process] }));
    },
  });
  return rpcUrl;
}

async function requireChain(rpcUrl: string): Promise<string> {
  const client = createPublicClient({ transport: http(rpcUrl, { retryCount: 0, timeout: 5_000 }) });
  await client.getChainId().catch((cause) => {
    throw new DekuperError("RPC_UNAVAILABLE", `No chain answers at ${rpcUrl}.`, {
      cause,
      details: { rpcUrl },
    });
  });
  return rpcUrl;
}
