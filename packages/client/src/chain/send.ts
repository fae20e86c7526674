/**
 * Sends contract transactions. Each call is simulated first, so that one that would revert costs no gas and gives a
 * readable error. Several processes may share a local key, so a transaction that loses its nonce to another is sent again.
 * After it is mined, sending also waits for the RPC to catch up with its block, so that the caller's next read sees the
 * effect. An external wallet chooses its own nonce and fees, and `wallet-request.ts` follows what it does.
 */

import { coinToSend, DekuperError, gasLimitOf, gasOf, type Network, readGasPrices } from "@dekuper/protocol";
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
  type SignedAuthorization,
  type TransactionReceipt,
} from "viem";
import { estimateMaxPriorityFeePerGas, getBlock, getTransactionCount } from "viem/actions";
import { pause } from "../base/clock.ts";
import { backoff, poll, retry } from "../base/polling.ts";
import { type ConfirmableFunction, effectOf } from "./effects.ts";
import { chainError, walletError } from "./errors.ts";
import { gasShortageError } from "./giver.ts";
import { chainOf, type MarketWallet } from "./network-client.ts";
import {
  type Clients,
  isOutage,
  MINE_TIMEOUT_MS,
  type OnSigned,
  type PreparedTransaction,
  sendUntilMined,
} from "./pending.ts";
import {
  checkWalletRequest,
  describeWalletOutcome,
  findSentDespiteError,
  type WalletOutcome,
  type WalletRequest,
  type WalletTracker,
} from "./wallet-request.ts";

/** A mined transaction. */
export interface SentTransaction {
  readonly hash: Hex;
  readonly gasUsed: bigint;
  readonly block: bigint;
}

/** Maximum number of attempts to send a call when other transactions keep taking its nonce. */
const MAX_TRIES = 10;
const RETRY_DELAY_MS = 100;
/** How long to wait for an RPC to catch up with the block of a receipt that it returned, in milliseconds. */
const MAX_RPC_LAG_MS = 15_000;
const MAX_WALLET_POLL_MS = 2_000;

const GAS_JITTER_RANGE = 4_096;
let extraGas = Math.floor(Math.random() * GAS_JITTER_RANGE);

/** Varies the gas limit, so that the chain does not take two identical calls for one transaction. Unused gas costs nothing. */
const nextGasJitter = (): bigint => BigInt(extraGas++ % GAS_JITTER_RANGE);

/** Clients that simulate and send a market's calls, and wait for them. */
export interface Sender {
  readonly client: PublicClient;
  readonly network: Network;
  readonly wallet: MarketWallet | undefined;
  readonly walletTracker?: WalletTracker | undefined;
  /** Set only for the transaction that completes a payment: see `Payments`. */
  readonly onSigned?: OnSigned | undefined;
}

/** Returns a market's clients. */
export function senderOf(market: Omit<Sender, "client"> & { readonly publicClient: PublicClient }): Sender {
  return { client: market.publicClient, network: market.network, wallet: market.wallet };
}

type WriteFunctionName<abi extends Abi> = ContractFunctionName<abi, "nonpayable" | "payable">;

interface Call<abi extends Abi, name extends WriteFunctionName<abi>> {
  address: Address;
  abi: abi;
  functionName: name & ConfirmableFunction;
  args: ContractFunctionArgs<abi, "nonpayable" | "payable", name>;
  /** Coin to send with the call, in wei. */
  value?: bigint;
}

/** Simulates a call, sends it, and waits until it is mined. `what` names the action in errors, such as "stop the run". */
export function send<const abi extends Abi, name extends WriteFunctionName<abi>>(
  sender: Sender,
  what: string,
  call: Call<abi, name>,
  /** An earlier transaction that this call depends on. */
  after?: SentTransaction,
): Promise<SentTransaction> {
  return prepareSend(sender, what, call, after)();
}

/** Prefetches the gas estimate, nonce and fees in one round trip. The returned function sends the call, and throws any errors. */
export function prepareSend<const abi extends Abi, name extends WriteFunctionName<abi>>(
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
        gas: gasLimitOf(gas) + nextGasJitter(),
        account,
        chain: chainOf(network),
      };
      if (account.type !== "local") {
        const action = { what, to: call.address, effect: effectOf(call, account.address) };
        return await sendThroughWallet(sender, action, () => wallet.sendTransaction(request));
      }
      return await confirmReceipt(
        sender,
        what,
        await sendWithNonceRetry({ ...sender, wallet }, what, request, first),
      );
    } catch (cause) {
      throw await transactionError(sender, what, cause, { estimated, value: call.value });
    }
  };
}

/** Has an external wallet send a request, and waits for its effect on the chain. `submit` returns the wallet's id for it. */
export async function sendThroughWallet(
  sender: Sender,
  action: Pick<WalletRequest, "what" | "to" | "effect">,
  submit: () => Promise<string>,
): Promise<SentTransaction> {
  const { client, walletTracker = timeLimitedTracker(sender) } = sender;
  const { what } = action;
  const from = requireWallet(sender, what).account.address;
  const nextBlock = Number(await client.getBlockNumber({ cacheTime: 0 })) + 1;
  const request = { ...action, from, nextBlock };
  const outcome = await walletTracker(request, () =>
    submit().catch((cause: unknown) => recoverFromWalletError(sender, request, cause)),
  );
  if (outcome.state === "done") return confirmReceipt(sender, what, outcome.receipt);
  const message = describeWalletOutcome(what, outcome.state);
  if (outcome.state === "pending")
    throw new DekuperError("TRANSACTION_STUCK", message, {
      details: { id: outcome.request.id },
      hint: "The wallet can still execute it, for example after other owners have signed. Check there before you send it again.",
      retryable: false,
    });
  const { transactionHash: hash, blockNumber: block, gasUsed } = outcome.receipt ?? {};
  throw new DekuperError("TRANSACTION_REVERTED", message, {
    details: { hash, block, gasUsed },
    hint: "You can send it again.",
    retryable: outcome.state === "failed",
  });
}

