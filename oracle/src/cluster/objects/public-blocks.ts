import { NAT64_RANGE, toNat64Range } from "@dekuper/protocol";
import { closedAddresses } from "@dekuper/protocol/node";

/** Returns `ipBlock` entries for a network policy that match only public IP addresses. */
export function publicIpBlocks(): { readonly cidr: string; readonly except: string[] }[] {
  const isSix = (block: string) => block.includes(":");
  const [four, six] = [closedAddresses.filter((block) => !isSix(block)), closedAddresses.filter(isSix)];
  return [
    { cidr: "0.0.0.0/0", except: four },
    { cidr: "2000::/3", except: six },
    // IPv6-only clusters reach IPv4 addresses in this form (NAT64).
    { cidr: NAT64_RANGE, except: four.map(toNat64Range) },
  ];
}
