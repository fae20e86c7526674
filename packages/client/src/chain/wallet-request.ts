/**
 * Finds out what became of a request to an external wallet, such as MetaMask or Safe.
 *
 * The id that a wallet returns proves nothing. A Safe returns a hash of its own, may wait days for other owners, and its
 * transaction can succeed although the call inside it fails. Other wallets replace a transaction to speed it up or to
 * cancel it. So only the market's RPC can show that a request is done, and the wallet merely says where to look. A request
 * without evidence stays pending, because a false failure would invite a second payment.
 */

import {
  type Address,
  concat,
  type Hex,
  isAddressEqual,
  isHash,
  keccak256,
  type RpcTransaction,
  type RpcTransactionReceipt,
  type TransactionReceipt,
  withTimeout,
} from "viem";
import { type Effect, showsEffect } from "./effects.ts";
import { type ChainAccess, scanLogs } from "./logs.ts";
import type { MarketWallet } from "./network-client.ts";
import { findOldBlockAfterNonce, findReceipt, findTransactionByNonce, untilPendingMined } from "./pending.ts";

/** All that is needed to follow a request. It is plain JSON, so that a page can store it. */
export interface WalletRequest {
  /** The action, such as "withdraw". */
  readonly what: string;
  readonly from: Address;
  readonly to: Address;
  /** Undefined for a plain transfer of gas. */
  readonly effect?: Effect | undefined;
  /** The first block that remains to be searched for the effect. */
  readonly nextBlock: number;
  /** The wallet's answer, once it has given one. */
  readonly id?: string | undefined;
  /** Set once `id` is known to be an ordinary transaction. `call` is the hash of its recipient and data. */
  readonly signed?: { readonly nonce: number; readonly call: Hex } | undefined;
}

export type WalletOutcome =
  | { readonly state: "done"; readonly receipt: TransactionReceipt }
  | { readonly state: "failed" | "cancelled"; readonly receipt?: TransactionReceipt }
  | { readonly state: "pending"; readonly request: WalletRequest };

/** Sends a request by calling `submit`, which returns the wallet's id for it, and waits for the outcome. */
export type WalletTracker = (request: WalletRequest, submit: () => Promise<string>) => Promise<WalletOutcome>;

interface Access extends ChainAccess {
  readonly wallet: MarketWallet | undefined;
}

const WALLET_TIMEOUT_MS = 5_000;
/** The newest blocks are searched again, because an RPC's logs can lag behind its head. */
const RESCANNED_BLOCKS = 8;
const MAX_LOG_PAGES_PER_CHECK = 20;
/** EIP-5792: the wallet has dropped the calls. Higher codes mean that they failed on the chain. */
const STATUS_DROPPED = 400;

/** Checks a request once. If it is still pending, pass the returned request to the next check. Never throws. */
export async function checkWalletRequest(access: Access, known: WalletRequest): Promise<WalletOutcome> {
  let request = known;
  try {
    const { id } = request;
    const receipt = id !== undefined && isHash(id) ? await findReceipt(access.client, id) : undefined;
    if (receipt !== undefined) return await judgeReceipt(access, request, receipt, true);
    request = { ...request, signed: request.signed ?? (await readSigned(access, request)) };
    return await (request.signed
      ? checkByNonce(access, request, request.signed)
      : checkByWallet(access, request));
  } catch {
    // An outage says nothing about the request.
    return { state: "pending", request };
  }
}

/**
 * A wallet that loses its RPC's answer reports an error, although it has sent the transaction. Returns the hash of such a
 * transaction, or undefined if the request has had no effect. Throws if the chain cannot be read.
 */
export async function findSentDespiteError(access: Access, request: WalletRequest): Promise<Hex | undefined> {
  await untilPendingMined(access.client, request.from);
  const outcome = await searchLogs(access, request);
  return outcome.state === "done" ? outcome.receipt.transactionHash : undefined;
}

export function describeWalletOutcome(what: string, state: WalletOutcome["state"]): string {
  const endings = {
    done: "is confirmed on the chain",
    pending: "has not taken effect yet",
    cancelled: "was cancelled or replaced in the wallet",
    failed: "failed on the chain, and had no effect",
  };
  return `The request to ${what} ${endings[state]}.`;
}

/** `isSameCall` is true if the transaction is the one that the wallet signed, apart from its fees. */
async function judgeReceipt(
  { client }: Access,
  { from, to, effect }: WalletRequest,
  receipt: TransactionReceipt,
  isSameCall: boolean,
): Promise<WalletOutcome> {
  const hasEffect = async (): Promise<boolean> => {
    // A direct call cannot fail without reverting, and it may rightly emit nothing, such as a second stop.
    if (isSameCall && receipt.to && isAddressEqual(receipt.to, to) && isAddressEqual(receipt.from, from))
      return true;
    // The amount is not compared here, since a token may take a fee from it.
    if (effect) return receipt.logs.some((log) => showsEffect(log, to, { topics: effect.topics }));
    const gasAt = (blockNumber: bigint): Promise<bigint> => client.getBalance({ address: to, blockNumber });
    return (await gasAt(receipt.blockNumber)) > (await gasAt(receipt.blockNumber - 1n));
  };
  return { state: receipt.status === "success" && (await hasEffect()) ? "done" : "failed", receipt };
}

