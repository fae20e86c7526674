import { parseNetwork } from "@dekuper/client";
import { DekuperError, LOCAL_CHAIN_IDS, type Network } from "@dekuper/protocol";
import { type Hex, isHex, size } from "viem";
import { localMarketAuthHeaders } from "./site-token.ts";

/** The network file that the website serves. On a local network, it may include a throwaway key with worthless test funds. */
export interface AppNetwork extends Network {
  readonly burnerKey?: Hex | undefined;
  /** The keys of the member who runs `dekuper app`: the former ones, and then the current one. */
  readonly memberKeys?: readonly Hex[];
  /** The RPCs that tasks are given, where the page uses others. */
  readonly publicRpcUrls?: string[];
}

/**
 * Fetches `/network.json`. Returns null while a local market is starting. Ignores a burner key unless the network is local and on a
 * development chain.
 */
export async function loadNetwork(signal: AbortSignal): Promise<AppNetwork | null> {
  const response = await fetch("/network.json", {
    signal,
    cache: "no-store",
    headers: localMarketAuthHeaders(),
  });
  if (response.headers.has("x-market-starting")) return null;
  if (response.status === 401) {
    throw new DekuperError("NETWORK_UNKNOWN", "This local market opens only with its own link.", {
      hint: "Open the whole address that `npm start` printed, with its #token. `dekuper up` shows it again.",
    });
  }
  const content: unknown = await response.json().catch(() => undefined);
  if (!response.ok) {
    throw new DekuperError("NETWORK_UNKNOWN", "This site has no network file yet.", {
      hint: "Start a local network with `dekuper up`, or have the site serve the deployment's network file at /network.json.",
    });
  }
  const network = parseNetwork(content, "/network.json");
  const { burnerKey, memberKeys } = content as { burnerKey?: unknown; memberKeys?: unknown };
  if (network.lab !== undefined && globalThis.location?.hostname === "127.0.0.1")
    return {
      ...network,
      // Only `dekuper app` can check the lab's certificate.
      rpcUrls: network.rpcUrls.map((url) =>
        url === `${network.lab?.url}/rpc` ? `${location.origin}/rpc` : url,
      ),
      publicRpcUrls: network.rpcUrls,
      memberKeys: Array.isArray(memberKeys) ? memberKeys.filter(isKey) : [],
    };
  return network.local && LOCAL_CHAIN_IDS.has(network.deployment.chainId) && isKey(burnerKey)
    ? { ...network, burnerKey }
    : network;
}

const isKey = (value: unknown): value is Hex => isHex(value) && size(value) === 32;
