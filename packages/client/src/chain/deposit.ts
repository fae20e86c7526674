import { DekuperError, demoDollarAbi, formatAmount, paymentEscrowAbi } from "@dekuper/protocol";
import { type Address, BaseError, encodeFunctionData } from "viem";
import { getCapabilities, sendCalls } from "viem/actions";
import { readFunds, type TokenInfo } from "./account.ts";
import { type ConfirmableCall, effectOf } from "./effects.ts";
import { failedTo } from "./errors.ts";
import { chainOf, type MarketWallet } from "./network-client.ts";
import type { PaymentOptions } from "./payments.ts";
import { signPermit } from "./permit.ts";
import { requireReceiver } from "./receiver.ts";
import {
  requireWallet,
  type Sender,
  type SentTransaction,
  send,
  sendThroughWallet,
  transactionError,
} from "./send.ts";

export interface DepositOptions extends PaymentOptions {
  /** The account to credit. Default: the wallet's own. */
  readonly to?: Address | undefined;
  /** Coin to send to the credited account for gas, in wei. Default: 0. */
  readonly coin?: bigint | undefined;
  /** True to mint the tokens that the wallet lacks. Only the demo token of a local network allows that. */
  readonly mints?: boolean | undefined;
}

/**
 * Error codes that mean a batch was not sent: the user declined the wallet upgrade, the wallet cannot batch, or it does not
 * understand this version of EIP-5792.
 */
const BATCH_REFUSED_CODES: readonly unknown[] = [5750, 5760, 4200, -32601, -32602];

/**
 * Deposits tokens from the wallet into an account's balance, with as few wallet prompts as possible: one if the wallet can
 * batch calls (EIP-5792), otherwise two.
 */
export async function deposit(
  sender: Sender,
  token: TokenInfo,
  amount: bigint,
  options: DepositOptions = {},
): Promise<SentTransaction> {
  const wallet = requireWallet(sender, "deposit");
  const owner = wallet.account.address;
  const { network, client } = sender;
  requireReceiver(network, options.to ?? owner);
  const escrow = { address: network.deployment.paymentEscrow, abi: paymentEscrowAbi } as const;
  const dollars = { address: network.deployment.token, abi: demoDollarAbi } as const;
  const [funds, allowance] = await Promise.all([
    readFunds(client, network, owner),
    client.readContract({ ...dollars, functionName: "allowance", args: [owner, escrow.address] }),
  ]).catch(failedTo("read the account", network));
  const isShort = funds.tokens < amount;
  if (isShort && options.mints !== true) {
    throw new DekuperError(
      "INSUFFICIENT_FUNDS",
      `${owner} holds ${formatAmount(funds.tokens, token)}; ${formatAmount(amount, token)} are to be deposited.`,
      {
        details: { account: owner, has: funds.tokens, needs: amount },
        hint: `Send ${token.symbol} to ${owner}, or deposit less.`,
      },
    );
  }
  const value = options.coin ?? 0n;
  const call = { ...escrow, functionName: "deposit", args: [options.to ?? owner, amount], value } as const;
  const approval = { ...dollars, functionName: "approve", args: [escrow.address, amount] } as const;
  const mint = { ...dollars, functionName: "mint", args: [owner, amount - funds.tokens] } as const;
  if ((isShort || allowance < amount) && (await canBatch(sender, wallet))) {
    const sent = await sendBatch(sender, wallet, [...(isShort ? [mint] : []), approval], call);
    if (sent !== undefined) return sent;
  }
  const payer = { ...sender, onSigned: options.onSigned };
  let last = isShort ? await send(sender, "mint demo tokens", mint) : undefined;
  if (allowance < amount) {
    const permit = await signPermit(sender, amount);
    if (permit !== undefined) {
      const args = [options.to ?? owner, amount, permit.deadline, permit.v, permit.r, permit.s] as const;
      return send(payer, "deposit", { ...escrow, functionName: "depositWithPermit", args, value }, last);
    }
    last = await send(sender, "approve the deposit", approval);
  }
  return send(payer, "deposit", call, last);
}

export async function withdraw(sender: Sender, amount: bigint, to: Address): Promise<SentTransaction> {
  const escrow = { address: sender.network.deployment.paymentEscrow, abi: paymentEscrowAbi } as const;
  requireReceiver(sender.network, to);
  return send(sender, "withdraw", { ...escrow, functionName: "withdraw", args: [to, amount] });
}

/** Tells whether the wallet can send several calls after one confirmation. */
async function canBatch({ network }: Sender, wallet: MarketWallet): Promise<boolean> {
  if (wallet.account.type !== "json-rpc") return false;
  const { chainId } = network.deployment;
  const capabilities = await getCapabilities(wallet, { chainId }).catch(() => undefined);
  const { status } = capabilities?.atomic ?? {};
  // Safe's provider uses the name from an earlier draft of EIP-5792.
  return status === "supported" || status === "ready" || capabilities?.atomicBatch?.supported === true;
}

/** Sends the calls as one atomic batch. Returns undefined if the wallet turns out not to support that. */
async function sendBatch(
  sender: Sender,
  wallet: MarketWallet,
  preparations: readonly ConfirmableCall[],
  payment: ConfirmableCall & { readonly value: bigint },
): Promise<SentTransaction | undefined> {
  const { account } = wallet;
  const calls = [...preparations, payment].map((call) => ({
    to: call.address,
    data: encodeFunctionData(call as never),
    value: call === payment ? payment.value : 0n,
  }));
  const batch = { account, chain: chainOf(sender.network), forceAtomic: true, calls };
  const action = { what: "deposit", to: payment.address, effect: effectOf(payment, account.address) };
  try {
    return await sendThroughWallet(sender, action, async () => (await sendCalls(wallet, batch)).id);
  } catch (error) {
    const { cause } = error as Error;
    const isNoBatch = (one: unknown) =>
      BATCH_REFUSED_CODES.includes((one as { code?: unknown } | null)?.code);
    if (cause instanceof BaseError && cause.walk(isNoBatch) !== null) return undefined;
    throw await transactionError(sender, "deposit", error, payment);
  }
}
