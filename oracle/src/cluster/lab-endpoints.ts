/**
 * Finds the ports of a lab that a task may reach if it names `LOCAL_MARKET.host`, as the controller of a managed run does. They are
 * those to which every member's command connects: the founder's server, and each endorsed node's libp2p ports and chunk store.
 *
 * A node chooses the addresses that it announces. So only the founder's port and this node's own ports lead to this machine, and
 * another node's address gets the checks of a private host.
 */

import { networkInterfaces } from "node:os";
import {
  addressScopeOf,
  type DirectoryNode,
  type Envelope,
  LOCAL_MARKET,
  type Network,
} from "@dekuper/protocol";
import { isPublicAddress } from "@dekuper/protocol/node";
import type { Address } from "viem";
import { DEFAULT_CHUNK_STORE_PORT } from "../config/schema.ts";
import type { KubernetesApi } from "./api/kubernetes-api.ts";
import { daemonSourceAddresses } from "./api/own-address.ts";
import type { PrivateHost } from "./driver.ts";
import { clusterAddresses, resolveHost, whyAddressBlocked } from "./private-hosts.ts";

/** Limits what one node can add to a gateway's network policy. A workstation has three. */
const MAX_ENDPOINTS_PER_NODE = 16;

export interface LabEndpoint {
  readonly host: string;
  readonly port: number;
  /** `rpc` is a chain that the founder's server does not run. */
  readonly of: "founder" | "rpc" | "self" | "peer";
}

export interface LabOptions {
  /** @internal Set in a lab. A lease keeps the endpoints that there are when its pods are made. */
  readonly labEndpoints?: (() => readonly LabEndpoint[]) | undefined;
}

export interface LabAddresses {
  readonly lookUp: (host: string) => Promise<readonly string[]>;
  /** The addresses of the cluster's machines and API server. */
  readonly cluster: readonly string[];
  /** All addresses of the daemon's machine. */
  readonly own: readonly string[];
  /** Those at which pods reach it. In the embedded cluster, its address in the lab leads to the cluster itself. */
  readonly fromPods: readonly string[];
}

export const wantsLabAccess = ({ network }: Pick<Envelope, "network">): boolean =>
  network?.includes(LOCAL_MARKET.host) === true;

/** `announced` are the node's addresses that belong to no interface, such as its router's. */
export async function readLabAddresses(
  api: KubernetesApi,
  announced: readonly string[] = [],
): Promise<LabAddresses> {
  const [cluster, sources] = await Promise.all([clusterAddresses(api), daemonSourceAddresses(api.server)]);
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  // There is no source address if the API server is on loopback, as that of k3s is.
  const fromPods = sources.length > 0 ? sources : cluster.filter((address) => own.includes(address));
  return { lookUp: resolveHost, cluster: [...cluster, ...announced], own, fromPods: [...new Set(fromPods)] };
}

/** `endorsed` are the lab's nodes. Others do not announce their chunk store's port, so controllers use libp2p if it is another. */
export function labEndpointsOf(
  { lab, rpcUrls }: Pick<Network, "lab" | "rpcUrls">,
  endorsed: readonly Pick<DirectoryNode, "node" | "multiaddrs">[],
  self: { readonly node: Address; readonly partsPort: number },
): LabEndpoint[] {
  if (lab === undefined) return [];
  const others = rpcUrls.filter((url) => new URL(url).origin !== lab.url);
  const ofFounder = [lab.url, ...others].map((text): LabEndpoint => {
    const { hostname, port, protocol } = new URL(text);
    const usual = protocol === "http:" ? 80 : 443;
    const of = text === lab.url ? "founder" : "rpc";
    return { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || usual), of };
  });
  const ofNodes = endorsed.flatMap(({ node, multiaddrs }) => {
    const of = node === self.node ? "self" : "peer";
    const partsPort = of === "self" ? self.partsPort : DEFAULT_CHUNK_STORE_PORT;
    const endpoints = multiaddrs.flatMap((address): LabEndpoint[] => {
      const [, host, port] = /^\/(?:ip[46]|dns[46]?)\/([\w.:-]+)\/tcp\/(\d+)/.exec(address) ?? [];
      if (host === undefined || address.includes("/p2p-circuit")) return [];
      return [Number(port), partsPort].map((one) => ({ host: host.toLowerCase(), port: one, of }));
    });
    return distinct(endpoints).slice(0, MAX_ENDPOINTS_PER_NODE);
  });
  return distinct([...ofFounder, ...ofNodes]).filter(({ port }) => port > 0 && port <= 65_535);
}

/** Returns the endpoints with the addresses that a gateway dials for them. One that has none is left out. */
export async function resolveLabEndpoints(
  endpoints: readonly LabEndpoint[],
  { lookUp, cluster, own, fromPods }: LabAddresses,
): Promise<PrivateHost[]> {
  const resolve = async ({ host, port, of }: LabEndpoint): Promise<PrivateHost[]> => {
    const found = of === "self" ? [] : await lookUp(host).catch(() => []);
    const isOwn = (address: string): boolean => own.includes(address) || /^127\./.test(address);
    const isHere = of === "self" || (of !== "peer" && found.some(isOwn));
    // A public RPC changes its addresses, and needs no exception.
    if (of === "rpc" && !isHere && found.every((address) => isPublicAddress(address))) return [];
    const closed = of === "peer" ? [...cluster, ...own] : [];
    const addresses = (isHere ? fromPods : found).filter(
      (address) => addressScopeOf(address) !== "closed" && whyAddressBlocked(address, closed) === undefined,
    );
    return addresses.length === 0 ? [] : [{ host, port, addresses }];
  };
  return (await Promise.all(endpoints.map(resolve))).flat();
}

const distinct = (endpoints: readonly LabEndpoint[]): LabEndpoint[] => [
  ...new Map(endpoints.map((one) => [`${one.of} ${one.host} ${one.port}`, one])).values(),
];
