import { walletClientOf } from "@dekuper/client";
import type { Network } from "@dekuper/protocol";
import type { BrowserContext } from "playwright-core";
import { type Hex, hexToBigInt, hexToString, numberToHex } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { parseSiweMessage } from "viem/siwe";
import { rpc } from "../../devnet/market/src/chain.ts";

/** What a wallet asks its owner in a window of its own. */
export type WalletWindow = "connect" | "sign" | "transaction" | "batch";

interface Call {
  readonly to: Hex;
  readonly data?: Hex;
  readonly value?: Hex;
}

/** Runs in each page before it loads: hands every request to the test. */
const provider = `window.ethereum = {
  on() {},
  removeListener() {},
  request: async ({ method, params }) => {
    const { result, error } = await window.askTestWallet(method, params ?? []);
    if (error) throw Object.assign(new Error(error.message), error);
    return result;
  },
};`;

/**
 * Injects a wallet whose owner agrees to everything. Returns the windows that it has opened so far.
 * `batches`: it takes several calls in one window (EIP-5792). `isFickle`: it signs a message differently each time.
 * `signAsContract` answers sign-in messages in place of its key.
 */
export async function injectWallet(
  context: BrowserContext,
  from: {
    readonly network: Network;
    readonly key: Hex;
    readonly batches: boolean;
    readonly isFickle?: boolean;
    readonly signAsContract?: (message: string) => Promise<Hex>;
  },
): Promise<readonly WalletWindow[]> {
  const { network, batches } = from;
  const [rpcUrl = ""] = network.rpcUrls;
  const account = privateKeyToAccount(from.key);
  const wallet = walletClientOf(network, account);
  const windows: WalletWindow[] = [];
  let isConnected = false;
  const send = ({ to, data, value }: Call) =>
    wallet.sendTransaction({
      to,
      chain: wallet.chain ?? null,
      gas: 500_000n, // the calls of a batch wait for each other: they cannot be estimated
      ...(data && { data }),
      ...(value && { value: hexToBigInt(value) }),
    });
  const methods: Record<string, (params: readonly unknown[]) => unknown> = {
    eth_chainId: () => numberToHex(network.deployment.chainId),
    eth_accounts: () => (isConnected ? [account.address] : []),
    eth_requestAccounts: () => {
      if (!isConnected) windows.push("connect");
      isConnected = true;
      return [account.address];
    },
    personal_sign: ([raw]) => {
      windows.push("sign");
      const message = hexToString(raw as Hex);
      if (parseSiweMessage(message).domain !== new URL(context.pages().at(-1)?.url() ?? "").host)
        throw new Error("The message names another site.");
      if (from.signAsContract) return from.signAsContract(message);
      return account.signMessage({ message: from.isFickle ? `${message}${windows.length}` : message });
    },
    eth_signTypedData_v4: ([, text]) => {
      windows.push("sign");
      return account.signTypedData(JSON.parse(String(text)));
    },
    eth_sendTransaction: ([call]) => {
      windows.push("transaction");
      return send(call as Call);
    },
  };
  if (batches) {
    methods.wallet_getCapabilities = () => ({
      [numberToHex(network.deployment.chainId)]: { atomic: { status: "supported" } },
    });
    methods.wallet_sendCalls = async ([request]) => {
      windows.push("batch");
      let last: Hex = "0x";
      for (const call of (request as { calls: readonly Call[] }).calls) last = await send(call);
      return { id: last };
    };
    methods.wallet_getCallsStatus = async ([id]) => {
      const receipt = await rpc(rpcUrl, "eth_getTransactionReceipt", [id]);
      return {
        version: "2.0.0",
        id,
        chainId: numberToHex(network.deployment.chainId),
        atomic: true,
        status: receipt === null ? 100 : 200,
        receipts: receipt === null ? [] : [receipt],
      };
    };
  }
  await context.exposeFunction("askTestWallet", async (method: string, params: unknown[]) => {
    const serve = methods[method];
    if (serve === undefined && !/^(eth|net)_/.test(method))
      return { error: { code: 4200, message: `${method} is not served` } };
    try {
      return { result: serve === undefined ? await rpc(rpcUrl, method, params) : await serve(params) };
    } catch (error) {
      return { error: { code: -32_000, message: String(error) } };
    }
  });
  await context.addInitScript(provider);
  return windows;
}
