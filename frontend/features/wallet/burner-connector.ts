import { createWalletClient, type Hex, http, numberToHex, publicActions } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { ChainNotConfiguredError, createConnector } from "wagmi";

export const BURNER_ID = "dekuper-burner";
const CONNECTED_STORAGE_KEY = "burner.connected";

/** A wagmi connector for a throwaway test account that signs without prompts. `loadNetwork` limits it to local networks. */
export function burnerConnector(key: Hex) {
  return createConnector<unknown, Record<string, unknown>, { [CONNECTED_STORAGE_KEY]: boolean }>((config) => {
    const account = privateKeyToAccount(key);
    const chain = config.chains[0];
    const client = () =>
      createWalletClient({ account, chain, transport: config.transports?.[chain.id] ?? http() }).extend(
        publicActions,
      );
    return {
      id: BURNER_ID,
      name: "Local test account",
      type: "burner",
      async connect() {
        await config.storage?.setItem(CONNECTED_STORAGE_KEY, true);
        // The cast is needed because wagmi's return type depends on `withCapabilities`, which this connector ignores.
        return { accounts: [account.address], chainId: chain.id } as never;
      },
      async disconnect() {
        await config.storage?.removeItem(CONNECTED_STORAGE_KEY);
      },
      async getAccounts() {
        return [account.address];
      },
      async getChainId() {
        return chain.id;
      },
      async getClient() {
        return client();
      },
      async getProvider() {
        return {
          request: ({ method, params }: { method: string; params?: unknown }) =>
            method === "eth_accounts" || method === "eth_requestAccounts"
              ? Promise.resolve([account.address])
              : method === "eth_chainId"
                ? Promise.resolve(numberToHex(chain.id))
                : client().request({ method, params } as never),
        };
      },
      async isAuthorized() {
        return (await config.storage?.getItem(CONNECTED_STORAGE_KEY)) === true;
      },
      async switchChain({ chainId }) {
        if (chainId !== chain.id) throw new ChainNotConfiguredError();
        return chain;
      },
      onAccountsChanged() {
        // The test account never changes.
      },
      onChainChanged() {
        // The chain never changes.
      },
      onDisconnect() {
        config.emitter.emit("disconnect");
      },
    };
  });
}
