import type { Network } from "../chain/deployment.ts";

/** What every relay carries for one host in ten minutes, in bytes: enough for orders, logs, shells and small files. */
export const FREE_RELAY_BYTES = 64 * 2 ** 20;

const PUBLIC_STUN_SERVERS = ["stun.cloudflare.com:3478", "stun.l.google.com:19302"];

/** Returns WebRTC's settings for a network. A local one asks no public STUN server. */
export function rtcConfigurationOf({
  local,
  stunServers = local ? [] : PUBLIC_STUN_SERVERS,
}: Pick<Network, "local" | "stunServers">): { iceServers: { urls: string }[] } {
  return { iceServers: stunServers.map((server) => ({ urls: `stun:${server}` })) };
}
