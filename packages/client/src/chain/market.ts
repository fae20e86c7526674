import {
  creditsAbi,
  DekuperError,
  type Extension,
  type LeaseRef,
  type Network,
  nodeRegistryAbi,
  type Order,
  type Quote,
  readRevision,
} from "@dekuper/protocol";
import type { Address, Hex, PublicClient } from "viem";
import { type AccountInfo, type Funds, readFunds, readToken, type TokenInfo } from "./account.ts";
import { checkNetwork } from "./check.ts";
import { type DepositOptions, deposit, withdraw } from "./deposit.ts";
import { failedTo } from "./errors.ts";
import { type Head, readHead } from "./head.ts";
import type { History } from "./history.ts";
import { inspectMarket, type MarketFacts } from "./inspect.ts";
import {
  coinFor,
  draftTask,
  extendLeases,
  type LeaseState,
  readLease,
  readTask,
  stopLeases,
  type TaskState,
} from "./leases.ts";
import { LogCache, type LogStore, type ScanOptions } from "./log-cache.ts";
import { LogHistory } from "./log-history.ts";
import { type MarketWallet, publicClientOf } from "./network-client.ts";
import { type MarketNode, type NodeDirectory, NodeReader } from "./nodes.ts";
import { requireReceiver } from "./receiver.ts";
import { type Reclaimed, reclaim } from "./reclaim.ts";
import { lockedIn, type RunSummary } from "./runs.ts";
import { requireWallet, type SentTransaction, send } from "./send.ts";
import { StateHistory } from "./state-history.ts";
import type { Period, Statement } from "./statement.ts";
import { nameSuccessor, type Office, takeOver } from "./successors.ts";

/** One deployment of the market: reads its state, and sends the transactions of one account. Every error is a `DekuperError`. */
export interface Market {
  readonly network: Network;
  readonly publicClient: PublicClient;
  readonly wallet: MarketWallet | undefined;
  readonly directory: NodeDirectory;
  /** Checks that the RPC serves the market of the network file. */
  check(): Promise<void>;
  /** @internal Begins to read the registry's list for the next `nodes` or `allNodes`. */
  expectSearch?(): void;
  /** Checks also that the contracts are Dekuper's own and belong together. Tells their fee and token. */
  inspect(): Promise<MarketFacts>;
  /** The revision of the contracts. Those of release 0.1.0 are 1. */
  revision(): Promise<number>;
  /** Throws `VERSION_UNSUPPORTED` if the contracts are older. `what` completes "cannot ...". */
  requireRevision(revision: number, what: string): Promise<void>;
  head(): Promise<Head>;
  token(): Promise<TokenInfo>;
  /**
   * Returns nodes to show, the highest earners first: of those announced in the last two days,
   * the 200 that earned most and 20 others. In a closed market, those that its network file lists.
   */
  nodes(): Promise<MarketNode[]>;
  /** Returns the nodes that a search chooses from: the same, but up to 5,000. */
  allNodes(): Promise<MarketNode[]>;
  /** Returns all details of one node, even if it is silent or retired. Throws `NOT_FOUND` if there is no such node. */
  node(address: Address): Promise<MarketNode>;
  /** Returns the money that an account can spend. */
  funds(address: Address): Promise<Funds>;
  /** Does the same as `funds`, and adds the money locked for runs. */
  account(address: Address): Promise<AccountInfo>;
  /** Pays tokens from the wallet into an account's balance, and coin for its gas. */
  deposit(amount: bigint, options?: DepositOptions): Promise<SentTransaction>;
  /** Sends money from the account's free balance to an address. Default: the account's own. Throws `USAGE` for the market's contracts. */
  withdraw(amount: bigint, to?: Address): Promise<SentTransaction>;
  /** Returns the gas cost of this number of orders with one `stop` each, in wei. At least enough for three. */
  coinFor(orders: number): Promise<bigint>;
  /** Hires the nodes that signed the quotes. */
  createTask(order: Order, quotes: readonly Quote[]): Promise<SentTransaction & { readonly taskId: Hex }>;
  /** @internal Begins to read what `createTask` needs before it can send this very list of quotes. */
  expectOrder?(order: Order, quotes: readonly Quote[]): void;
  /** Stops the clock of some of a task's leases. Default: the first one. */
  stopLeases(taskId: Hex, indexes?: readonly number[]): Promise<SentTransaction>;
  /** Lengthens leases with their nodes' signatures, all or none: see `extendRun`. */
  extendLeases(leases: readonly (LeaseRef & { readonly extension: Extension })[]): Promise<SentTransaction>;
  /** Takes back what is locked for nodes that have not claimed it within a day. Sends nothing if there are none. */
  reclaim(): Promise<Reclaimed | undefined>;
  /** Returns undefined if it was never ordered. */
  task(taskId: Hex): Promise<TaskState | undefined>;
  /** Returns a current lease, or undefined if it is over or never existed. */
  lease(taskId: Hex, index?: number): Promise<LeaseState | undefined>;
  /** Retires a node for ever. The wallet must be its owner's. */
  retire(node: Address): Promise<SentTransaction>;
  /** Names who may take over a node or the fee from the wallet. The zero address takes that back. */
  nameSuccessor(of: Office, successor: Address): Promise<SentTransaction>;
  /** Makes the wallet, which was named as successor, a node's owner or the fee's recipient. */
  takeOver(of: Office): Promise<SentTransaction>;
  /** Creates tokens in a market with credits. The wallet must be the founder's. */
  issue(amount: bigint, to: Address): Promise<SentTransaction>;
  /** Returns the runs that an account has ordered, newest first. */
  runs(consumer: Address): Promise<RunSummary[]>;
  /** `NOT_FOUND` if there is no such task. */
  run(taskId: Hex): Promise<RunSummary>;
  /** Lists every change of an account's balance. It reads the logs of the period, which may take long. */
  statement(account: Address, period?: Period, options?: ScanOptions): Promise<Statement>;
  /** Lists the changes in the last million blocks, with a few requests. Undefined if the RPC does not serve so many at once. */
  recentStatement(account: Address): Promise<Statement | undefined>;
}

