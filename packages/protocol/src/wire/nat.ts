import type { Network } from "../chain/deployment.ts";

/**
 * The traffic that every relay forwards per host in ten minutes, in bytes. It is enough for orders, logs, shells and small
 * files.
 */
export const FREE_RELAY_BYTES = 64 * 2 ** 20;

const PUBLIC_STUN_SERVERS = ["stun.cloudflare.com:3478", "stun.l.google.com:19302"];

/** Returns the WebRTC configuration for a network. By default, a local network uses no public STUN servers. */
export function rtcConfigurationOf({
  local,
  lab,
  stunServers = local || lab ? [] : PUBLIC_STUN_SERVERS,
}: Pick<Network, "local" | "lab" | "stunServers">): { iceServers: { urls: string }[] } {
  return { iceServers: stunServers.map((server) => ({ urls: `stun:${server}` })) };
}
