/**
 * Append-only lists, stored as ERC-20 approvals in the payment token. Each list is owned by a key. Entry n is the amount
 * that this key has approved for the address n + 1, and is written with a permit (ERC-2612). As a result, the key's permit
 * nonce is the list's length, two writers can never take the same position, and any account can pay the gas.
 */
import { DekuperError, demoDollarAbi, readNumbers, rpcFaultOf, voucherOf } from "@dekuper/protocol";
import { type Address, type ContractFunctionParameters, numberToHex } from "viem";
import { failedTo } from "../chain/errors.ts";
import type { Market } from "../chain/market.ts";
import { signPermitAs } from "../chain/permit.ts";
import { type Sender, send } from "../chain/send.ts";
import type { SpendingKey } from "../model/keys.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import { closingKeyOf } from "./allowance-keys.ts";

export type MarketClients = Pick<Market, "publicClient" | "network" | "wallet">;

export const senderOf = ({ publicClient, network, wallet }: MarketClients): Sender => ({
  client: publicClient,
  network,
  wallet,
});

export const tokenContractOf = ({ network }: MarketClients) =>
  ({ address: network.deployment.token, abi: demoDollarAbi }) as const;

const spenderAt = (position: number): Address => numberToHex(position + 1, { size: 20 });

/** Reads the number of entries in a list. If the token does not support permits, every list is empty. */
export async function readListLength(chain: MarketClients, { account }: SpendingKey): Promise<number> {
  const nonce = await chain.publicClient
    .readContract({ ...tokenContractOf(chain), functionName: "nonces", args: [account.address] })
    .catch((cause: unknown) =>
      (rpcFaultOf(cause) ?? "reverted") === "reverted" ? 0n : Promise.reject(cause),
    )
    .catch(failedTo("read the allowances", chain.network));
  return Number(nonce);
}

export function entryCall(
  chain: MarketClients,
  list: SpendingKey,
  position: number,
): ContractFunctionParameters {
  return {
    ...tokenContractOf(chain),
    functionName: "allowance",
    args: [list.account.address, spenderAt(position)],
  };
}

export async function readList(chain: MarketClients, list: SpendingKey): Promise<bigint[]> {
  const length = await readListLength(chain, list);
  const calls = Array.from({ length }, (_, position) => entryCall(chain, list, position));
  return readNumbers(chain.publicClient, calls).catch(failedTo("read the allowances", chain.network));
}

/**
 * Appends an entry to a list that has exactly `position` entries. Returns false if that position is already taken.
 * `chain.wallet` pays the gas. `what` names the action in error messages, after "refuses to".
 */
export async function appendToList(
  chain: MarketClients,
  what: string,
  list: SpendingKey,
  position: number,
  value: bigint,
): Promise<boolean> {
  const sender = senderOf(chain);
  const [owner, spender] = [list.account.address, spenderAt(position)];
  const permit = await signPermitAs(sender, list.account, { spender, value, nonce: BigInt(position) });
  if (permit === undefined)
    throw new DekuperError("VERSION_UNSUPPORTED", "This market's token has no permits (ERC-2612).", {
      hint: "Allowances need them. Let others use keys of their own, and pay in with `dekuper account deposit --from`.",
    });
  const args = [owner, spender, value, permit.deadline, permit.v, permit.r, permit.s] as const;
  try {
    await send(sender, what, { ...tokenContractOf(chain), functionName: "permit", args });
    return true;
  } catch (error) {
    if ((await readListLength(chain, list)) > position) return false;
    throw error;
  }
}

/** Records the allowance's parent on the chain, so that providers that admit the parent admit it too. See `isOpenAllowance`. */
export async function vouchFor(parent: Signer, allowance: SpendingKey): Promise<void> {
  const { market } = parent;
  const voucher = voucherOf(market.network.deployment, allowance.account.address);
  const closer = BigInt(closingKeyOf(allowance).account.address);
  const token = tokenContractOf(market);
  const noted = await market.publicClient
    .readContract({ ...token, functionName: "allowance", args: [addressOf(parent), voucher] })
    .catch(failedTo("read the allowance", market.network));
  if (noted === closer) return;
  const call = { ...token, functionName: "approve", args: [voucher, closer] } as const;
  await send(senderOf(market), "vouch for the allowance", call);
}
