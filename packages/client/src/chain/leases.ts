import {
  coinSpentOn,
  type Extension,
  gasOf,
  type LeaseRef,
  MAX_LEASES,
  type Order,
  type Quote,
  readGasPrices,
  taskIdOf,
  taskRegistryAbi,
  worth,
} from "@dekuper/protocol";
import { type Address, encodeFunctionData, type Hex } from "viem";
import { failedTo } from "./errors.ts";
import { prepareSend, requireWallet, type Sender, type SentTransaction, send } from "./send.ts";

/** A lease as stored in the contract. Times are Unix times. */
export interface LeaseState {
  readonly node: Address;
  /** The account that receives the lease's payments. */
  readonly payee: Address;
  /** Token base units per hour. */
  readonly ratePerHour: bigint;
  readonly paidUntil: number;
  /** Unix time up to which money is locked for the node. */
  readonly fundedUntil: number;
  /** Unix time at which the lease ends at the latest. */
  readonly endsAt: number;
}

/** A task as stored in the contract, which never deletes it. */
export interface TaskState {
  readonly consumer: Address;
  /** Unix time of the order. */
  readonly startedAt: number;
  /** How far ahead the task's leases are funded, in seconds. */
  readonly prepaid: number;
}

type ChainReader = Pick<Sender, "client" | "network">;

const registryOf = ({ network }: Pick<Sender, "network">) =>
  ({ address: network.deployment.taskRegistry, abi: taskRegistryAbi }) as const;

/** Returns undefined if the lease is over or never existed. */
export async function readLease(from: ChainReader, taskId: Hex, index = 0): Promise<LeaseState | undefined> {
  const lease = await from.client
    .readContract({ ...registryOf(from), functionName: "leases", args: [taskId, BigInt(index)] })
    .catch(failedTo("read the lease", from.network));
  return BigInt(lease.node) === 0n ? undefined : lease;
}

/** Returns undefined if the task was never ordered. */
export async function readTask(from: ChainReader, taskId: Hex): Promise<TaskState | undefined> {
  const task = await from.client
    .readContract({ ...registryOf(from), functionName: "tasks", args: [taskId] })
    .catch(failedTo("read the task", from.network));
  return BigInt(task.consumer) === 0n ? undefined : task;
}

/** Returns the money that is locked for a lease, in token base units. */
export function lockedForLease({
  ratePerHour,
  paidUntil,
  fundedUntil,
}: Pick<LeaseState, "ratePerHour" | "paidUntil" | "fundedUntil">): bigint {
  return worth(ratePerHour, paidUntil, fundedUntil);
}

/** Starts preparing an order's transaction, and returns a function that sends it. */
export function prepareOrderTransaction(
  sender: Sender,
  order: Order,
  quotes: readonly Quote[],
): () => Promise<SentTransaction & { readonly taskId: Hex }> {
  const what = "order the task";
  const sendOrder = prepareSend(sender, what, {
    ...registryOf(sender),
    functionName: "createTask",
    args: [order, quotes],
  });
  return async () => {
    const consumer = requireWallet(sender, what).account.address;
    return { ...(await sendOrder()), taskId: taskIdOf(sender.network.deployment, consumer, order) };
  };
}

export async function stopLeases(
  sender: Sender,
  taskId: Hex,
  indexes: readonly number[] = [0],
): Promise<SentTransaction> {
  const args = [taskId, indexes.slice(0, MAX_LEASES).map(BigInt)] as const;
  return send(sender, "stop the run", { ...registryOf(sender), functionName: "stop", args });
}

/** Extends the leases atomically, in one transaction. */
export function extendLeases(
  sender: Sender,
  leases: readonly (LeaseRef & { readonly extension: Extension })[],
): Promise<SentTransaction> {
  const calls = leases.map(({ taskId, index, extension }) =>
    encodeFunctionData({
      abi: taskRegistryAbi,
      functionName: "extend",
      args: [taskId, BigInt(index), extension],
    }),
  );
  return send(sender, "extend the run", { ...registryOf(sender), functionName: "multicall", args: [calls] });
}

/**
 * Estimates the gas cost of placing and stopping this many orders, in wei at current fees. Always counts at least three
 * orders, because a key must hold that much to send one. See `coinToSend`.
 */
export async function gasCostOfOrders({ client, network }: ChainReader, orders: number): Promise<bigint> {
  const prices = await readGasPrices(client, network.deployment).catch(
    failedTo("read the price of gas", network),
  );
  const run = coinSpentOn(gasOf("createTask", prices), prices) + coinSpentOn(gasOf("stop", prices), prices);
  return BigInt(Math.max(3, orders)) * run;
}
