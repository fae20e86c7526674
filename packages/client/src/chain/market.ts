/**
 * The SDK's interface to the chain. A `Market` puts the three contracts and the payment token behind one object, so that
 * callers need not deal with ABIs, nonces or the limits of RPCs. Deployed contracts never change, so it supports every
 * released revision: it reads runs from contract state where it can, and from event logs for revision 1.
 */

import {
  creditsAbi,
  currentNetwork,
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
import { type Endorsements, endorsementsOf } from "./endorsements.ts";
import { failedTo } from "./errors.ts";
import { type Head, readHead } from "./head.ts";
import type { History, StatementFocus } from "./history.ts";
import { inspectMarket, type MarketFacts } from "./inspect.ts";
import {
  extendLeases,
  gasCostOfOrders,
  type LeaseState,
  prepareOrderTransaction,
  readLease,
  readTask,
  stopLeases,
  type TaskState,
} from "./leases.ts";
import { LogCache, type LogStore, type ScanOptions } from "./log-cache.ts";
import { type MarketWallet, publicClientOf } from "./network-client.ts";
import { type MarketNode, type NodeDirectory, NodeReader } from "./nodes.ts";
import { LogHistory } from "./older-contracts/log-history.ts";
import { type PaymentOptions, type PaymentStore, Payments, type SentPayment } from "./payments.ts";
import { untilPendingMined } from "./pending.ts";
import { requireReceiver } from "./receiver.ts";
import { type ReclaimResult, reclaim } from "./reclaim.ts";
import { readResultList } from "./result-list.ts";
import { type LeaseSummary, lockedForRuns, type RunSummary } from "./runs.ts";
import { requireWallet, type SentTransaction, send } from "./send.ts";
import { StateHistory } from "./state-history.ts";
import type { Period, Statement } from "./statement.ts";
import { nameSuccessor, type TransferableRole, takeOver } from "./successors.ts";
import type { WalletTracker } from "./wallet-request.ts";

/** A client for one deployed market: reads its state, and sends one account's transactions. Every error is a `DekuperError`. */
export interface Market {
  readonly network: Network;
  readonly publicClient: PublicClient;
  readonly wallet: MarketWallet | undefined;
  readonly directory: NodeDirectory;
  /** Who vouches for which nodes and accounts. */
  readonly endorsements: Endorsements;
  /** @internal */
  readonly payments: Payments;
  /** Checks that the RPC serves the market of the network file. */
  check(): Promise<void>;
  /** @internal Prefetches the registry's node list for the next call of `nodes` or `allNodes`. */
  expectSearch?(): void;
  /** Like `check`, but also verifies that the contracts are genuine and refer to each other. Returns their fee and token. */
  inspect(): Promise<MarketFacts>;
  /** Returns the revision of the contracts. Release 0.1.0 deploys revision 1. */
  revision(): Promise<number>;
  /** Throws `VERSION_UNSUPPORTED` if the contracts predate `revision`. `what` completes the message "too old to ...". */
  requireRevision(revision: number, what: string): Promise<void>;
  head(): Promise<Head>;
  token(): Promise<TokenInfo>;
  /**
   * Returns nodes for display, highest earners first: the top 200 and 20 random others, among those that announced
   * themselves in the last two days. In a closed market, returns the nodes that the network file lists.
   */
  nodes(): Promise<MarketNode[]>;
  /** Like `nodes`, but returns up to 5,000, for an offer search to choose from. */
  allNodes(): Promise<MarketNode[]>;
  /** @internal Returns the lower-case address of every node that has ever registered, even if it is inactive or retired. */
  registeredNodes?(): Promise<Address[]>;
  /** Returns all details of one node, even if it is inactive or retired. Throws `NOT_FOUND` if there is no such node. */
  node(address: Address): Promise<MarketNode>;
  /** Returns the money that an account can spend. */
  funds(address: Address): Promise<Funds>;
  /** Like `funds`, but also returns the money locked for runs. */
  account(address: Address): Promise<AccountInfo>;
  /**
   * Deposits tokens from the wallet into an account's balance, optionally with coin for gas. Like `withdraw`, it is safe to
   * repeat after an error: if the failed call has paid, the next one returns its transaction.
   */
  deposit(amount: bigint, options?: DepositOptions): Promise<SentPayment>;
  /** Withdraws from the free balance to `to`, by default the account itself. Throws `USAGE` if `to` is a market contract. */
  withdraw(amount: bigint, to?: Address, options?: PaymentOptions): Promise<SentPayment>;
  /** @internal Waits for the wallet's transactions that are still on their way. Returns false if there are none. */
  untilPendingMined?(): Promise<boolean>;
  /** Estimates the gas cost of placing and stopping this many orders, in wei. Always counts at least three orders. */
  coinFor(orders: number): Promise<bigint>;
  /** Orders a task from the nodes that signed the quotes. */
  createTask(order: Order, quotes: readonly Quote[]): Promise<SentTransaction & { readonly taskId: Hex }>;
  /** @internal Prefetches what `createTask` needs. It only helps if `createTask` then gets the same `quotes` array. */
  expectOrder?(order: Order, quotes: readonly Quote[]): void;
  /** Ends billing for the given leases of a task. Default: the first lease. */
  stopLeases(taskId: Hex, indexes?: readonly number[]): Promise<SentTransaction>;
  /** Extends leases atomically, using extensions that their nodes have signed. See `extendRun`. */
  extendLeases(leases: readonly (LeaseRef & { readonly extension: Extension })[]): Promise<SentTransaction>;
  /** Takes back locked money that nodes have not claimed within a day. Sends no transaction if there is none. */
  reclaim(): Promise<ReclaimResult | undefined>;
  /** Returns undefined if the task was never ordered. */
  task(taskId: Hex): Promise<TaskState | undefined>;
  /** Returns a current lease, or undefined if it is over or never existed. */
  lease(taskId: Hex, index?: number): Promise<LeaseState | undefined>;
  /** Permanently retires a node. The wallet must be the node's owner. */
  retire(node: Address): Promise<SentTransaction>;
  /** Names the account that may take over a node or the market's fee from this wallet. The zero address revokes that. */
  nameSuccessor(of: TransferableRole, successor: Address): Promise<SentTransaction>;
  /** Makes the wallet a node's owner or the fee's recipient. It must have been named with `nameSuccessor`. */
  takeOver(of: TransferableRole): Promise<SentTransaction>;
  /** Mints tokens in a market that uses credits. The wallet must be the founder's. */
  issue(amount: bigint, to: Address): Promise<SentTransaction>;
  /** Returns the runs that an account has ordered, newest first. */
  runs(consumer: Address): Promise<RunSummary[]>;
  /** Throws `NOT_FOUND` if there is no such task. */
  run(taskId: Hex): Promise<RunSummary>;
  /** @internal Returns the digests of all results of a completed lease, or undefined if the RPC does not serve its last transaction. */
  resultsOf(lease: LeaseSummary): Promise<readonly Hex[] | undefined>;
  /** Lists every change to an account's balance. This scans the period's logs, which can be slow. */
  statement(account: Address, period?: Period, options?: ScanOptions): Promise<Statement>;
  /** Like `statement`, for the last million blocks and in a few requests. Undefined if the RPC refuses so large a range. */
  recentStatement(account: Address): Promise<Statement | undefined>;
  /** @internal Like `recentStatement`, but only the payments of some runs are sure to be in it. */
  focusedStatement?(account: Address, focus: StatementFocus): Promise<Statement | undefined>;
}

export interface MarketOptions {
  readonly network: Network;
  readonly publicClient?: PublicClient | undefined;
  readonly wallet?: MarketWallet | undefined;
  /** A persistent cache for event logs, such as `logFolder`. By default, they are only cached in memory. */
  readonly logStore?: LogStore | undefined;
  /** Options for the log scans that are needed to read runs from a deployment of release 0.1.0. */
  readonly scan?: ScanOptions | undefined;
  /** @internal Follows the requests to an external wallet. By default, they are given two minutes. */
  readonly walletTracker?: WalletTracker | undefined;
  /** @internal Lets an interrupted payment be followed after a restart. By default, payments are only held in memory. */
  readonly paymentStore?: PaymentStore | undefined;
}

/** Creates a client for a deployed market. Without a wallet, it is read-only. */
export function createMarket(options: MarketOptions): Market {
  const { network, wallet, walletTracker, logStore, scan = {} } = options;
  const { deployment } = network;
  const client = options.publicClient ?? publicClientOf(network);
  const sender = { client, network, wallet, walletTracker };
  const payments = new Payments(sender, options.paymentStore);
  const ownAddress = (what: string): Address => requireWallet(sender, what).account.address;
  const directory = new NodeReader(client, network, logStore);
  const token = memoizeRead(() => readToken(client, network));
  const revision = memoizeRead(() =>
    readRevision(client, deployment).catch(failedTo("read the contracts", network)),
  );
  const history = memoizeRead(async (): Promise<History> => {
    const logs = new LogCache(sender, logStore);
    return (await revision()) > 1
      ? new StateHistory(sender, logs, logStore)
      : new LogHistory(sender, logs, scan);
  });
  const drafts = new WeakMap<readonly Quote[], ReturnType<typeof prepareOrderTransaction>>();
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
    get network() {
      return currentNetwork(network);
    },
    publicClient: client,
    wallet,
    directory,
    payments,
    endorsements: endorsementsOf(sender),
    token,
    revision,
    requireRevision,
    runs,
    check: async () => {
      // Prefetch the constants in the same round trip. Discard them if the check fails, as they may be from the wrong chain.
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
    registeredNodes: () => directory.registered(),
    node: (address) => directory.node(address),
    funds: (address) => readFunds(client, network, address),
    account: async (address) => {
      const [funds, own] = await Promise.all([readFunds(client, network, address), runs(address)]);
      return { ...funds, prepaid: lockedForRuns(own) };
    },
    deposit: async (amount, deposited = {}) => {
      const { to = ownAddress("deposit"), coin } = deposited;
      const intent = { kind: "deposit", to, amount, coin: amount === 0n ? coin : undefined } as const;
      return payments.send(intent, deposited, async (onSigned) =>
        deposit(sender, await token(), amount, { ...deposited, onSigned }),
      );
    },
    withdraw: async (amount, to = ownAddress("withdraw"), payment = {}) =>
      payments.send({ kind: "withdrawal", to, amount }, payment, (onSigned) =>
        withdraw({ ...sender, onSigned }, amount, to),
      ),
    untilPendingMined: async () =>
      untilPendingMined(client, ownAddress("pay")).catch(failedTo("read the account", network)),
    coinFor: (orders) => gasCostOfOrders(sender, orders),
    expectOrder: (order, quotes) => void drafts.set(quotes, prepareOrderTransaction(sender, order, quotes)),
    createTask: (order, quotes) => {
      const sendOrder = drafts.get(quotes) ?? prepareOrderTransaction(sender, order, quotes);
      drafts.delete(quotes);
      return sendOrder();
    },
    stopLeases: (taskId, indexes) => stopLeases(sender, taskId, indexes),
    extendLeases: (leases) => extendLeases(sender, leases),
    reclaim: async () =>
      reclaim(sender, await runs(ownAddress("take back unclaimed money")), await revision()),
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
    resultsOf: (lease) => readResultList({ client, network }, lease),
    run: async (taskId) => {
      const summary = await (await history()).run(taskId);
      if (summary !== undefined) return summary;
      throw new DekuperError("NOT_FOUND", `There is no task ${taskId}.`, { details: { taskId } });
    },
    statement: async (account, period = {}, reading = {}) =>
      (await history()).statement(account, period, reading),
    recentStatement: async (account) => (await history()).recentStatement(account),
    focusedStatement: async (account, focus) => (await history()).recentStatement(account, focus),
  };
}

/** Memoizes an async read. Failures are not cached, so the next call tries again. */
function memoizeRead<Value>(read: () => Promise<Value>): (() => Promise<Value>) & { forget(): void } {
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
