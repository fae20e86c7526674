import type { Address } from "viem";
import type { ChannelKind } from "./channels.ts";

/** The versions of all channels, the preferred one first. Readers of 2 ignore unknown fields; 1 is that of release 0.1.0. */
export const CHANNEL_VERSIONS = [2, 1] as const;

interface MarketId {
  readonly chainId: number;
  readonly taskRegistry: Address;
}

/** The names of libp2p protocols contain the chain id and the TaskRegistry, so peers of different markets cannot talk to each other. */
const prefixOf = ({ chainId, taskRegistry }: MarketId) =>
  `/dekuper/${chainId}/${taskRegistry.toLowerCase()}/`;

/** Returns the name of a channel's libp2p protocol. */
export function channelName(kind: ChannelKind | "peers", market: MarketId, version = 1): string {
  return `${prefixOf(market)}${kind}/${version}`;
}

/** Returns the names of all versions of a channel, the preferred one first. */
export function channelNames(kind: ChannelKind, market: MarketId): string[] {
  return CHANNEL_VERSIONS.map((version) => channelName(kind, market, version));
}

/**
 * Tells who is too old if a node serves no version of a channel that the caller knows. `protocols`: those that the
 * node serves. Returns undefined if it serves no channel of this market.
 */
export function whoMustUpgrade(
  kind: ChannelKind,
  market: MarketId,
  protocols: readonly string[],
): "caller" | "node" | undefined {
  const prefix = prefixOf(market);
  if (protocols.some((name) => name.startsWith(`${prefix}${kind}/`))) return "caller";
  return protocols.some((name) => name.startsWith(prefix)) ? "node" : undefined;
}
