import {
  coinSymbol,
  DekuperError,
  type Network,
  networkSchema,
  rpcTransport,
  tryParseJson,
} from "@dekuper/protocol";
import {
  type Account,
  type Chain,
  createPublicClient,
  createWalletClient,
  defineChain,
  type PublicClient,
  type Transport,
  type WalletClient,
} from "viem";

/** A wallet that can sign and send for one account. */
export type MarketWallet = WalletClient<Transport, Chain | undefined, Account>;

/** Describes a network file's chain for viem. */
export function chainOf(network: Network): Chain {
  const [symbol, explorer] = [coinSymbol(network), network.chain?.explorer];
  // Wallets only accept a single short word as the currency symbol.
  const ticker = symbol.includes(" ") ? "COIN" : symbol;
  return defineChain({
    id: network.deployment.chainId,
    name: network.chain?.name ?? network.name,
    nativeCurrency: { name: symbol === "ETH" ? "Ether" : symbol, symbol: ticker, decimals: 18 },
    rpcUrls: { default: { http: network.rpcUrls } },
    ...(explorer && { blockExplorers: { default: { name: "Explorer", url: explorer } } }),
  });
}

/** Tries the network's RPCs in order, and waits while they are busy. Reads in the same tick are batched into one request. */
export function transportOf(network: Network): Transport {
  return rpcTransport(network.rpcUrls, { timeoutMs: 15_000, patienceMs: 30_000, tries: 2, lab: network.lab });
}

export function publicClientOf(network: Network): PublicClient {
  return createPublicClient({
    chain: chainOf(network),
    transport: transportOf(network),
    // Poll often: billing starts when the order is mined, not when the client notices.
    pollingInterval: network.local ? 50 : 500,
    cacheTime: 0,
  });
}

export function walletClientOf(network: Network, account: Account): MarketWallet {
  return createWalletClient({ account, chain: chainOf(network), transport: transportOf(network) });
}

const NETWORK_FILE_HINT =
  "A network file holds name, local, rpcUrls, deployment and images; `dekuper up` writes one.";

/** Validates the content of a network file. Throws `CONFIG_INVALID` with the name of the invalid field. */
export function parseNetwork(content: unknown, name = "network file"): Network {
  const parsed = networkSchema.safeParse(content);
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  const key = issue?.path.join(".") || "(whole file)";
  throw new DekuperError(
    "CONFIG_INVALID",
    `${name}: ${key}: ${issue?.message.replace(/^Invalid input: /, "") ?? "not valid"}.`,
    {
      details: { file: name, key },
      hint: NETWORK_FILE_HINT,
    },
  );
}

/** Does the same for the text of a network file. */
export function parseNetworkText(text: string, name: string): Network {
  const content = tryParseJson(text);
  if (content !== undefined) return parseNetwork(content, name);
  throw new DekuperError("CONFIG_INVALID", `${name} is not JSON.`, {
    details: { file: name },
    hint: NETWORK_FILE_HINT,
  });
}
