import { API_PORT, API_SERVICE_ADDRESS, type ClusterAddresses, PUBLIC_RESOLVER } from "./addresses.ts";
import { type Exits, NO_EXITS } from "./exits.ts";
import type { PodFacts } from "./pod-facts.ts";

/** Names of the link inside the cluster's network namespace. */
export const CLUSTER_LINK = "uplink";

/** The link to the Internet, of clusters that have one. */
export const WAN_LINK = "wan";

/** An address that no packet has: a set needs an element. */
const NOBODY = "0.0.0.0";

const MASQUERADE = `  chain leaving {
    type nat hook postrouting priority srcnat; policy accept;
    oifname "${WAN_LINK}" masquerade
  }
`;

/** Only pods that leave are tracked. */
const UNTRACKED = `  chain untracked {
    type filter hook output priority raw; policy accept;
    notrack
  }
`;

/** containerd reads the machine's resolv.conf, which names a loopback address under systemd-resolved. */
const REDIRECTED_DNS = `  chain untracked {
    type filter hook output priority raw; policy accept;
    oifname "${WAN_LINK}" accept
    ip daddr 127.0.0.0/8 udp dport 53 accept
    notrack
  }
  chain resolver {
    type nat hook output priority -100; policy accept;
    ip daddr 127.0.0.0/8 udp dport 53 dnat ip to ${PUBLIC_RESOLVER}
  }
`;

export interface Rate {
  perSecond: number;
  burst: number;
}

/** Where this machine may connect to pods: their agents take and give data there. */
const AGENT_PORT = 29_399;

/** New TCP connections of one pod, to whatever address. */
export const POD_CONNECTION_RATE: Rate = { perSecond: 100, burst: 200 };

/** DNS questions of one pod. */
export const POD_DNS_RATE: Rate = { perSecond: 200, burst: 400 };

/** Addresses of live pods by Kubernetes namespace, sorted. */
export type PodsByNamespace = ReadonlyMap<string, readonly string[]>;

/**
 * The cluster's whole packet filter, replaced in one transaction. Pods hang on routed veths, so each of their packets
 * crosses these inet hooks: a pod reaches the pods of its own namespace, and the cluster's DNS if it is configured to ask
 * it. `exits` says which pods may leave the cluster: to addresses in its network namespace, and with `hasInternet` beyond. Whatever is not named here is dropped, which covers a pod whose address is not known yet.
 *
 * Only this machine may use the link to the cluster, even if it forwards packets for its LAN, as it does with Docker. With
 * `pullsImages`, the cluster's own processes reach the Internet too.
 *
 * A pod reaches a port of this machine only if its policy names both that port and the machine's end of the link, never through a
 * range. A lab's controllers reach their own workstation in that way.
 *
 * A pod in the machines' own network reaches the agents in other pods, and the API server at its service's address.
 *
 * Conntrack follows only pods that may leave the cluster, so the others cannot fill its table. Each pod's new
 * connections and DNS queries are rate-limited, because all pods share the processor and the DNS server.
 */
