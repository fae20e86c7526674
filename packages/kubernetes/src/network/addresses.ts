import ipaddr from "ipaddr.js";
import { KubernetesError } from "../errors.ts";

/** The addresses of one cluster. */
export interface ClusterAddresses {
  /** Which of the address plans this is; distinct among the clusters of one machine. */
  index: number;
  /** The host's end of the link, with prefix length. */
  hostCidr: string;
  /** The cluster's end: API server, kubelet and DNS listen here. */
  node: string;
  nodeCidr: string;
  /** The link's network. The host reaches the pods through it. */
  linkCidr: string;
  podCidr: string;
  /** The pods' next hop, on the cluster's end of every pod's veth. */
  podGateway: string;
}

/** Where pods that may leave the cluster ask for public names. */
export const PUBLIC_RESOLVER = "169.254.53.53";

/** The first address of the service range: what `kubernetes.default` resolves to. */
export const API_SERVICE_ADDRESS = "10.96.0.1";
/** Kubernetes listens here on every cluster's own address. */
export const API_PORT = 6443;

const plansFrom = (first: number, length: number): number[] => Array.from({ length }, (_, at) => first + at);
const PRIVATE_PLANS = plansFrom(0, 256);
/** These lie in the range for benchmarks (RFC 2544), which neither a campus nor Docker hands out. */
const BENCHMARK_PLANS = plansFrom(PRIVATE_PLANS.length, 128);
/** VPNs replace the default route by shorter prefixes than this, such as 0.0.0.0/1 and 128.0.0.0/1. */
const WIDEST_NETWORK = 8;

export function clusterAddresses(index: number): ClusterAddresses {
  const at = BENCHMARK_PLANS.indexOf(index);
  const [link, pods] =
    at < 0 ? [`10.213.${index}`, `10.214.${index}`] : [`198.19.${2 * at}`, `198.19.${2 * at + 1}`];
  return {
    index,
    hostCidr: `${link}.1/30`,
    node: `${link}.2`,
    nodeCidr: `${link}.2/30`,
    linkCidr: `${link}.0/30`,
    podCidr: `${pods}.0/24`,
    podGateway: `${pods}.1`,
  };
}

export interface SubnetChoice {
  /** Indices that other clusters of this machine hold. */
  taken: readonly number[];
  /** IPv4 destinations the host already has routes to, as `a.b.c.d/len` (default route left out). */
  hostRoutes: readonly string[];
  /** Tried first: the plan that this state folder had before. */
  preferred?: number | undefined;
  /** True to try 10.0.0.0/8 last. No route shows which parts of it lie behind the router. */
  avoidsPrivate?: boolean;
}

/** Chooses an address plan that no other cluster uses and that does not overlap the host's routes. */
export function chooseSubnet(choice: SubnetChoice): number {
  const { taken, preferred = -1, avoidsPrivate } = choice;
  const routes = choice.hostRoutes.filter((route) => parseCidr(route)[1] >= WIDEST_NETWORK);
  const isFree = (index: number): boolean => {
    const { linkCidr, podCidr } = clusterAddresses(index);
    return (
      !taken.includes(index) && !routes.some((route) => overlaps(route, linkCidr) || overlaps(route, podCidr))
    );
  };
  const plans = avoidsPrivate
    ? [...BENCHMARK_PLANS, ...PRIVATE_PLANS]
    : [...PRIVATE_PLANS, ...BENCHMARK_PLANS];
  const found = plans.includes(preferred) && isFree(preferred) ? preferred : plans.find(isFree);
  if (found !== undefined) return found;
  throw new KubernetesError(
    "NO_FREE_SUBNET",
    "every address plan is in use by a cluster or overlaps the host's routes",
    {
      details: { taken: choice.taken },
      hint: "stop clusters that are not needed: `node devnet/kubernetes/src/main.ts down --state DIR`",
    },
  );
}

/** Tells whether two IPv4 networks overlap. */
export function overlaps(a: string, b: string): boolean {
  const [[left, leftLength], [right, rightLength]] = [parseCidr(a), parseCidr(b)];
  return left.match(right, Math.min(leftLength, rightLength));
}

/** `ip route` prints a route to one host without a prefix length. */
const parseCidr = (cidr: string): [ipaddr.IPv4, number] =>
  ipaddr.IPv4.parseCIDR(cidr.includes("/") ? cidr : `${cidr}/32`);