/** Rethrows a wallet's error, unless the chain shows that the wallet has sent the request. Then returns its hash. */
async function recoverFromWalletError(sender: Sender, request: WalletRequest, cause: unknown): Promise<Hex> {
  const { what } = request;
  const error = walletError(cause, what, sender.network);
  if (error.code !== "TRANSACTION_REVERTED" || error.details.error !== undefined) throw error;
  const pace = { everyMs: sender.client.pollingInterval, forMs: MINE_TIMEOUT_MS, mayPass: isOutage };
  const hash = await retry(() => findSentDespiteError(sender, request), pace).catch(() => undefined);
  if (hash === undefined) throw error; // its hint asks the user to look at the wallet's activity
  return hash;
}

function timeLimitedTracker(sender: Sender): WalletTracker {
  return async (unsent, submit) => {
    let request: WalletRequest = { ...unsent, id: await submit() };
    const check = async (): Promise<WalletOutcome | undefined> => {
      const outcome = await checkWalletRequest(sender, request);
      if (outcome.state !== "pending") return outcome;
      ({ request } = outcome);
      return undefined;
    };
    const everyMs = backoff(sender.client.pollingInterval, MAX_WALLET_POLL_MS);
    return (await poll(check, { everyMs, forMs: MINE_TIMEOUT_MS })) ?? { state: "pending", request };
  };
}

/** Like `send`, for a local key's plain transfer of `value` wei, which may carry EIP-7702 authorizations. */
export async function sendTransfer(
  sender: Sender,
  what: string,
  transfer: { to: Address; value: bigint; gas?: bigint; authorizationList?: SignedAuthorization[] },
): Promise<SentTransaction> {
  const { client, network } = sender;
  const wallet = requireWallet(sender, what);
  const { account } = wallet;
  try {
    const gas =
      transfer.gas ??
      gasLimitOf(await client.estimateGas({ ...transfer, account: account.address })) + nextGasJitter();
    const request = { ...transfer, gas, account, chain: chainOf(network) };
    return await confirmReceipt(
      sender,
      what,
      await sendWithNonceRetry({ ...sender, wallet }, what, request, {}),
    );
  } catch (cause) {
    throw await transactionError(sender, what, cause, transfer);
  }
}

/** Like `chainError`, but if the account is short of coin, the error gives its address and the amount. `value` is in wei. */
export async function transactionError(
  sender: Sender,
  what: string,
  cause: unknown,
  { estimated, value = 0n }: { readonly estimated?: bigint | undefined; readonly value: bigint | undefined },
): Promise<DekuperError> {
  const { client, network } = sender;
  const error = chainError(cause, what, network);
  const isLack = error.code === "INSUFFICIENT_GAS";
  // Sending more coin than the key holds already fails in gas estimation, with a message that differs between RPCs.
  if (error.code === "TRANSACTION_STUCK" || (!isLack && (estimated !== undefined || value === 0n)))
    return error;
  const account = requireWallet(sender, what).account.address;
  const [has = 0n, prices] = await Promise.all([
    client.getBalance({ address: account }),
    readGasPrices(client, network.deployment),
  ]).catch(() => []);
  if (prices === undefined || (!isLack && has >= value)) return error;
  const needs = value + coinToSend(estimated ?? gasOf("deposit", prices), prices);
  return gasShortageError(sender, what, { account, has, needs }, cause);
}

/** Reads the nonce and fees in parallel, which viem would do in sequence. Leaves them to viem on failure, or without EIP-1559. */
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
  // Like geth, allow for the base fee to double before the transaction is mined.
  const maxFeePerGas = 2n * block.baseFeePerGas + maxPriorityFeePerGas;
  return { type: "eip1559", chainId: chain.id, nonce, maxFeePerGas, maxPriorityFeePerGas };
}

/** Signs and sends a transaction, and waits for it. Retries if another process takes its nonce, or the RPC's nonce was stale. */
async function sendWithNonceRetry(
  clients: Clients & Pick<Sender, "onSigned">,
  what: string,
  request: object,
  first: object,
): Promise<TransactionReceipt> {
  const { wallet } = clients;
  for (let tries = 0; tries < MAX_TRIES; await pause(++tries * RETRY_DELAY_MS)) {
    const known = tries === 0 ? { ...request, ...first } : request;
    const prepared = (await wallet.prepareTransactionRequest(known as never)) as PreparedTransaction;
    const receipt = await sendUntilMined(clients, what, prepared, clients.onSigned).catch(
      (error: unknown) => {
        if (!isNonceTaken(error)) throw error;
      },
    );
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

/** Throws if a transaction reverted. Otherwise waits until reads reflect it, since public RPCs return the receipt earlier. */
export async function confirmReceipt(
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
  // The transaction has succeeded, so a failure of this read must not reach the caller.
  const head = () => client.getBlockNumber({ cacheTime: 0 }).catch(() => block);
  for (const until = Date.now() + MAX_RPC_LAG_MS; (await head()) < block && Date.now() < until;)
    await pause(client.pollingInterval);
  return { hash, gasUsed, block };
}

export function requireWallet(sender: Pick<Sender, "wallet">, what: string): MarketWallet {
  if (sender.wallet !== undefined) return sender.wallet;
  throw new DekuperError("NOT_ALLOWED", `A key is needed to ${what}.`);
}
