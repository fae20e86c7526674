import { DekuperError } from "@dekuper/protocol";
import {
  type Address,
  type Hex,
  isAddressEqual,
  keccak256,
  type PublicClient,
  type Transaction,
  type TransactionReceipt,
  TransactionReceiptNotFoundError,
} from "viem";
import { pause } from "../base/clock.ts";
import type { MarketWallet } from "./network-client.ts";

/** A transaction with its nonce and fees, as returned by `prepareTransactionRequest`. Fees are in wei per gas. */
export interface PreparedTransaction {
  readonly nonce: number;
  readonly gasPrice?: bigint | undefined;
  readonly maxFeePerGas?: bigint | undefined;
  readonly maxPriorityFeePerGas?: bigint | undefined;
}

/** Maximum time to wait until a transaction is mined, in milliseconds. */
export const MINE_TIMEOUT_MS = 120_000;
/** Time after which a transaction is signed again with higher fees, in milliseconds. */
export const REPLACE_AFTER_MS = 20_000;
/** Number of polls between checks whether another transaction has used the nonce. */
const POLLS_PER_NONCE_CHECK = 4;
export const NONCE_SEARCH_BLOCKS = 64n;
/** Raises a fee by an eighth. RPCs only accept a replacement transaction that pays at least 10% more. */
const bumpFee = (fee: bigint): bigint => fee + fee / 8n + 1n;

export interface Clients {
  readonly client: PublicClient;
  readonly wallet: MarketWallet;
}

/**
 * Waits for the receipt of a transaction sent with a local key, and resends it with higher fees while it is stuck. All
 * versions share a nonce, so at most one is mined. Returns undefined if an unrelated transaction used that nonce. Throws
 * `TRANSACTION_STUCK` on timeout.
 */
export async function waitForReceipt(
  clients: Clients,
  what: string,
  first: PreparedTransaction,
  hash: Hex,
): Promise<TransactionReceipt | undefined> {
  const { client, wallet } = clients;
  const hashes = [hash];
  let sent = first;
  const began = Date.now();
  for (let replaced = 0, polls = 1; ; polls++, await pause(client.pollingInterval)) {
    const receipts = await Promise.all(hashes.map((one) => findReceipt(client, one)));
    const receipt = receipts.find((one) => one !== undefined);
    if (receipt !== undefined) return receipt;
    const taker =
      polls % POLLS_PER_NONCE_CHECK === 0
        ? await findTransactionByNonce(client, wallet.account.address, sent.nonce)
        : undefined;
    if (taker !== undefined && !hashes.includes(taker.hash)) return undefined;
    const waitedMs = Date.now() - began;
    if (waitedMs > MINE_TIMEOUT_MS)
      throw new DekuperError("TRANSACTION_STUCK", `The transaction to ${what} was not mined in time.`, {
        details: { txHash: hashes.at(-1), nonce: sent.nonce },
        hint: "It may still be mined. Look at your balance and your runs before you try again.",
      });
    if (waitedMs < (replaced + 1) * REPLACE_AFTER_MS) continue;
    replaced++;
    sent = await withHigherFees(client, sent);
    const serializedTransaction = await wallet.signTransaction(sent as never);
    hashes.push(keccak256(serializedTransaction));
    // A rejection is harmless: an earlier version has been mined in the meantime, or is still pending.
    await wallet.sendRawTransaction({ serializedTransaction }).catch(() => undefined);
    if (replaced > 1) await cancelEarlierTransactions(clients, sent).catch(() => undefined);
  }
}

export async function findReceipt(client: PublicClient, hash: Hex): Promise<TransactionReceipt | undefined> {
  return client.getTransactionReceipt({ hash }).catch((error: unknown) => {
    if (error instanceof TransactionReceiptNotFoundError) return undefined;
    throw error;
  });
}

/**
 * Searches recent blocks for an account's transaction with this nonce. An RPC's receipts may lag, so a missing one proves
 * nothing.
 */
export async function findTransactionByNonce(
  client: PublicClient,
  address: Address,
  nonce: number,
): Promise<Transaction | undefined> {
  if ((await client.getTransactionCount({ address })) <= nonce) return undefined;
  const head = await client.getBlockNumber({ cacheTime: 0 });
  for (let blockNumber = head; blockNumber > 0n && blockNumber > head - NONCE_SEARCH_BLOCKS; blockNumber--) {
    const block = await client.getBlock({ blockNumber, includeTransactions: true }).catch(() => undefined);
    const found = block?.transactions.find((one) => one.nonce === nonce && isAddressEqual(one.from, address));
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Raises the fees enough for a replacement, or to the chain's current fees if those are higher. */
async function withHigherFees(client: PublicClient, sent: PreparedTransaction): Promise<PreparedTransaction> {
  const type = sent.gasPrice === undefined ? "eip1559" : "legacy";
  const current: Omit<PreparedTransaction, "nonce"> = await client.estimateFeesPerGas({
    type,
    chain: client.chain,
  });
  const fees = (["gasPrice", "maxFeePerGas", "maxPriorityFeePerGas"] as const).flatMap((name) => {
    const [before, now = 0n] = [sent[name], current[name]];
    return before === undefined ? [] : [[name, now > bumpFee(before) ? now : bumpFee(before)]];
  });
  return { ...sent, ...Object.fromEntries(fees) };
}

/**
 * Replaces the key's earlier pending transactions with empty ones. A process that has exited may have left a stuck
 * transaction behind, which blocks all later ones, including a `stop`.
 */
async function cancelEarlierTransactions(
  { client, wallet }: Clients,
  sent: PreparedTransaction,
): Promise<void> {
  const { address } = wallet.account;
  const empty = { to: address, data: undefined, value: 0n, gas: undefined };
  for (let nonce = await client.getTransactionCount({ address }); nonce < sent.nonce; nonce++)
    await wallet.sendTransaction({ ...sent, ...empty, nonce } as never);
}
