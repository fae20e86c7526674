/** Drives allowances on a real chain, where no provider answers. */

import { createMarket } from "@dekuper/client";
import { type Network, taskIdOf } from "@dekuper/protocol";
import { bytesToHex, type Hex, parseAbi } from "viem";
import { Allowances } from "../src/account/allowances.ts";
import type { LogStore } from "../src/chain/log-cache.ts";
import type { Market } from "../src/chain/market.ts";
import { walletClientOf } from "../src/chain/network-client.ts";
import { senderOf, sendTransfer } from "../src/chain/send.ts";
import type { SpendingKey } from "../src/model/keys.ts";
import type { PeerConnections } from "../src/transport/connections.ts";
import type { Signer } from "../src/transport/signer.ts";
import { sendAs, type TestChain } from "./chain.ts";
import type { Operator } from "./operator.ts";

export const DOLLAR = 1_000_000n;
export const word = (): Hex => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));

const links = {
  ask: () => Promise.reject(new Error("away")),
  stop: async () => undefined,
} as unknown as PeerConnections;

export interface Machine {
  readonly network: Network;
  readonly store?: LogStore;
  /** Its process dies when it has sent so many transactions. */
  readonly diesAfter?: number;
  /** Replaces methods of each key's market. */
  readonly adapt?: (market: Market) => Partial<Market>;
}

/** Returns the same market as it was before it had a registry. */
export const withoutRegistry = (network: Network): Network => ({
  ...network,
  deployment: { ...network.deployment, allowanceRegistry: undefined },
});

/** Opens an account as a process does that has only these keys. */
export function openAllowances(
  keys: readonly SpendingKey[],
  { network, store, diesAfter, adapt }: Machine,
): Allowances & { holder(key: SpendingKey): Signer } {
  let sent = 0;
  const signerOf = (key: SpendingKey): Signer => {
    const real = walletClientOf(network, key.account);
    const sendRawTransaction: typeof real.sendRawTransaction = (request) =>
      sent++ >= (diesAfter ?? sent) ? Promise.reject(new Error("killed")) : real.sendRawTransaction(request);
    const market = createMarket({ network, wallet: { ...real, sendRawTransaction } });
    return { key, links, market: { ...market, ...adapt?.(market) } };
  };
  const signers = keys.map(signerOf) as [Signer];
  const lock = async () => () => undefined;
  return Object.assign(new Allowances({ signers, signerOf, store, lock, check: async () => undefined }), {
    holder: signerOf,
  });
}

/** Prepares an order of ten hours, of which one is prepaid. */
export async function prepareOrder(
  node: Operator,
  key: SpendingKey,
  ratePerHour: bigint,
  labelOf: (specDigest: Hex) => Hex = word,
): Promise<() => Promise<{ taskId: Hex }>> {
  const { network } = node.market;
  const specDigest = word();
  const order = { specDigest, label: labelOf(specDigest), duration: 36_000, prepaid: 3_600 };
  const quote = await node.quote(taskIdOf(network.deployment, key.account.address, order), ratePerHour);
  return () =>
    createMarket({ network, wallet: walletClientOf(network, key.account) }).createTask(order, [quote]);
}

/** Acts as the issuer of UsdcLike. */
export function asIssuer(
  { network, deployer }: TestChain,
  functionName: "setPaused" | "blacklist",
  value: unknown,
): Promise<unknown> {
  const abi = parseAbi(["function setPaused(bool)", "function blacklist(address)"]);
  return sendAs(network, deployer.key.account, {
    address: network.deployment.token,
    abi,
    functionName,
    args: [value],
  });
}

/** Gives a key code (EIP-7702) that accepts neither coin nor signatures. */
export async function giveCode({ network, deployer }: TestChain, { account }: SpendingKey): Promise<void> {
  const { chainId, nodeRegistry: address } = network.deployment;
  const { publicClient } = deployer.market;
  const nonce = await publicClient.getTransactionCount({ address: account.address });
  const authorizationList = [await account.signAuthorization({ address, chainId, nonce })];
  await sendTransfer(senderOf(deployer.market), "delegate", {
    to: deployer.address,
    value: 0n,
    authorizationList,
  });
  if (!(await publicClient.getCode({ address: account.address }))) throw new Error("The key has no code.");
}
