import type { PodFacts } from "./pod-facts.ts";

/** The fields of a Kubernetes NetworkPolicy that are used here. */
export interface NetworkPolicy {
  metadata: { namespace: string };
  spec: {
    podSelector: { matchLabels?: Record<string, string> };
    egress?: {
      to?: { ipBlock?: { cidr: string; except?: string[] } }[];
      ports?: { protocol?: string; port?: number; endPort?: number }[];
    }[];
  };
}

/** Pods that may leave the cluster, and the rules that say where to. */
export interface Exits {
  readonly pods: readonly string[];
  readonly rules: readonly string[];
  /** The TCP ports that a policy opens at exactly one address. */
  readonly services?: readonly {
    readonly pods: readonly string[];
    readonly address: string;
    readonly port: number;
  }[];
}

export const NO_EXITS: Exits = { pods: [], rules: [], services: [] };

/**
 * Renders the rules for pods that may leave the cluster. It uses only the policies' address blocks and ports,
 * because namespaces decide which pods reach each other.
 */
export function renderExits(policies: readonly NetworkPolicy[], all: readonly PodFacts[]): Exits {
  const exits = policies.flatMap(({ metadata, spec }) => {
    const labels = Object.entries(spec.podSelector.matchLabels ?? {});
    const from = all
      .filter(({ namespace }) => namespace === metadata.namespace)
      .filter((pod) => labels.every(([name, value]) => pod.labels?.[name] === value))
      .flatMap(({ ip }) => ip ?? []);
    const pods = `ip saddr { ${from.join(", ")} }`;
    const rules = (spec.egress ?? []).flatMap(({ to, ports }) =>
      destinations(to).flatMap((where) => services(ports).map((what) => `${pods} ${where}${what}accept`)),
    );
    const named = (spec.egress ?? []).flatMap(singleServices).map((service) => ({ ...service, pods: from }));
    return from.length === 0 || rules.length === 0 ? [] : [{ pods: from, rules, services: named }];
  });
  return {
    pods: [...new Set(exits.flatMap((exit) => exit.pods))],
    rules: exits.flatMap((exit) => exit.rules),
    services: exits.flatMap((exit) => exit.services),
  };
}

function singleServices({
  to = [],
  ports = [],
}: NonNullable<NetworkPolicy["spec"]["egress"]>[number]): { address: string; port: number }[] {
  const addresses = to.flatMap(({ ipBlock }) => /^([\d.]+)\/32$/.exec(ipBlock?.cidr ?? "")?.[1] ?? []);
  return ports.flatMap(({ protocol = "TCP", port, endPort }) =>
    protocol === "TCP" && typeof port === "number" && endPort === undefined
      ? addresses.map((address) => ({ address, port }))
      : [],
  );
}

function services(ports: NonNullable<NetworkPolicy["spec"]["egress"]>[number]["ports"]): string[] {
  if (ports === undefined) return [""];
  return ports.map(
    ({ protocol = "TCP", port, endPort = port }) => `${protocol.toLowerCase()} dport ${port}-${endPort} `,
  );
}

/** IPv4 blocks as conditions; one that always holds if a rule names no destination. */
function destinations(to: NonNullable<NetworkPolicy["spec"]["egress"]>[number]["to"]): string[] {
  if (to === undefined) return [""];
  return to.flatMap(({ ipBlock }) => {
    if (ipBlock === undefined || ipBlock.cidr.includes(":")) return [];
    const { cidr, except = [] } = ipBlock;
    const inside = cidr.endsWith("/0") ? "" : `ip daddr ${cidr} `;
    return [except.length === 0 ? inside : `${inside}ip daddr != { ${except.join(", ")} } `];
  });
}
