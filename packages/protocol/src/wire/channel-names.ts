import type { Address } from "viem";
import type { ChannelKind } from "./channels.ts";
import { PROTOCOL } from "./protocol-number.ts";

export interface MarketId {
  readonly chainId: number;
  readonly taskRegistry: Address;
}

/** The names of libp2p protocols contain the chain id and the TaskRegistry, so peers of different markets cannot talk to each other. */
const protocolPrefix = ({ chainId, taskRegistry }: MarketId): string =>
  `/dekuper/${chainId}/${taskRegistry.toLowerCase()}/`;

/** Returns the name of a channel's libp2p protocol, which only peers with the same protocol number share. */
export function channelName(kind: ChannelKind, market: MarketId, protocol = PROTOCOL): string {
  return `${protocolPrefix(market)}${kind}/${protocol}`;
}

/**
 * Returns the name of the libp2p protocol on which nodes exchange addresses and heartbeats. It is the same for every
 * protocol number, so that two daemons with one key notice each other even if one of them was upgraded.
 */
export const peerExchangeName = (market: MarketId): string => `${protocolPrefix(market)}peers/1`;

/** Reads a node's protocol number from the names that it serves. Every release serves `hello`. */
export function protocolOfNames(names: readonly string[], market: MarketId): number | undefined {
  const hello = `${protocolPrefix(market)}hello/`;
  const numbers = names
    .filter((name) => name.startsWith(hello))
    .map((name) => Number(name.slice(hello.length)))
    .filter(Number.isSafeInteger);
  return numbers.length === 0 ? undefined : Math.max(...numbers);
}