const callHashOf = ({ to, input }: Pick<RpcTransaction, "to" | "input">): Hex =>
  keccak256(concat([to ?? "0x", input]));

async function readSigned(access: Access, { id, from }: WalletRequest): Promise<WalletRequest["signed"]> {
  if (id === undefined || !isHash(id)) return undefined;
  const method = "eth_getTransactionByHash";
  const found =
    (await access.client.request({ method, params: [id] })) ??
    (await askWallet<RpcTransaction>(access, method, [id]));
  // Safe's provider makes up a transaction with nonce 0, which has no signature.
  if (!found || !Number(found.r) || !isAddressEqual(found.from, from)) return undefined;
  return { nonce: Number(found.nonce), call: callHashOf(found) };
}

/** An ordinary transaction is decided by the one that is mined with its nonce. */
async function checkByNonce(
  access: Access,
  request: WalletRequest,
  { nonce, call }: NonNullable<WalletRequest["signed"]>,
): Promise<WalletOutcome> {
  const { client } = access;
  const address = request.from;
  if ((await client.getTransactionCount({ address })) <= nonce) return { state: "pending", request };
  const mined = await findTransactionByNonce(client, address, nonce);
  if (mined !== undefined) {
    const receipt = await client.getTransactionReceipt({ hash: mined.hash });
    if (callHashOf(mined) === call) return judgeReceipt(access, request, receipt, true);
    const { to, effect } = request;
    const isDone = effect !== undefined && receipt.logs.some((log) => showsEffect(log, to, effect));
    return { state: isDone ? "done" : "cancelled", receipt };
  }
  // Either the RPC's blocks lag, or the nonce was used long ago, while nobody was watching.
  const block = await findOldBlockAfterNonce(client, address, nonce);
  return searchLogs(access, request, block ? { state: "cancelled", block: Number(block) } : undefined);
}

interface CallsStatus {
  readonly status: number | string;
  readonly receipts?: readonly (RpcTransactionReceipt | null)[];
}

/** Any other id can be resolved only by the wallet. If it does not, the effect is searched for. */
async function checkByWallet(access: Access, request: WalletRequest): Promise<WalletOutcome> {
  const { id } = request;
  if (id === undefined) return searchLogs(access, request);
  const calls = await askWallet<CallsStatus>(access, "wallet_getCallsStatus", [id]);
  const claimed =
    calls?.receipts?.at(-1) ??
    (await askWallet<RpcTransactionReceipt>(access, "eth_getTransactionReceipt", [id]));
  // Safe's provider puts its own hash into the receipt, but not into the logs.
  const hash = claimed?.logs?.[0]?.transactionHash ?? claimed?.transactionHash;
  const receipt = hash && (await findReceipt(access.client, hash));
  if (receipt) return judgeReceipt(access, request, receipt, false);
  const status = Number(calls?.status);
  const hasEnded = status >= STATUS_DROPPED || Boolean(claimed?.blockNumber && claimed.status === "0x0");
  if (!hasEnded) return searchLogs(access, request);
  // A wallet may also call a batch dropped that it has sped up, so its word counts only if the logs agree.
  const block = Number((await askWallet<Hex>(access, "eth_blockNumber", [])) ?? 0);
  return searchLogs(access, request, { state: status === STATUS_DROPPED ? "cancelled" : "failed", block });
}

/** Searches new blocks for the effect. `otherwise` is the outcome if there is none, once the RPC has reached its block. */
async function searchLogs(
  access: Access,
  request: WalletRequest,
  otherwise?: { readonly state: "failed" | "cancelled"; readonly block: number },
): Promise<WalletOutcome> {
  const { client } = access;
  const { to, effect, nextBlock } = request;
  const pendingFrom = (block: number): WalletOutcome => ({
    state: "pending",
    request: { ...request, nextBlock: Math.max(nextBlock, block) },
  });
  const head = Number(await client.getBlockNumber({ cacheTime: 0 }));
  const filters = effect ? [effect.topics.map((topic) => topic ?? undefined)] : [];
  let pages = 0;
  for await (const page of scanLogs(access, filters, [nextBlock, head], [to])) {
    const hash = page.logs.find((log) => effect && showsEffect(log, to, effect))?.transactionHash;
    if (hash) return { state: "done", receipt: await client.getTransactionReceipt({ hash }) };
    if (++pages === MAX_LOG_PAGES_PER_CHECK) return pendingFrom(page.to - RESCANNED_BLOCKS);
  }
  return otherwise && head >= otherwise.block
    ? { state: otherwise.state }
    : pendingFrom(head - RESCANNED_BLOCKS);
}

/** Returns undefined if the wallet is gone, silent, or does not know the method. */
async function askWallet<Answer>(
  { wallet }: Access,
  method: string,
  params: readonly string[],
): Promise<Answer | undefined> {
  const ask = async (): Promise<unknown> => wallet?.request({ method, params } as never, { retryCount: 0 });
  const answer = await withTimeout(ask, { timeout: WALLET_TIMEOUT_MS }).catch(() => undefined);
  return (answer ?? undefined) as Answer | undefined;
}
