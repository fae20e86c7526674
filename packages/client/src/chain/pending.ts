import { DekuperError, rpcFaultOf } from "@dekuper/protocol";
import {
  type Address,
  BaseError,
  type Hex,
  isAddressEqual,
  keccak256,
  type LocalAccount,
  type PublicClient,
  type Transaction,
  type TransactionReceipt,
  TransactionReceiptNotFoundError,
} from "viem";
import { getTransactionError } from "viem/utils";
import { pause } from "../base/clock.ts";
import { poll } from "../base/polling.ts";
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
const NONCE_SEARCH_BLOCKS = 64n;
/** Raises a fee by an eighth. RPCs only accept a replacement transaction that pays at least 10% more. */
const bumpFee = (fee: bigint): bigint => fee + fee / 8n + 1n;

export interface Clients {
  readonly client: PublicClient;
  readonly wallet: MarketWallet;
}

/** The versions of one transaction, which differ in their fees. They share a nonce, so at most one is mined. */
export interface SignedVersions {
  readonly nonce: number;
  readonly hashes: readonly Hex[];
}

/** Called before each version of a transaction is broadcast, and without a value once none of them can take effect. */
export type OnSigned = (signed?: SignedVersions) => void;

/**
 * Signs a transaction with a local key, broadcasts it, and waits for its receipt. Resends it with higher fees while it is
 * stuck. Returns undefined if an unrelated transaction has used its nonce.
 *
 * Once it may have reached the chain, an outage of the RPC is no failure, because that would invite a second payment. The
 * only error is then `TRANSACTION_STUCK`, on timeout.
 */
export async function sendUntilMined(
  clients: Clients,
  what: string,
  first: PreparedTransaction,
  onSigned?: OnSigned,
): Promise<TransactionReceipt | undefined> {
  const { client, wallet } = clients;
  const account = wallet.account as LocalAccount;
  let signed: SignedVersions = { nonce: first.nonce, hashes: [] };
  const sign = async (transaction: PreparedTransaction): Promise<Hex> => {
    const serialized = await account.signTransaction(transaction as never);
    signed = { ...signed, hashes: [...signed.hashes, keccak256(serialized)] };
    onSigned?.(signed);
    return serialized;
  };
  /** The version that no RPC has answered yet. */
  let unanswered: Hex | undefined = await sign(first);
  const broadcast = async (): Promise<void> => {
    try {
      if (unanswered !== undefined) await wallet.sendRawTransaction({ serializedTransaction: unanswered });
      unanswered = undefined;
    } catch (error) {
      if (isOutage(error)) return;
      unanswered = undefined;
      throw error instanceof BaseError ? getTransactionError(error, { ...first, account } as never) : error;
    }
  };
  await broadcast().catch(async (rejection: unknown) => {
    // A gateway can report an error of its own after it has passed the transaction on.
    const lookup = client.request({ method: "eth_getTransactionByHash", params: [signed.hashes[0] as Hex] });
    if (await lookup.then(Boolean, isOutage)) return;
    onSigned?.();
    throw rejection;
  });
  let sent = first;
  let replaced = 0;
  const began = Date.now();
  const look = async (polls: number): Promise<TransactionReceipt | "replaced" | undefined> => {
    const outcome = await (polls % POLLS_PER_NONCE_CHECK === 0
      ? findOutcome(client, account.address, signed)
      : findAnyReceipt(client, signed));
    if (outcome !== undefined) return outcome;
    const isStuck = unanswered === undefined && Date.now() - began >= (replaced + 1) * REPLACE_AFTER_MS;
    if (isStuck) {
      sent = await withHigherFees(client, sent);
      replaced++;
      unanswered = await sign(sent);
    }
    // A rejection is harmless: an earlier version has been mined in the meantime, or is still pending.
    await broadcast().catch(() => undefined);
    if (isStuck && replaced > 1) await cancelEarlierTransactions(clients, sent);
    return undefined;
  };
  for (let polls = 1; ; polls++, await pause(client.pollingInterval)) {
    const outcome = await look(polls).catch(() => undefined); // a failed read says nothing about the transaction
    if (outcome === "replaced" || outcome?.status === "reverted") onSigned?.();
    if (outcome !== undefined) return outcome === "replaced" ? undefined : outcome;
    if (Date.now() - began > MINE_TIMEOUT_MS)
      throw new DekuperError("TRANSACTION_STUCK", `The transaction to ${what} was not confirmed in time.`, {
        details: { txHash: signed.hashes.at(-1), nonce: signed.nonce },
        hint: "It may still take effect. Look at your balance and your runs before you try again.",
      });
  }
}

/** Tells whether the RPC gave no verdict on a request. */
export const isOutage = (error: unknown): boolean => ["away", "busy"].includes(rpcFaultOf(error) ?? "");

/** Returns a transaction's receipt, "replaced" if it can never be mined, or undefined if that is not known yet. */
export async function findOutcome(
  client: PublicClient,
  from: Address,
  signed: SignedVersions,
): Promise<TransactionReceipt | "replaced" | undefined> {
  const { nonce, hashes } = signed;
  const receipt = await findAnyReceipt(client, signed);
  if (receipt !== undefined || (await client.getTransactionCount({ address: from })) <= nonce) return receipt;
  const mined = await findTransactionByNonce(client, from, nonce);
  if (mined !== undefined) return hashes.includes(mined.hash) ? undefined : "replaced";
  if ((await findOldBlockAfterNonce(client, from, nonce)) === undefined) return undefined;
  return (await findAnyReceipt(client, signed)) ?? "replaced";
}

async function findAnyReceipt(
  client: PublicClient,
  { hashes }: SignedVersions,
): Promise<TransactionReceipt | undefined> {
  const receipts = await Promise.all(hashes.map((hash) => findReceipt(client, hash)));
  return receipts.find((receipt) => receipt !== undefined);
}

/**
 * Waits for the transactions of an account that are still on their way, such as those of a killed process, so that the next
 * read sees their effect. Returns false if there are none. Gives up on a stuck one, which the next transaction cancels.
 */
export async function untilPendingMined(client: PublicClient, address: Address): Promise<boolean> {
  const countMined = (): Promise<number> => client.getTransactionCount({ address });
  const [mined, sent] = await Promise.all([
    countMined(),
    client.getTransactionCount({ address, blockTag: "pending" }),
  ]);
  if (sent <= mined) return false;
  await poll(async () => (await countMined()) >= sent, {
    everyMs: client.pollingInterval,
    forMs: REPLACE_AFTER_MS,
  });
  return true;
}

export async function findReceipt(client: PublicClient, hash: Hex): Promise<TransactionReceipt | undefined> {
  return client.getTransactionReceipt({ hash }).catch((error: unknown) => {
    if (error instanceof TransactionReceiptNotFoundError) return undefined;
    throw error;
  });
}

/**
 * If a nonce was used so long ago that no RPC's receipts or logs can lag behind it, returns a block by which it was used.
 * Otherwise returns undefined.
 */
export async function findOldBlockAfterNonce(
  client: PublicClient,
  address: Address,
  nonce: number,
): Promise<bigint | undefined> {
  const blockNumber = (await client.getBlockNumber({ cacheTime: 0 })) - NONCE_SEARCH_BLOCKS / 2n;
  const isOld = blockNumber > 0n && (await client.getTransactionCount({ address, blockNumber })) > nonce;
  return isOld ? blockNumber : undefined;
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
