import { LOCAL_MARKET } from "@dekuper/protocol";
import type { PrivateHosts } from "./private-hosts.ts";

/** The most that a node takes. */
const MAX_PRIVATE_HOSTS = 64;

/** Opens these ports of this machine's loopback address to the tasks that name `LOCAL_MARKET.host`, as far as a node has room. */
export function withMarketPorts(hosts: PrivateHosts = {}, ports: readonly number[]): PrivateHosts {
  const own = ports.map((port) => `${LOCAL_MARKET.host}:${port}`);
  return { ...hosts, privateHosts: [...(hosts.privateHosts ?? []), ...own].slice(0, MAX_PRIVATE_HOSTS) };
}
