import { BlockList, isIPv6 } from "node:net";

/** Writes a single IP address as a CIDR range, and returns a range as it is. */
export function toCidr(range: string): string {
  return range.includes("/") ? range : `${range}/${isIPv6(range) ? 128 : 32}`;
}

/** Collects IP addresses and CIDR ranges. */
export function toBlockList(ranges: readonly string[]): BlockList {
  const list = new BlockList();
  for (const range of ranges) {
    const [address = "", length] = toCidr(range).split("/");
    list.addSubnet(address, Number(length), isIPv6(address) ? "ipv6" : "ipv4");
  }
  return list;
}

export function containsAddress(list: BlockList, address: string): boolean {
  return list.check(address, isIPv6(address) ? "ipv6" : "ipv4");
}
