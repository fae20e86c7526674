/**
 * Resolves the hosts in a provider's private network that it opens to tasks. The daemon looks up the names, so that a
 * lease's gateway and its network policy agree on the addresses. The cluster's machines and API server, cloud metadata
 * services, and loopback and link-local addresses stay blocked even if a listed name resolves to them.
 */

import { lookup } from "node:dns/promises";
import type { Lab } from "@dekuper/protocol";
import { closedTo, DekuperError, LOCAL_MARKET, namesOf } from "@dekuper/protocol";
import { containsAddress, isPublicAddress, toBlockList } from "@dekuper/protocol/node";
import { parsePrivateHost } from "../config/private-hosts.ts";
import type { KubeNodeJson, KubernetesApi } from "./api/kubernetes-api.ts";
import { daemonSourceAddresses } from "./api/own-address.ts";
import type { PrivateHost } from "./driver.ts";
import { type GatewayProxy, machineAddressesOf } from "./objects/gateway.ts";
import type { PodOptions } from "./objects/pod.ts";

/** The IP ranges used for servers in private networks. Loopback, link-local and multicast ranges are excluded. */
const PRIVATE_IP_RANGES = toBlockList([
  ...["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"],
  ...["198.18.0.0/15", "192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24"],
]);
/** Cloud metadata services inside private IP ranges: Alibaba, AWS, Google, Oracle, Akamai and Scaleway. */
const METADATA_SERVICE_RANGES = toBlockList([
  ...["100.100.100.200", "fd00:ec2::/32", "fd20:ce::254"],
  ...["fd00:c1::a9fe:a9fe", "fd00:a9fe:a9fe::1", "fd00:42::42"],
]);
/** How long the resolved addresses of private hosts are cached. */
export const ADDRESS_CACHE_TTL_MS = 30_000;
const API_TIMEOUT_MS = 15_000;

/**
 * Returns why an address stays blocked even though the provider lists it, or undefined if it is allowed. `cluster` holds
 * the addresses of the cluster's machines and API server.
 */
export function whyAddressBlocked(address: string, cluster: readonly string[]): string | undefined {
  if (containsAddress(toBlockList(cluster), address)) return "a machine of the cluster, or its API";
  if (containsAddress(METADATA_SERVICE_RANGES, address)) return "a metadata service";
  if (isPublicAddress(address) || containsAddress(PRIVATE_IP_RANGES, address)) return undefined;
  return "a loopback, link-local or reserved address";
}

/**
 * Tells whether a task's `network` allowlist covers a host. A local market must be listed by name, never by a pattern,
 * because anyone who reaches its chain can control it.
 */
export function isHostAllowlisted(
  host: string,
  network: readonly string[] = [],
  sets?: PodOptions["networkSets"],
): boolean {
  if (host === LOCAL_MARKET.host) return network.includes(host);
  return closedTo([host], namesOf(network, sets)) === undefined;
}

/** Returns the provider's and its lab's CA certificates if the task may reach a private host or the proxy, and so must trust them. */
export function caCertificatesFor(
  network: readonly string[] | undefined,
  { privateHosts = [], privateCa, proxy, networkSets, labHosts }: PrivateHostOptions,
): string | undefined {
  const isReached = (entry: string) => isHostAllowlisted(parsePrivateHost(entry).host, network, networkSets);
  const isProxied = proxy !== undefined && network !== undefined;
  const lab = labHosts?.();
  return joinAuthorities(
    isProxied || privateHosts.some(isReached) ? privateCa : undefined,
    lab?.privateHosts?.some(isReached) ? lab.privateCa : undefined,
  );
}

export const joinAuthorities = (...pems: readonly (string | undefined)[]): string | undefined =>
  pems.filter((pem) => pem !== undefined).join("\n") || undefined;

export interface PrivateHostOptions extends Pick<PodOptions, "networkSets" | "ownAddresses"> {
  /** Hosts of the provider's own network that tasks may reach, as `HOST` or `HOST:PORT`. */
  readonly privateHosts?: readonly string[] | undefined;
  /** The CA certificates of the private hosts, in PEM format. */
  readonly privateCa?: string | undefined;
  /** @internal Returns the private hosts and CA certificates that a lab's founder names at present. */
  readonly labHosts?: (() => Pick<Lab, "privateHosts" | "privateCa"> | undefined) | undefined;
  /** The URL of the proxy through which gateways reach all other hosts. */
  readonly proxy?: string | undefined;
}

interface ResolverDependencies {
  readonly lookUp: (host: string) => Promise<readonly string[]>;
  /** Returns the cluster's own addresses, which stay blocked whatever the provider lists. */
  readonly cluster: () => Promise<readonly string[]>;
  /** Returns a lab's hosts with their addresses. */
  readonly ofLab?: (() => Promise<readonly PrivateHost[]>) | undefined;
  /** Returns the current time in milliseconds. */
  readonly now: () => number;
}

