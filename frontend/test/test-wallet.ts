import type { BrowserContext } from "playwright-core";
import { type MetaMaskOptions, metaMask } from "./wallets/metamask.ts";
import { type TestWallet, unsupported } from "./wallets/wallet.ts";

/** What a wallet asks its owner in a window of its own. */
export type WalletWindow = "connect" | "sign" | "transaction" | "batch";

/** Returns true to confirm a window, or false to decline it. */
export type WalletOwner = (window: WalletWindow) => boolean | Promise<boolean>;

const WINDOWS: Readonly<Record<string, WalletWindow>> = {
  eth_requestAccounts: "connect",
  personal_sign: "sign",
  eth_signTypedData_v4: "sign",
  eth_sendTransaction: "transaction",
  wallet_sendCalls: "batch",
};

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

/** Injects a wallet of `wallets/`, by default MetaMask's. Returns the windows that it has opened so far. */
export async function injectWallet(
  context: BrowserContext,
  from: TestWallet | MetaMaskOptions,
  confirms: WalletOwner = () => true,
): Promise<readonly WalletWindow[]> {
  const wallet = "request" in from ? from : metaMask(from);
  const windows: WalletWindow[] = [];
  let isConnected = false;
  const answer = async (origin: string, method: string, params: unknown[]): Promise<unknown> => {
    const window = WINDOWS[method];
    if (window !== undefined && !(window === "connect" && isConnected)) {
      windows.push(window);
      if (!(await confirms(window)))
        throw Object.assign(new Error("User rejected the request."), { code: 4001 });
    }
    isConnected ||= window === "connect";
    if (window === "connect" || method === "eth_accounts")
      return isConnected ? wallet.request({ method: "eth_accounts" }, origin) : [];
    if (method.endsWith("Permissions")) throw unsupported(method);
    return wallet.request({ method, params }, origin);
  };
  await context.exposeBinding("askTestWallet", ({ frame }, method: string, params: unknown[]) =>
    answer(new URL(frame.url()).origin, method, params).then(
      (result) => ({ result }),
      ({ code, message }: Error & { code?: unknown }) => ({ error: { code, message } }),
    ),
  );
  await context.addInitScript(provider);
  return windows;
}
