import { demoDollarAbi, rpcFaultOf } from "@dekuper/protocol";
import {
  type Address,
  domainSeparator,
  type Hex,
  type LocalAccount,
  maxUint256,
  parseAbi,
  parseSignature,
  size,
  type TypedDataDomain,
} from "viem";
import { chainError, failedTo, walletError } from "./errors.ts";
import { requireWallet, type Sender } from "./send.ts";

/** A signed ERC-2612 permit. `deadline` is Unix time. */
export interface Permit {
  readonly deadline: bigint;
  readonly v: number;
  readonly r: Hex;
  readonly s: Hex;
}

/** How long a permit is valid, in seconds. */
const PERMIT_TTL_SECONDS = 1800n;

const versionAbi = parseAbi(["function version() view returns (string)"]);
const types = {
  Permit: [
    { name: "owner", type: "address" },
    { name: "spender", type: "address" },
    { name: "value", type: "uint256" },
    { name: "nonce", type: "uint256" },
    { name: "deadline", type: "uint256" },
  ],
} as const;

/** Signs a permit for the escrow to take `value` tokens. Returns undefined if the token would reject this wallet's permits. */
export async function signPermit(sender: Sender, value: bigint): Promise<Permit | undefined> {
  const wallet = requireWallet(sender, "deposit");
  const { client, network } = sender;
  const what = "sign the deposit's permit";
  const owner = wallet.account.address;
  const token = { address: network.deployment.token, abi: demoDollarAbi } as const;
  try {
    const [domain, nonce, code, head] = await Promise.all([
      readPermitDomain(sender),
      client.readContract({ ...token, functionName: "nonces", args: [owner] }).catch(ignoreMissingFunction),
      client.getCode({ address: owner }),
      client.getBlock(),
    ]);
    // USDC uses ERC-1271 to verify the signature of any account with code, including one upgraded by EIP-7702.
    if (domain === undefined || nonce === undefined || code !== undefined) return undefined;
    const deadline = head.timestamp + PERMIT_TTL_SECONDS;
    const message = { owner, spender: network.deployment.paymentEscrow, value, nonce, deadline };
    const signature = await wallet
      .signTypedData({ domain, types, primaryType: "Permit", message })
      .catch((cause) => Promise.reject(walletError(cause, what, network)));
    // A contract wallet has no code before its first transaction, but its signature is no key's.
    return size(signature) === 65 ? permitOf(signature, deadline) : undefined;
  } catch (cause) {
    throw chainError(cause, what, network);
  }
}

/** Signs a permit with the given key, valid until its nonce is used. Returns undefined if the token does not support permits. */
export async function signPermitAs(
  sender: Sender,
  account: LocalAccount,
  terms: { readonly spender: Address; readonly value: bigint; readonly nonce: bigint },
): Promise<Permit | undefined> {
  const domain = await readPermitDomain(sender).catch(failedTo("read the payment token", sender.network));
  if (domain === undefined) return undefined;
  const message = { owner: account.address, ...terms, deadline: maxUint256 };
  return permitOf(await account.signTypedData({ domain, types, primaryType: "Permit", message }), maxUint256);
}

function permitOf(signature: Hex, deadline: bigint): Permit {
  const { r, s, yParity } = parseSignature(signature);
  return { deadline, r, s, v: yParity + 27 };
}

/**
 * Reconstructs the token's EIP-712 domain, and checks it against `DOMAIN_SEPARATOR`. Several sources are needed, because
 * USDC has no `eip712Domain()` and other tokens have no `version()`.
 */
async function readPermitDomain({ client, network }: Sender): Promise<TypedDataDomain | undefined> {
  const { chainId, token: address } = network.deployment;
  const token = { address, abi: demoDollarAbi } as const;
  const [separator, described, name, version] = await Promise.all([
    client.readContract({ ...token, functionName: "DOMAIN_SEPARATOR" }).catch(ignoreMissingFunction),
    client.readContract({ ...token, functionName: "eip712Domain" }).catch(ignoreMissingFunction),
    client.readContract({ ...token, functionName: "name" }).catch(ignoreMissingFunction),
    client.readContract({ address, abi: versionAbi, functionName: "version" }).catch(ignoreMissingFunction),
  ]);
  const domain = {
    name: described?.[1] ?? name ?? "",
    version: described?.[2] ?? version ?? "1",
    chainId,
    verifyingContract: address,
  };
  return domainSeparator({ domain }) === separator ? domain : undefined;
}

/** A `catch` handler that returns undefined if the token lacks the function, and rethrows RPC outages. */
function ignoreMissingFunction(error: unknown): undefined {
  const fault = rpcFaultOf(error);
  if (fault === "busy" || fault === "away") throw error;
  return undefined;
}
