import { DekuperError, gasLimitOf, type Network } from "@dekuper/protocol";
import { coinToSend, gasOf, lacksCoin, readGasPrices } from "@dekuper/protocol/internal";
import {
  type Abi,
  type Address,
  BaseError,
  type ContractFunctionArgs,
  type ContractFunctionName,
  encodeFunctionData,
  type Hex,
  NonceTooLowError,
  type PublicClient,
  type TransactionReceipt,
} from "viem";
import { estimateMaxPriorityFeePerGas, getBlock, getTransactionCount } from "viem/actions";
import { pause } from "../base/clock.ts";
import { chainError } from "./errors.ts";
import { chainOf, type MarketWallet } from "./network-client.ts";
import { type Clients, MINE_TIMEOUT_MS, type Prepared, receiptOf } from "./pending.ts";

/** A mined transaction. */
export interface SentTransaction {
  readonly hash: Hex;
  readonly gasUsed: bigint;
  readonly block: bigint;
}

/** How often to send a call whose nonce others take. */
const MAX_TRIES = 10;
const RETRY_DELAY_MS = 100;
/** Maximum time to wait until an RPC shows the block of a receipt that it has given, in milliseconds. */
const LAG_MS = 15_000;

const GAS_SPREAD = 4_096;
let extraGas = Math.floor(Math.random() * GAS_SPREAD);

/** Equal calls of one key must not give equal bytes, or the chain takes them for one transaction. Unused gas costs nothing. */
const uniqueGas = (): bigint => BigInt(extraGas++ % GAS_SPREAD);

/** Clients that simulate and send a market's calls, and wait for them. */
export interface Sender {
  readonly client: PublicClient;
  readonly network: Network;
  readonly wallet: MarketWallet | undefined;
}

type Writes<abi extends Abi> = ContractFunctionName<abi, "nonpayable" | "payable">;

interface Call<abi extends Abi, name extends Writes<abi>> {
  address: Address;
  abi: abi;
  functionName: name;
  args: ContractFunctionArgs<abi, "nonpayable" | "payable", name>;
  /** Wei. */
  value?: bigint;
}

/** Simulates a call, sends it, and waits until it is mined. `what` completes "refuses to ..." in errors. */
export function send<const abi extends Abi, name extends Writes<abi>>(
  sender: Sender,
  what: string,
  call: Call<abi, name>,
  /** An earlier transaction whose effect the call needs. */
  after?: SentTransaction,
): Promise<SentTransaction> {
  return draft(sender, what, call, after)();
}

/** Begins to read what `send` needs, in one round trip. The function that it returns does the rest, and throws all errors. */
export function draft<const abi extends Abi, name extends Writes<abi>>(
  sender: Sender,
  what: string,
  call: Call<abi, name>,
  after?: SentTransaction,
): () => Promise<SentTransaction> {
  const { client, network } = sender;
  const read = async () => {
    const wallet = requireWallet(sender, what);
    const simulated = { ...call, account: wallet.account.address, blockNumber: after?.block };
    return Promise.all([client.estimateContractGas(simulated as never), nonceAndFees(wallet, network)]);
  };
  const reading = read();
  reading.catch(() => undefined);
  return async () => {
    const wallet = requireWallet(sender, what);
    const { account } = wallet;
    let estimated: bigint | undefined;
    try {
      const [gas, first] = await reading;
      estimated = gas;
      const request = {
        to: call.address,
        data: encodeFunctionData(call as never),
        value: call.value,
        gas: gasLimitOf(gas) + uniqueGas(),
        account,
        chain: chainOf(network),
      };
      // A browser's wallet chooses nonce and fees, and replaces its own transactions.
      if (account.type !== "local") return await mined(sender, what, await wallet.sendTransaction(request));
      return await checked(sender, what, await write({ client, wallet }, what, request, first));
    } catch (cause) {
      throw await sendError(sender, what, cause, { estimated, value: call.value });
    }
  };
}

