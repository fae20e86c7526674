import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";
import type { Network } from "@dekuper/protocol";
import { isPublicAddress, toCidr } from "@dekuper/protocol/node";

type InterfaceAddress = Pick<NetworkInterfaceInfo, "address" | "cidr">;
type Interfaces = NodeJS.Dict<readonly InterfaceAddress[]>;

export function publicInterfaces(interfaces: Interfaces = networkInterfaces()): InterfaceAddress[] {
  return Object.values(interfaces)
    .flatMap((addresses) => addresses ?? [])
    .filter(({ address }) => isPublicAddress(address));
}

/** Returns this machine's public subnets. A campus or an IPv6 network has public addresses behind its firewall. */
export function ownSubnets(interfaces?: Interfaces): string[] {
  return publicInterfaces(interfaces).map(({ address, cidr }) => toCidr(cidr ?? address));
}

/** Returns the subnets in which tasks, their downloads and their buckets reach only `internet.privateHosts`. */
export function closedSubnetsOf({ local }: Pick<Network, "local">, interfaces?: Interfaces): string[] {
  return local ? [] : ownSubnets(interfaces);
}