/** Finds the addresses of the provider's private hosts. A lease's gateway and its network policy both get them from here. */
export class PrivateHostResolver {
  private readonly entries: readonly string[];
  private readonly sources: ResolverDependencies;
  private readonly proxyUrl: string | undefined;
  private readonly lastFound = new Map<string, readonly string[]>();
  private kept: { readonly at: number; readonly hosts: Promise<PrivateHost[]> } | undefined;

  constructor(entries: readonly string[], sources: ResolverDependencies, proxyUrl?: string) {
    this.proxyUrl = proxyUrl;
    this.entries = entries;
    this.sources = sources;
  }

  static of(
    api: KubernetesApi,
    options: PrivateHostOptions,
    ofLab?: ResolverDependencies["ofLab"],
  ): PrivateHostResolver {
    return new PrivateHostResolver(
      options.privateHosts ?? [],
      {
        lookUp: resolveHost,
        cluster: async () => [...(options.ownAddresses ?? []), ...(await clusterAddresses(api))],
        ofLab,
        now: () => performance.now(),
      },
      options.proxy,
    );
  }

  /** Returns the private hosts with their allowed addresses. Throws if the cluster's own addresses cannot be determined. */
  async read(): Promise<readonly PrivateHost[]> {
    return (await Promise.all([this.readOwn(), this.sources.ofLab?.() ?? []])).flat();
  }

  private async readOwn(): Promise<readonly PrivateHost[]> {
    if (this.entries.length === 0) return [];
    const at = this.sources.now();
    if (this.kept === undefined || at - this.kept.at >= ADDRESS_CACHE_TTL_MS)
      this.kept = { at, hosts: this.find() };
    return this.kept.hosts.catch((error: unknown) => {
      this.kept = undefined;
      throw error;
    });
  }

  proxy(): Promise<GatewayProxy | undefined> {
    return findProxy(this.proxyUrl, (host) => this.addressesOf(host));
  }

  /** Resolves a host, and falls back to the last result if DNS fails, because a lease keeps these addresses for its lifetime. */
  private async addressesOf(host: string): Promise<readonly string[]> {
    const found = await this.sources.lookUp(host).catch(() => this.lastFound.get(host) ?? []);
    this.lastFound.set(host, found);
    return found;
  }

  private async find(): Promise<PrivateHost[]> {
    const cluster = await this.sources.cluster();
    return Promise.all(
      this.entries.map(parsePrivateHost).map(async ({ host, port }) => {
        const found = await this.addressesOf(host);
        const addresses = found.filter((address) => whyAddressBlocked(address, cluster) === undefined);
        if (addresses.length > 0) return { host, port, addresses };
        const [first] = found;
        const problem = first ? `leads to ${first}, ${whyAddressBlocked(first, cluster)}` : "cannot be found";
        return { host, port, addresses, problem };
      }),
    );
  }
}

/** Resolves the provider's proxy, if it has one. Throws `CONFIG_INVALID` if the proxy has no address that pods can reach. */
export async function findProxy(
  url: string | undefined,
  resolve: ResolverDependencies["lookUp"] = resolveHost,
): Promise<GatewayProxy | undefined> {
  if (url === undefined) return undefined;
  const { hostname, port, username, password } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, "");
  const addresses = (await resolve(host).catch(() => [])).filter(
    (address) => whyAddressBlocked(address, []) === undefined,
  );
  if (addresses.length === 0)
    throw new DekuperError("CONFIG_INVALID", `internet.proxy: ${host} has no address that pods can reach.`, {
      details: { key: "internet.proxy" },
      hint: "Correct the proxy's name. A loopback address would lead to the pod itself.",
    });
  const login = username === "" ? "" : decodeURIComponent(`${username}:${password}`);
  return { host, port: Number(port || 80), addresses, login };
}

/** Returns the IP addresses of the machines, the daemon and the API server (both as configured and as advertised). */
export async function clusterAddresses(api: KubernetesApi): Promise<string[]> {
  const signal = AbortSignal.timeout(API_TIMEOUT_MS);
  const [machines, about, daemon] = await Promise.all([
    api.list<KubeNodeJson>("/api/v1/nodes", {}, signal),
    api.get<{ serverAddressByClientCIDRs?: { serverAddress: string }[] }>("/api", signal),
    daemonSourceAddresses(api.server),
  ]);
  const addressesAt = async (url: string) => resolveHost(new URL(url).hostname.replace(/^\[|\]$/g, ""));
  const servers = await Promise.all([
    addressesAt(api.server),
    // The advertised name may resolve only inside the network of a managed control plane.
    ...(about.serverAddressByClientCIDRs ?? []).map(({ serverAddress }) =>
      addressesAt(`https://${serverAddress}`).catch(() => []),
    ),
  ]);
  return [...machineAddressesOf(machines), ...daemon, ...servers.flat()];
}

export async function resolveHost(host: string): Promise<string[]> {
  if (host === LOCAL_MARKET.host) return [LOCAL_MARKET.address];
  return (await lookup(host, { all: true })).map(({ address }) => address);
}
