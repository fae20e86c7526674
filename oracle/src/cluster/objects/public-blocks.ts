import { closedAddresses } from "@dekuper/protocol/node";

/** Returns `ipBlock` entries for a network policy that match only public IP addresses. */
export function publicIpBlocks(): { readonly cidr: string; readonly except: string[] }[] {
  const isSix = (block: string) => block.includes(":");
  const [four, six] = [closedAddresses.filter((block) => !isSix(block)), closedAddresses.filter(isSix)];
  return [
    { cidr: "0.0.0.0/0", except: four },
    { cidr: "2000::/3", except: six },
    // IPv6-only clusters reach IPv4 addresses in this form (NAT64).
    { cidr: "64:ff9b::/96", except: four.map(toNat64Cidr) },
  ];
}

function toNat64Cidr(block: string): string {
  const [address = "", length] = block.split("/");
  const [a = 0, b = 0, c = 0, d = 0] = address.split(".").map(Number);
  const hex = (high: number, low: number) => ((high << 8) | low).toString(16);
  return `64:ff9b::${hex(a, b)}:${hex(c, d)}/${96 + Number(length)}`;
}