export function renderRuleset(
  addresses: ClusterAddresses,
  pods: PodsByNamespace,
  resolving: readonly string[] = [],
  exits: Exits = NO_EXITS,
  hasInternet = false,
  pullsImages = false,
): string {
  const host = addresses.hostCidr.split("/")[0];
  const answers = `iifname "${WAN_LINK}" ct state established accept`;
  const toHost = (exits.services ?? [])
    .filter(({ address }) => address === host)
    .flatMap(({ pods: from, port }) => [
      `oifname "${CLUSTER_LINK}" ip saddr { ${from.join(", ")} } ip daddr ${host} tcp dport ${port} accept`,
      `iifname "${CLUSTER_LINK}" ip daddr { ${from.join(", ")} } tcp sport ${port} tcp flags & (syn | ack) != syn accept`,
    ]);
  const groups = [...pods.values()].filter((ips) => ips.length > 0);
  const elements = groups.flatMap((ips, group) => ips.map((ip) => `${ip} : jump namespace_${group}`));
  return `table inet dekuper
delete table inet dekuper
table inet dekuper {
${groups.map(renderGroup).join("")}  map sender {
    type ipv4_addr : verdict
${elements.length > 0 ? `    elements = { ${elements.join(", ")} }\n` : ""}  }
  set resolving {
    type ipv4_addr
${resolving.length > 0 ? `    elements = { ${resolving.join(", ")} }\n` : ""}  }
  set opening {
    type ipv4_addr
    flags dynamic
    size 1024
  }
  set asking {
    type ipv4_addr
    flags dynamic
    size 1024
  }
  chain prerouting {
    type filter hook prerouting priority raw; policy accept;
    meta nfproto ipv6 drop
    iifname "${CLUSTER_LINK}" ip saddr != ${host} drop
    iifname != "lo" ip daddr 127.0.0.0/8 drop
    iifname { "lo", "${CLUSTER_LINK}", "${WAN_LINK}" } accept
    ip saddr != ${addresses.podCidr} drop
    tcp flags & (syn | ack) == syn ${overRate("opening", POD_CONNECTION_RATE)} drop
    udp dport 53 ${overRate("asking", POD_DNS_RATE)} drop
${hasInternet ? lines([`ip saddr != { ${[NOBODY, ...exits.pods].join(", ")} } notrack`]) : ""}  }
  chain input {
    type filter hook input priority filter; policy drop;
    iifname { "lo", "${CLUSTER_LINK}" } accept
    ip daddr ${addresses.podGateway} tcp sport ${AGENT_PORT} tcp flags & (syn | ack) != syn accept
    ip saddr @resolving ip daddr ${addresses.node} udp dport 53 accept
    ip saddr @resolving ip daddr ${addresses.node} tcp dport 53 accept
${pullsImages ? lines([answers]) : ""}${lines(exits.rules)}  }
  chain forward {
    type filter hook forward priority filter; policy drop;
    iifname "${CLUSTER_LINK}" ip saddr ${host} tcp dport ${AGENT_PORT} accept
    oifname "${CLUSTER_LINK}" ip daddr ${host} tcp sport ${AGENT_PORT} tcp flags & (syn | ack) != syn accept
${lines(toHost)}    iifname "${CLUSTER_LINK}" drop
    oifname "${CLUSTER_LINK}" drop
${hasInternet ? lines([answers, ...exits.rules.map((rule) => `oifname "${WAN_LINK}" ${rule}`)]) : ""}    ip saddr vmap @sender
  }
${hasInternet ? MASQUERADE + (pullsImages ? REDIRECTED_DNS : UNTRACKED) : ""}  chain output {
    type filter hook output priority filter; policy accept;
    meta nfproto ipv6 drop
    ip daddr ${API_SERVICE_ADDRESS} tcp dport 443 ip daddr set ${addresses.node} tcp dport set ${API_PORT}
    ip daddr ${API_SERVICE_ADDRESS} tcp sport ${API_PORT} ip saddr set ${API_SERVICE_ADDRESS} tcp sport set 443
  }
}
`;
}

const lines = (rules: readonly string[]): string => rules.map((rule) => `    ${rule}\n`).join("");

function overRate(set: string, { perSecond, burst }: Rate): string {
  return `update @${set} { ip saddr limit rate over ${perSecond}/second burst ${burst} packets }`;
}

function renderGroup(ips: readonly string[], group: number): string {
  return `  chain namespace_${group} {\n    ip daddr { ${ips.join(", ")} } accept\n  }\n`;
}

/**
 * Groups pods that may talk. A finished pod's address may be given to another pod, so it counts no more; an address
 * that two namespaces claim belongs to neither.
 */
export function groupPods(pods: readonly PodFacts[]): PodsByNamespace {
  const owner = new Map<string, string | undefined>();
  for (const pod of pods) {
    if (!pod.ip || pod.hostNetwork || pod.phase === "Succeeded" || pod.phase === "Failed") continue;
    const other = owner.has(pod.ip) && owner.get(pod.ip) !== pod.namespace;
    owner.set(pod.ip, other ? undefined : pod.namespace);
  }
  const groups = new Map<string, string[]>();
  for (const [ip, namespace] of [...owner].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (namespace === undefined) continue;
    groups.set(namespace, [...(groups.get(namespace) ?? []), ip]);
  }
  return new Map([...groups].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Returns the sorted addresses that may use the cluster's DNS. Leaves out an address if any pod with it has `dnsPolicy: None`. */
export function resolvingPods(pods: readonly PodFacts[], groups: PodsByNamespace): string[] {
  const without = new Set(pods.filter(({ dnsPolicy }) => dnsPolicy === "None").map(({ ip }) => ip));
  return [...groups.values()]
    .flat()
    .filter((ip) => !without.has(ip))
    .sort();
}
