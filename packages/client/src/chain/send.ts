import { DekuperError, type Network } from "@dekuper/protocol";
import {
  type Abi,
  type Address,
  BaseError,
  type ContractFunctionArgs,
  type ContractFunctionName,
  type Hex,
  NonceTooLowError,
  type PublicClient,
} from "viem";
import { chainError } from "./errors.ts";
import { chainOf, type MarketWallet } from "./network-client.ts";

/** A mined transaction. */
export interface SentTransaction {
  readonly hash: Hex;
  readonly gasUsed: bigint;
  readonly block: bigint;
}

/** Maximum time to wait until a transaction is mined, in milliseconds. */
const MINE_TIMEOUT_MS = 120_000;

/** How often to send a call whose nonce others take. */
const MAX_TRIES = 10;

/** Clients that simulate and send a market's calls, and wait for them. */
export interface Sender {
  readonly client: PublicClient;
  readonly network: Network;
  readonly wallet: MarketWallet | undefined;
}

/** Simulates a call, sends it, and waits until it is mined. `what` completes "refuses to ..." in errors. */
export async function send<
  const abi extends Abi,
  name extends ContractFunctionName<abi, "nonpayable" | "payable">,
>(
  sender: Sender,
  what: string,
  call: {
    address: Address;
    abi: abi;
    functionName: name;
    args: ContractFunctionArgs<abi, "nonpayable" | "payable", name>;
    /** Wei. */
    value?: bigint;
  },
): Promise<SentTransaction> {
  const wallet = requireWallet(sender, what);
  const { client, network } = sender;
  const { account } = wallet;
  try {
    const estimated = await client.estimateContractGas({ ...call, account } as never);
    const hash = await write(wallet, {
      ...(call as object),
      // A storage slot that does not change in the estimated block may change in the next, which costs more.
      gas: (estimated * 5n) / 4n,
      account,
      chain: chainOf(network),
    });
    return await mined(sender, what, hash);
  } catch (cause) {
    throw chainError(cause, what, network);
  }
}

/** Signs and sends a call. Tries again if another command with the same key has taken its nonce meanwhile. */
async function write(wallet: MarketWallet, call: object): Promise<Hex> {
  for (let tries = 1; ; tries++) {
    try {
      return await wallet.writeContract(call as never);
    } catch (error) {
      if (tries === MAX_TRIES || wallet.account.type !== "local" || !isNonceTaken(error)) throw error;
    }
  }
}

function isNonceTaken(error: unknown): boolean {
  if (!(error instanceof BaseError)) return false;
  const isIt = (cause: unknown) =>
    cause instanceof NonceTooLowError || /replacement transaction underpriced/i.test(`${cause}`);
  return error.walk(isIt) !== null;
}

/** Waits until a transaction is mined, and checks that it did what it was sent for. */
export async function mined({ client }: Sender, what: string, hash: Hex): Promise<SentTransaction> {
  const receipt = await client.waitForTransactionReceipt({ hash, timeout: MINE_TIMEOUT_MS });
  if (receipt.status === "reverted") {
    throw new DekuperError(
      "TRANSACTION_REVERTED",
      `The transaction to ${what} was mined but reverted: the chain changed between simulation and block.`,
      { details: { hash, block: receipt.blockNumber, gasUsed: receipt.gasUsed }, retryable: true },
    );
  }
  return { hash: receipt.transactionHash, gasUsed: receipt.gasUsed, block: receipt.blockNumber };
}

export function requireWallet(sender: Pick<Sender, "wallet">, what: string): MarketWallet {
  if (sender.wallet !== undefined) return sender.wallet;
  throw new DekuperError("NOT_ALLOWED", `A key is needed to ${what}.`);
}
