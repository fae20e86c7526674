import {
  DekuperError,
  encodeNodeOffer,
  type Isolation,
  type LinksOffer,
  MAX_OFFER_BYTES,
  type Machine,
  type NodeOffer,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { isLoopback, isPublic } from "../peers/reach/addresses.ts";
import { type PriceList, withGpuPrices } from "./plan/prices.ts";

/** The settings that go into the node's on-chain offer. */
export interface OfferSettings {
  /** The provider's name. */
  readonly provider: string;
  readonly region?: string | undefined;
  readonly rates: PriceList;
  /** The libp2p addresses to publish. If empty, the node publishes the addresses it listens on. */
  readonly announce: readonly string[];
  readonly relays?: readonly Address[];
  readonly relay?: { readonly filesPerDay: number };
  readonly isLocalNetwork: boolean;
  /** The Internet hosts that tasks may connect to. */
  readonly network: readonly string[];
  readonly links?: LinksOffer | undefined;
  readonly ownerFirst?: boolean;
  readonly maxNotice?: number;
  /** The revision of the contracts. Default: 1. */
  readonly revision?: number;
  /** True if the node's network file names an allowance registry. */
  readonly readsAllowances?: boolean;
  readonly sharedFolders?: readonly string[];
}

const MAX_ADDRESSES = 8;
const MAX_MACHINES = 8;

/**
 * Encodes the node's offer for the chain. `listening` holds the libp2p addresses that the node listens on. Throws
 * `CONFIG_INVALID` if the cluster has GPUs but no GPU has a price, or if the offer is too long.
 */
export function buildEncodedOffer(
  settings: OfferSettings,
  cluster: { readonly isolation: Isolation; readonly machines: readonly Machine[] },
  listening: readonly string[],
): Hex {
  const { provider: name, region, rates, announce, isLocalNetwork, network, links, revision = 1 } = settings;
  const { relays = [], relay } = settings;
  const gpus = Math.max(0, ...cluster.machines.map((machine) => machine.gpus));
  if (gpus > 0 && rates.gpuHour === 0n && Object.keys(rates.gpus ?? {}).length === 0)
    throw new DekuperError(
      "CONFIG_INVALID",
      `rates.gpuHour: got 0, but the cluster has machines with ${gpus} GPUs: expected an amount such as 2.00.`,
      { details: { key: "rates.gpuHour" } },
    );
  const reachable = listening
    .filter((address) => isLocalNetwork || !isLoopback(address))
    .sort((one, other) => Number(isPublic(other)) - Number(isPublic(one)));
  const addresses = (announce.length > 0 ? announce : reachable)
    .map((address) => address.replace(/\/p2p\/[^/]+$/, ""))
    .slice(0, MAX_ADDRESSES);
  const machines = withGpuPrices(cluster.machines, rates);
  const [gpuHour = rates.gpuHour] = machines
    .flatMap((machine) => machine.gpuHour ?? [])
    .sort((one, other) => Number(one - other));
  const offer: NodeOffer = {
    name,
    addresses,
    ...(region === undefined ? {} : { region }),
    isolation: cluster.isolation,
    machines: machines.slice(0, MAX_MACHINES),
    rates: { gpuHour, vCpuHour: rates.vCpuHour },
    ...(network.join() === "*" ? {} : { network: [...network] }),
    ...interruptionTermsOf(settings),
    ...(relays.length > 0 && { relays: [...relays] }),
    ...(relay !== undefined && relay.filesPerDay > 0 && { relayBytesPerDay: relay.filesPerDay }),
    ...(settings.readsAllowances && { readsAllowances: true }),
    ...(settings.sharedFolders?.length && { sharedFolders: [...settings.sharedFolders] }),
  };
  return encodeWithinLimit(
    links === undefined ? offer : { ...offer, links: roundBandwidth(links) },
    revision > 1 ? 2 * MAX_OFFER_BYTES : MAX_OFFER_BYTES,
  );
}

/** Returns the field that marks the offers of a node whose owner comes first. */
export function interruptionTermsOf({
  ownerFirst,
  maxNotice = 0,
}: Pick<OfferSettings, "ownerFirst" | "maxNotice">): Pick<NodeOffer, "interruptible"> {
  return ownerFirst ? { interruptible: { noticeSeconds: maxNotice } } : {};
}

/** Rounds the upload bandwidth to one significant digit, because every change to the offer costs gas. */
function roundBandwidth({ door, uploadBytesPerSecond: rate }: LinksOffer): LinksOffer {
  return { door, ...(rate !== undefined && { uploadBytesPerSecond: Number(rate.toPrecision(1)) }) };
}

/**
 * Encodes an offer within `maxBytes`. To make it fit, it drops `links` (which clients can also get from the node), then
 * private addresses, then the smallest machines.
 */
function encodeWithinLimit(offer: NodeOffer, maxBytes: number): Hex {
  try {
    return encodeNodeOffer(offer, maxBytes);
  } catch (error) {
    const { links, ...rest } = offer;
    if (links !== undefined) return encodeWithinLimit(rest, maxBytes);
    const last = offer.addresses.at(-1) ?? "";
    if (offer.addresses.length > 2 && !isPublic(last))
      return encodeWithinLimit({ ...offer, addresses: offer.addresses.slice(0, -1) }, maxBytes);
    if (offer.machines.length < 2) throw error;
    return encodeWithinLimit({ ...offer, machines: offer.machines.slice(0, -1) }, maxBytes);
  }
}