export interface MarketOptions {
  readonly network: Network;
  readonly publicClient?: PublicClient | undefined;
  readonly wallet?: MarketWallet | undefined;
  /** Keeps the logs that were read, such as `logFolder`. Default: only this market's memory. */
  readonly logStore?: LogStore | undefined;
  /** For a deployment of release 0.1.0, where runs must be read from logs. */
  readonly scan?: ScanOptions | undefined;
}

/** Opens a deployment. Without a wallet, the market is read-only. */
export function createMarket(options: MarketOptions): Market {
  const { network, wallet, logStore, scan = {} } = options;
  const { deployment } = network;
  const client = options.publicClient ?? publicClientOf(network);
  const sender = { client, network, wallet };
  const directory = new NodeReader(client, network);
  const token = once(() => readToken(client, network));
  const revision = once(() =>
    readRevision(client, deployment).catch(failedTo("read the contracts", network)),
  );
  const history = once(async (): Promise<History> => {
    const logs = new LogCache(sender, logStore);
    return (await revision()) > 1
      ? new StateHistory(sender, logs, logStore)
      : new LogHistory(sender, logs, scan);
  });
  const drafts = new WeakMap<readonly Quote[], ReturnType<typeof draftTask>>();
  const runs = async (consumer: Address) => (await (await history()).runs(consumer)).reverse();
  const requireRevision = async (least: number, what: string) => {
    if ((await revision()) >= least) return;
    throw new DekuperError("VERSION_UNSUPPORTED", `This market's contracts are too old to ${what}.`, {
      details: { upgrade: "market" },
      hint: "Contracts never change. A market that is founded with this release can do it.",
    });
  };
  const withSuccessors = () => requireRevision(2, "have successors");

  return {
    network,
    publicClient: client,
    wallet,
    directory,
    token,
    revision,
    requireRevision,
    runs,
    check: async () => {
      // The constants share the check's round trip, and count only if it passes: another chain may have other contracts there.
      for (const constant of [token, revision]) constant().catch(() => undefined);
      await checkNetwork(client, network).catch((error: unknown) => {
        for (const constant of [token, revision, history]) constant.forget();
        directory.forgetList();
        throw error;
      });
    },
    expectSearch: () => directory.readAhead(),
    inspect: () => inspectMarket(sender),
    head: () => readHead(sender),
    nodes: () => directory.nodes(),
    allNodes: () => directory.allNodes(),
    node: (address) => directory.node(address),
    funds: (address) => readFunds(client, network, address),
    account: async (address) => {
      const [funds, own] = await Promise.all([readFunds(client, network, address), runs(address)]);
      return { ...funds, prepaid: lockedIn(own) };
    },
    deposit: async (amount, deposited) => deposit(sender, await token(), amount, deposited),
    withdraw: (amount, to) => withdraw(sender, amount, to),
    coinFor: (orders) => coinFor(sender, orders),
    expectOrder: (order, quotes) => void drafts.set(quotes, draftTask(sender, order, quotes)),
    createTask: (order, quotes) => {
      const sendOrder = drafts.get(quotes) ?? draftTask(sender, order, quotes);
      drafts.delete(quotes);
      return sendOrder();
    },
    stopLeases: (taskId, indexes) => stopLeases(sender, taskId, indexes),
    extendLeases: (leases) => extendLeases(sender, leases),
    reclaim: async () => {
      const { account } = requireWallet(sender, "take back unclaimed money");
      return reclaim(sender, await runs(account.address), await revision());
    },
    task: (taskId) => readTask(sender, taskId),
    lease: (taskId, index) => readLease(sender, taskId, index),
    retire: (node) => {
      const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
      return send(sender, "retire the node", { ...registry, functionName: "retire", args: [node] });
    },
    nameSuccessor: (of, successor) => withSuccessors().then(() => nameSuccessor(sender, of, successor)),
    takeOver: (of) => withSuccessors().then(() => takeOver(sender, of)),
    issue: async (amount, to) => {
      requireReceiver(network, to);
      const credits = { address: deployment.token, abi: creditsAbi } as const;
      return send(sender, "issue credits", { ...credits, functionName: "issue", args: [to, amount] });
    },
    run: async (taskId) => {
      const summary = await (await history()).run(taskId);
      if (summary !== undefined) return summary;
      throw new DekuperError("NOT_FOUND", `There is no task ${taskId}.`, { details: { taskId } });
    },
    statement: async (account, period = {}, reading = {}) =>
      (await history()).statement(account, period, reading),
    recentStatement: async (account) => (await history()).recentStatement(account),
  };
}

/** Remembers what a read gives. After a failure, the next call reads again. */
function once<Value>(read: () => Promise<Value>): (() => Promise<Value>) & { forget(): void } {
  let value: Promise<Value> | undefined;
  const forget = () => {
    value = undefined;
  };
  const get = () => {
    value ??= read().catch((error) => {
      forget();
      throw error;
    });
    return value;
  };
  return Object.assign(get, { forget });
}
