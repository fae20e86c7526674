import {
  DekuperError,
  type Network,
  nodeRegistryAbi,
  type Order,
  type Quote,
  taskRegistryAbi,
} from "@dekuper/protocol";
import type { Address, Hex, PublicClient } from "viem";
import { readStatement } from "../statement/read.ts";
import type { Period, Statement } from "../statement/statement.ts";
import { type AccountInfo, type Funds, readFunds, readToken, type TokenInfo } from "./account.ts";
import { checkNetwork } from "./check.ts";
import { type DepositOptions, deposit, withdraw } from "./deposit.ts";
import { failedTo } from "./errors.ts";
import { History, isOver, type TaskHistory } from "./history.ts";
import {
  coinFor,
  createTask,
  type LeaseState,
  lockedFor,
  readLease,
  readTask,
  stopLeases,
  type TaskState,
} from "./leases.ts";
import { type MarketWallet, publicClientOf } from "./network-client.ts";
import { type MarketNode, type NodeDirectory, NodeReader } from "./nodes.ts";
import { type RunSummary, startsOf, summaryOf } from "./runs.ts";
import { type SentTransaction, send } from "./send.ts";

/** One deployment of the market: reads its state, and sends the transactions of one account. Every error is a `DekuperError`. */
export interface Market {
  readonly network: Network;
  readonly publicClient: PublicClient;
  readonly wallet: MarketWallet | undefined;
  readonly directory: NodeDirectory;
  /** Checks that the RPC serves the market of the network file. */
  check(): Promise<void>;
  /** The newest block; `timestamp` is Unix time. */
  head(): Promise<{ readonly number: bigint; readonly hash: Hex; readonly timestamp: bigint }>;
  token(): Promise<TokenInfo>;
  /**
   * Returns the nodes to ask for offers, the highest earners first: of those announced in the last two days,
   * the 200 that earned most and 20 others. In a closed market, those that its network file lists.
   */
  nodes(): Promise<MarketNode[]>;
  /** Returns all details of one node, even if it is silent or retired. Throws `NOT_FOUND` if there is no such node. */
  node(address: Address): Promise<MarketNode>;
  /** Returns the money that an account can spend. */
  funds(address: Address): Promise<Funds>;
  /** Does the same as `funds`, and adds the money locked for runs. The first call reads the market's history. */
  account(address: Address): Promise<AccountInfo>;
  /** Pays tokens from the wallet into an account's balance, and coin for its gas. */
  deposit(amount: bigint, options?: DepositOptions): Promise<SentTransaction>;
  /** Sends money from the account's free balance to any address. Default: the account's own. */
  withdraw(amount: bigint, to?: Address): Promise<SentTransaction>;
  /** Returns the gas cost of this number of orders with one `stop` each, in wei. At least enough for three. */
  coinFor(orders: number): Promise<bigint>;
  /** Hires the nodes that signed the quotes. */
  createTask(order: Order, quotes: readonly Quote[]): Promise<SentTransaction & { readonly taskId: Hex }>;
  /** Stops the clock of some of a task's leases. Default: the first one. */
  stopLeases(taskId: Hex, indexes?: readonly number[]): Promise<SentTransaction>;
  /** Returns undefined if it was never ordered. */
  task(taskId: Hex): Promise<TaskState | undefined>;
  /** Returns a current lease, or undefined if it is over or never existed. */
  lease(taskId: Hex, index?: number): Promise<LeaseState | undefined>;
  /** Retires a node for ever. The wallet must be its owner's. */
  retire(node: Address): Promise<SentTransaction>;
  /** Returns the runs that an account has ordered, newest first. */
  runs(consumer: Address): Promise<RunSummary[]>;
  /** `NOT_FOUND` if there is no such task. */
  run(taskId: Hex): Promise<RunSummary>;
  /** Lists every change of an account's balance, from the contracts' events. */
  statement(account: Address, period?: Period): Promise<Statement>;
}

/** Opens a deployment. Without a wallet, the market is read-only. */
export function createMarket(options: {
  readonly network: Network;
  readonly publicClient?: PublicClient | undefined;
  readonly wallet?: MarketWallet | undefined;
}): Market {
  const { network, wallet } = options;
  const client = options.publicClient ?? publicClientOf(network);
  const sender = { client, network, wallet };
  const directory = new NodeReader(client, network);
  const history = new History(client, network);
  let token: Promise<TokenInfo> | undefined;

  const readTokenOnce = () => {
    token ??= readToken(client, network).catch((error) => {
      token = undefined;
      throw error;
    });
    return token;
  };
  const head = async () => {
    const { number, hash, timestamp } = await client.getBlock().catch(failedTo("read the head", network));
    return { number, hash, timestamp };
  };
  const leasesOf = async (task: TaskHistory) => {
    if (isOver(task)) return [];
    const { taskId } = task.created.args;
    return Promise.all(
      startsOf(task.events).map(({ args }) => readLease(sender, taskId, Number(args.index))),
    );
  };
  const summarize = async (tasks: readonly TaskHistory[]) => {
    const { timestamp } = await head();
    const summaries = tasks.map(async (task) => summaryOf(task, await leasesOf(task), Number(timestamp)));
    return (await Promise.all(summaries)).flatMap((summary) => summary ?? []);
  };

  return {
    network,
    publicClient: client,
    wallet,
    directory,
    check: () => checkNetwork(client, network),
    head,
    token: readTokenOnce,
    nodes: () => directory.nodes(),
    node: (address) => directory.node(address),
    funds: (address) => readFunds(client, network, address),
    account: async (address) => {
      const [funds, tasks] = await Promise.all([
        readFunds(client, network, address),
        history.ofConsumer(address),
      ]);
      const leases = await Promise.all(tasks.map(leasesOf));
      const prepaid = leases
        .flat()
        .reduce((sum, lease) => sum + (lease === undefined ? 0n : lockedFor(lease)), 0n);
      return { ...funds, prepaid };
    },
    deposit: async (amount, deposited) => deposit(sender, await readTokenOnce(), amount, deposited),
    withdraw: (amount, to) => withdraw(sender, amount, to),
    coinFor: (orders) => coinFor(sender, orders),
    createTask: (order, quotes) => createTask(sender, order, quotes),
    stopLeases: (taskId, indexes) => stopLeases(sender, taskId, indexes),
    task: (taskId) => readTask(sender, taskId),
    lease: (taskId, index) => readLease(sender, taskId, index),
    retire: async (node) => {
      const registry = { address: network.deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
      return send(sender, "retire the node", { ...registry, functionName: "retire", args: [node] });
    },
    runs: async (consumer) => (await summarize(await history.ofConsumer(consumer))).reverse(),
    run: async (taskId) => {
      const task = await readTask(sender, taskId);
      const found = task && (await history.ofTask(taskId, task.startedAt));
      const [summary] = found === undefined ? [] : await summarize([found]);
      if (summary !== undefined) return summary;
      throw new DekuperError("NOT_FOUND", `There is no task ${taskId}.`, { details: { taskId } });
    },
    statement: async (account, period) => {
      const registry = { address: network.deployment.taskRegistry, abi: taskRegistryAbi } as const;
      const feeRecipient = await client
        .readContract({ ...registry, functionName: "feeRecipient" })
        .catch(failedTo("read the fee's recipient", network));
      return readStatement(history, { account, feeRecipient, period });
    },
  };
}
