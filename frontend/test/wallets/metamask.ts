/**
 * A wallet from MetaMask's own packages, which validate each request, check a sign-in's origin, and sign messages. The
 * extension is not published as a package, so its windows, its transaction queue and its batches are ours.
 */

import type { Network } from "@dekuper/protocol";
import { detectSIWE, isValidSIWEOrigin } from "@metamask/controller-utils";
import { createWalletMiddleware } from "@metamask/eth-json-rpc-middleware";
import { personalSign, SignTypedDataVersion, signTypedData } from "@metamask/eth-sig-util";
import { JsonRpcEngineV2 } from "@metamask/json-rpc-engine/v2";
import { type Hex, hexToBytes, keccak256, numberToHex, parseTransaction } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { rpc } from "../../../devnet/market/src/chain.ts";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { type Call, type TestWallet, unsupported } from "./wallet.ts";

export interface MetaMaskOptions {
  readonly network: Network;
  readonly key: Hex;
  /** True to take several calls in one window (EIP-5792). */
  readonly batches?: boolean;
  /** True to sign a message differently each time, as MetaMask never does. */
  readonly isFickle?: boolean;
  /** True if transactions stay pending until the test replaces them. */
  readonly isStuck?: boolean;
}

export interface MetaMask extends TestWallet {
  /** Sends the oldest pending transaction's call again, with the same nonce. Returns the new hash. */
  speedUp(): Promise<Hex>;
  /** Uses its nonce for an empty transfer instead. */
  cancel(): Promise<Hex>;
}

export function metaMask({ network, key, batches, isFickle, isStuck }: MetaMaskOptions): MetaMask {
  const [rpcUrl = ""] = network.rpcUrls;
  const chainId = numberToHex(network.deployment.chainId);
  const account = privateKeyToAccount(key);
  const { address } = account;
  const privateKey = hexToBytes(key);
  const client = walletClientOf(network, account);
  const pending: { hash: Hex; call: Call; transaction: object }[] = [];
  let requests = 0;

  // The calls of a batch depend on each other, so their gas cannot be estimated.
  const requestOf = ({ to, data, value = "0x0", gas = "0x80000" }: Call) =>
    ({ to, data, value: BigInt(value), gas: BigInt(gas), chain: client.chain }) as const;
  const send = (call: Call): Promise<Hex> => client.sendTransaction(requestOf(call));
  const hold = async (call: Call): Promise<Hex> => {
    const underpriced = { ...requestOf(call), maxFeePerGas: 1n, maxPriorityFeePerGas: 1n };
    const signed = await client.signTransaction(
      (await client.prepareTransactionRequest(underpriced)) as never,
    );
    const { nonce = 0, r, s } = parseTransaction(signed);
    const hash = keccak256(signed);
    const transaction = {
      hash,
      from: address,
      to: call.to,
      input: call.data,
      nonce: numberToHex(nonce),
      r,
      s,
    };
    pending.push({ hash, call, transaction });
    return hash;
  };
  let replaced = 0;
  const replace = (change: (call: Call) => Call): Promise<Hex> => {
    const oldest = pending[replaced++];
    if (oldest === undefined) throw new Error("No transaction is pending.");
    return send(change(oldest.call));
  };

  const signer = createWalletMiddleware({
    getAccounts: async () => [address.toLowerCase()],
    getNetworkClientById: () => ({ configuration: { chainId } }),
    processPersonalMessage: async ({ from, data }, _, context) => {
      if (!isValidSIWEOrigin({ from, origin: context.assertGet("origin"), siwe: detectSIWE({ data }) }))
        throw new Error("This is no sign-in message of the site that asks.");
      return personalSign({ privateKey, data: isFickle ? data + "00".repeat(requests) : data });
    },
    processTypedMessageV4: async ({ data }) =>
      signTypedData({ privateKey, data: JSON.parse(data), version: SignTypedDataVersion.V4 }),
    processTransaction: (call) => (isStuck ? hold : send)(call as unknown as Call),
  });

  const answer = async (method: string, params: unknown[]): Promise<unknown> => {
    const [first] = params;
    const held = method === "eth_getTransactionByHash" && pending.find(({ hash }) => hash === first);
    if (held) return held.transaction;
    if (/^(eth|net)_/.test(method)) return rpc(rpcUrl, method, params);
    if (batches && method === "wallet_getCapabilities")
      return { [chainId]: { atomic: { status: "supported" } } };
    if (batches && method === "wallet_sendCalls") {
      let last = "0x";
      for (const call of (first as { calls: readonly Call[] }).calls) last = await send(call);
      // A batch's id is not a transaction's hash.
      return { id: `${last}00` };
    }
    if (batches && method === "wallet_getCallsStatus") {
      const receipt = await rpc(rpcUrl, "eth_getTransactionReceipt", [String(first).slice(0, -2)]);
      const progress = receipt === null ? { status: 100 } : { status: 200, receipts: [receipt] };
      return { version: "2.0.0", id: first, chainId, atomic: true, ...progress };
    }
    throw unsupported(method);
  };
  const rest: typeof signer = ({ request }) => answer(request.method, request.params as unknown[]) as never;
  const engine = JsonRpcEngineV2.create({ middleware: [signer, rest] });

  return {
    address,
    request: ({ method, params = [] }, origin = "") =>
      engine.handle(
        { jsonrpc: "2.0", id: ++requests, method, params: JSON.parse(JSON.stringify(params)) } as never,
        { context: { origin, networkClientId: "market" } as never },
      ),
    speedUp: () => replace((call) => call),
    cancel: () => replace(() => ({ to: address })),
  };
}
