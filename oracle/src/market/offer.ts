import {
  DekuperError,
  encodeNodeOffer,
  type Isolation,
  type LinksOffer,
  type Machine,
  type NodeOffer,
  type Rates,
} from "@dekuper/protocol";
import type { Hex } from "viem";

/** The configured parts of an offer. */
export interface OfferSettings {
  /** The provider's name. */
  readonly provider: string;
  readonly region?: string | undefined;
  readonly rates: Rates;
  /** Multiaddrs under which the node can be reached. Empty: those on which it listens. */
  readonly announce: readonly string[];
  readonly isLocalNetwork: boolean;
  /** What tasks may reach on the Internet. */
  readonly network: readonly string[];
  readonly links?: LinksOffer | undefined;
}

const MAX_ADDRESSES = 8;
const MAX_MACHINES = 8;

/**
 * Encodes the node's offer for the chain. `listening`: the peer's multiaddrs. Throws `CONFIG_INVALID` if the
 * cluster has GPUs but their price is 0, or if the offer is too long.
 */
export function offerOf(
  { provider: name, region, rates, announce, isLocalNetwork, network, links }: OfferSettings,
  cluster: { readonly isolation: Isolation; readonly machines: readonly Machine[] },
  listening: readonly string[],
): Hex {
  const gpus = Math.max(0, ...cluster.machines.map((machine) => machine.gpus));
  if (gpus > 0 && rates.gpuHour === 0n)
    throw new DekuperError(
      "CONFIG_INVALID",
      `rates.gpuHour: got 0, but the cluster has machines with ${gpus} GPUs: expected an amount such as 2.00.`,
      { details: { key: "rates.gpuHour" } },
    );
  const reachable = listening.filter((address) => isLocalNetwork || !isLoopback(address));
  const addresses = (announce.length > 0 ? announce : reachable)
    .map((address) => address.replace(/\/p2p\/[^/]+$/, ""))
    .slice(0, MAX_ADDRESSES);
  const offer: NodeOffer = {
    name,
    addresses,
    ...(region === undefined ? {} : { region }),
    isolation: cluster.isolation,
    machines: cluster.machines.slice(0, MAX_MACHINES),
    rates,
    ...(network.join() === "*" ? {} : { network: [...network] }),
  };
  if (links === undefined) return encodeNodeOffer(offer);
  const { door, uploadBytesPerSecond: rate } = links;
  // Round the rate to one digit, because each change of the offer costs gas.
  const rough = rate === undefined ? {} : { uploadBytesPerSecond: Number(rate.toPrecision(1)) };
  try {
    return encodeNodeOffer({ ...offer, links: { door, ...rough } });
  } catch {
    return encodeNodeOffer(offer); // too long with `links`: clients get them from the node instead
  }
}

const isLoopback = (address: string) => /^\/(ip4\/127\.|ip6\/::1\/|dns[46]?\/localhost\/)/.test(address);