/** Does the same as `chainError` for a transaction, and gives a lack of coin its amount and its address. `value` is in wei. */
export async function sendError(
  sender: Sender,
  what: string,
  cause: unknown,
  { estimated, value = 0n }: { readonly estimated?: bigint | undefined; readonly value: bigint | undefined },
): Promise<DekuperError> {
  const { client, network } = sender;
  const error = chainError(cause, what, network);
  const isLack = error.code === "INSUFFICIENT_GAS";
  // A deposit of more coin than the key has fails in its estimate, and each RPC has its own words for that.
  if (!isLack && (estimated !== undefined || value === 0n)) return error;
  const account = requireWallet(sender, what).account.address;
  const [has = 0n, prices] = await Promise.all([
    client.getBalance({ address: account }),
    readGasPrices(client, network.deployment),
  ]).catch(() => []);
  if (prices === undefined || (!isLack && has >= value)) return error;
  const needs = value + coinToSend(estimated ?? gasOf("deposit", prices), prices);
  return lacksCoin(network, what, { account, has, needs }, cause);
}

/** Reads at once what viem would read in turn. Where that fails, and on a chain without EIP-1559, it leaves that to viem. */
async function nonceAndFees(wallet: MarketWallet, network: Network): Promise<object> {
  const { type, address } = wallet.account;
  if (type !== "local") return {};
  const chain = chainOf(network);
  const [nonce, block, maxPriorityFeePerGas = 0n] = await Promise.all([
    getTransactionCount(wallet, { address, blockTag: "pending" }),
    getBlock(wallet),
    estimateMaxPriorityFeePerGas(wallet, { chain }),
  ]).catch(() => []);
  if (typeof block?.baseFeePerGas !== "bigint") return {};
  // As in geth: the base fee may double before the transaction is mined.
  const maxFeePerGas = 2n * block.baseFeePerGas + maxPriorityFeePerGas;
  return { type: "eip1559", chainId: chain.id, nonce, maxFeePerGas, maxPriorityFeePerGas };
}

/** Signs and sends a transaction, and waits for it. Tries again if another command with the same key takes its nonce, or the RPC's nonce lags. */
async function write(
  clients: Clients,
  what: string,
  request: object,
  first: object,
): Promise<TransactionReceipt> {
  const { wallet } = clients;
  for (let tries = 0; tries < MAX_TRIES; await pause(++tries * RETRY_DELAY_MS)) {
    const known = tries === 0 ? { ...request, ...first } : request;
    const prepared = (await wallet.prepareTransactionRequest(known as never)) as Prepared;
    const hash = await wallet.sendTransaction(prepared as never).catch((error: unknown) => {
      if (!isNonceTaken(error)) throw error;
    });
    const receipt = hash === undefined ? undefined : await receiptOf(clients, what, prepared, hash);
    if (receipt !== undefined) return receipt;
  }
  throw new DekuperError(
    "TRANSACTION_STUCK",
    `Other transactions of the key came before the one to ${what}.`,
    {
      hint: "Nothing was sent. Try again when fewer commands use this key.",
    },
  );
}

function isNonceTaken(error: unknown): boolean {
  if (!(error instanceof BaseError)) return false;
  const isIt = (cause: unknown) =>
    cause instanceof NonceTooLowError || /replacement transaction underpriced/i.test(`${cause}`);
  return error.walk(isIt) !== null;
}

/** Waits until a transaction is mined, and checks that it did what it was sent for. */
export async function mined(sender: Sender, what: string, hash: Hex): Promise<SentTransaction> {
  return checked(
    sender,
    what,
    await sender.client.waitForTransactionReceipt({ hash, timeout: MINE_TIMEOUT_MS }),
  );
}

/** Throws if a transaction has reverted. Else waits until reads show its effect: public RPCs give a receipt before that. */
async function checked(
  { client }: Sender,
  what: string,
  receipt: TransactionReceipt,
): Promise<SentTransaction> {
  const { transactionHash: hash, blockNumber: block, gasUsed } = receipt;
  if (receipt.status === "reverted") {
    throw new DekuperError(
      "TRANSACTION_REVERTED",
      `The transaction to ${what} was mined but reverted: the chain changed between simulation and block.`,
      { details: { hash, block, gasUsed }, retryable: true },
    );
  }
  // The transaction is mined, so a failure of this read is none of the caller's.
  const head = () => client.getBlockNumber({ cacheTime: 0 }).catch(() => block);
  for (const until = Date.now() + LAG_MS; (await head()) < block && Date.now() < until; )
    await pause(client.pollingInterval);
  return { hash, gasUsed, block };
}

export function requireWallet(sender: Pick<Sender, "wallet">, what: string): MarketWallet {
  if (sender.wallet !== undefined) return sender.wallet;
  throw new DekuperError("NOT_ALLOWED", `A key is needed to ${what}.`);
}
