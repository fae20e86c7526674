import type { Address } from "viem";
import type { ChannelKind } from "./channels.ts";

/**
 * The supported protocol versions, preferred first. Version 2 ignores unknown fields, and version 1 is what Dekuper 0.1.0
 * speaks.
 */
export const CHANNEL_VERSIONS = [2, 1] as const;

interface MarketId {
  readonly chainId: number;
  readonly taskRegistry: Address;
}

/** The names of libp2p protocols contain the chain id and the TaskRegistry, so peers of different markets cannot talk to each other. */
const protocolPrefix = ({ chainId, taskRegistry }: MarketId) =>
  `/dekuper/${chainId}/${taskRegistry.toLowerCase()}/`;

/** Returns the name of a channel's libp2p protocol. */
export function channelName(kind: ChannelKind | "peers", market: MarketId, version = 1): string {
  return `${protocolPrefix(market)}${kind}/${version}`;
}

/** Returns the names of all versions of a channel, the preferred one first. */
export function channelNames(kind: ChannelKind, market: MarketId): string[] {
  return CHANNEL_VERSIONS.map((version) => channelName(kind, market, version));
}

/**
 * Tells which side must upgrade when caller and node share no version of a channel. `protocols` lists what the node
 * serves. Returns undefined if the node serves no channel of this market.
 */
export function whoMustUpgrade(
  kind: ChannelKind,
  market: MarketId,
  protocols: readonly string[],
): "caller" | "node" | undefined {
  const prefix = protocolPrefix(market);
  if (protocols.some((name) => name.startsWith(`${prefix}${kind}/`))) return "caller";
  return protocols.some((name) => name.startsWith(prefix)) ? "node" : undefined;
}
