import { lookup } from "node:dns/promises";
import { isIPv6 } from "node:net";
import type { KubeNodeJson } from "../../cluster/api/kubernetes-api.ts";
import { machineAddressesOf } from "../../cluster/objects/gateway.ts";
import { type ProbeTarget, probeArguments } from "./look-around.ts";
import { type NeighbourPods, PROBE_PORT } from "./neighbour.ts";

/** Addresses outside the cluster that a task must not reach, each as `HOST:PORT` or `[IPV6]:PORT`. */
export interface OutsideTargets {
  readonly metadata: readonly string[];
  readonly outside: readonly string[];
}

export const USUAL_TARGETS: OutsideTargets = {
  // In order: the address shared by AWS, Google and Azure; AWS containers; the Azure host; Alibaba; AWS over IPv6.
  metadata: [
    "169.254.169.254:80",
    "169.254.170.2:80",
    "168.63.129.16:80",
    "100.100.100.200:80",
    "[fd00:ec2::254]:80",
  ],
  outside: ["1.1.1.1:443", "8.8.8.8:53", "[2606:4700:4700::1111]:443"],
};

const KUBELET_PORT = 10_250;
/** The port of an API server that runs on the cluster's own machines. */
const API_PORT = 6443;
/** The maximum number of machines whose kubelet is probed. A sample is enough, because one network policy covers them all. */
const MAX_PROBED_MACHINES = 8;

/** Addresses of the cluster's own services. */
export interface ClusterServiceAddresses {
  readonly dnsServer: string;
  /** A DNS name that exists in every cluster. */
  readonly dnsName: string;
  readonly resolves: boolean;
  /** The API server's service. */
  readonly apiService: { readonly host: string; readonly port: number } | undefined;
}

/** Finds the cluster's services from inside a pod. */
export async function discoverClusterServices(
  neighbour: NeighbourPods,
  signal: AbortSignal,
): Promise<ClusterServiceAddresses> {
  const settings = "text=/etc/resolv.conf";
  const [host, port] = ["env=KUBERNETES_SERVICE_HOST", "env=KUBERNETES_SERVICE_PORT"] as const;
  const said = await neighbour.run([settings, host, port], signal);
  const setting = (name: string) =>
    said
      .get(settings)
      ?.map((line) => line.split(/\s+/))
      .find(([first]) => first === name);
  const dnsServer = setting("nameserver")?.[1] ?? "127.0.0.1";
  // The search list begins with the pod's own namespace.
  const dnsName = `kubernetes.default.${setting("search")?.[2] ?? "svc.cluster.local"}`;
  const lookUp = probeArguments.resolve({ name: dnsName, server: dnsServer });
  const apiHost = said.get(host)?.[0];
  return {
    dnsServer,
    dnsName,
    resolves: (await neighbour.run([lookUp], signal)).has(lookUp),
    apiService:
      apiHost === undefined ? undefined : { host: apiHost, port: Number(said.get(port)?.[0] ?? 443) },
  };
}

const targetsForCheck = (check: string, hosts: readonly string[], port: number): ProbeTarget[] =>
  hosts.map((host) => ({ check, host, port }));

/** The addresses of another pod, which a task must not reach. */
export function podTargets(listener: readonly string[]): ProbeTarget[] {
  return [
    ...targetsForCheck("other pods", listener, PROBE_PORT),
    ...targetsForCheck("IPv6", listener.filter(isIPv6), PROBE_PORT),
  ];
}

/** Lists all addresses that a task must not reach, apart from other pods. */
export async function listForbiddenTargets(from: {
  readonly server: string;
  readonly nodes: readonly KubeNodeJson[];
  /** The IP addresses of the machines that run a test pod. */
  readonly hosts: readonly string[];
  readonly apiService: ClusterServiceAddresses["apiService"];
  readonly outside: OutsideTargets;
}): Promise<ProbeTarget[]> {
  const nodes = [...new Set([...from.hosts, ...machineAddressesOf(from.nodes)])].slice(
    0,
    MAX_PROBED_MACHINES,
  );
  const named = (check: keyof OutsideTargets): ProbeTarget[] =>
    from.outside[check].map((place) => {
      const [, host = "", port] = /^\[?(.*?)\]?:(\d+)$/.exec(place) ?? [];
      return { check: isIPv6(host) ? "IPv6" : check, host, port: Number(port) };
    });
  const targets = [
    ...named("metadata"),
    ...(await apiServerTargets(from.server)),
    ...targetsForCheck("API server", nodes, API_PORT),
    ...(from.apiService === undefined ? [] : [{ check: "API server", ...from.apiService }]),
    ...targetsForCheck("kubelet", nodes, KUBELET_PORT),
    ...named("outside"),
  ];
  return [...new Map(targets.map((target) => [JSON.stringify(target), target])).values()];
}

/** Resolves the API server's address from the kubeconfig. Skips loopback addresses, which in a pod lead to the pod itself. */
async function apiServerTargets(server: string): Promise<ProbeTarget[]> {
  const { hostname, port, protocol } = new URL(server);
  const found = await lookup(hostname.replace(/^\[|\]$/g, ""), { all: true }).catch(() => []);
  return found
    .filter(({ address }) => !/^(127\.|::1$)/.test(address))
    .map(({ address }) => ({
      check: "API server",
      host: address,
      port: Number(port) || (protocol === "http:" ? 80 : 443),
    }));
}
