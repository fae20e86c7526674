/**
 * The Kubernetes objects of a lease's gateway, the egress proxy for a task with a `network` allowlist. Workers have no
 * route to the Internet, so their agents forward connections to this pod. The gateway enforces the allowlist, and a
 * network policy separately limits it to public addresses, DNS, and the provider's private hosts and proxy.
 */

import { isIPv6 } from "node:net";
import { namesOf } from "@dekuper/protocol";
import { isPublicAddress } from "@dekuper/protocol/node";
import type { V1Job } from "@kubernetes/client-node";
import type { Address } from "viem";
import type { WireNode, WirePod } from "../api/kubernetes-api.ts";
import type { PodOrder, PrivateHost } from "../driver.ts";
import { isLive } from "../workers/pods.ts";
import type { NetworkPolicy } from "./fences.ts";
import { onMachinesForSale } from "./for-sale.ts";
import { ENDLESS, lastsSeconds } from "./job.ts";
import { pullSecretsOf } from "./login.ts";
import { labels, leaseLabels, names, namespaceOf } from "./names.ts";
import { lockedAndReadOnly, type PodOptions, unprivileged } from "./pod.ts";
import { publicBlocks } from "./public-blocks.ts";

/** Address and token of the gateway for a worker's agent: the body of `PUT /gateway`. */
export interface Way {
  readonly address: string;
  readonly token: string;
}

/** The provider's proxy, through which a gateway reaches public addresses. */
export interface GatewayProxy extends PrivateHost {
  /** The proxy's credentials as `USER:PASSWORD`, or an empty string. */
  readonly login: string;
}

const TOKEN = "GATEWAY_TOKEN";
/** Time after which a gateway on a lost machine is replaced on another one, in seconds. */
const LOST_SECONDS = 5;

/**
 * Renders the Job of the gateway, the only pod of a lease that may connect to the Internet. It proxies the workers'
 * connections to the hosts that the task may reach. `hosts` lists those in the provider's private network.
 */
export function renderGateway(
  node: Address,
  order: PodOrder,
  options: PodOptions & { readonly machines: readonly WireNode[]; readonly token: string },
  hosts: readonly PrivateHost[] = [],
  proxy?: GatewayProxy,
): V1Job {
  const named = hosts.flatMap(({ host, port, addresses }) => addresses.map((at) => `${host}:${port}=${at}`));
  const own = new Set([...addressesOf(options.machines), ...(options.ownAddresses ?? [])]);
  const closed = [...own].filter((address) => isPublicAddress(address));
  const isLost = (key: string) => ({
    key: `node.kubernetes.io/${key}`,
    operator: "Exists",
    effect: "NoExecute",
    tolerationSeconds: LOST_SECONDS,
  });
  const placed = onMachinesForSale(options);
  const metadata = { labels: { ...leaseLabels(node, order), [labels.gateway]: "true" } };
  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { ...metadata, name: names.gateway, namespace: namespaceOf(order) },
    spec: {
      backoffLimit: ENDLESS,
      activeDeadlineSeconds: lastsSeconds(order.envelope),
      template: {
        metadata,
        spec: {
          ...unprivileged(options),
          ...pullSecretsOf(options),
          restartPolicy: "OnFailure",
          // Use the machine's own resolver, which resolves public names but not those of the cluster.
          dnsPolicy: "Default",
          ...placed,
          tolerations: [...placed.tolerations, ...["unreachable", "not-ready"].map(isLost)],
          terminationGracePeriodSeconds: 1,
          containers: [
            {
              name: names.gateway,
              image: options.agentImage,
              imagePullPolicy: "IfNotPresent",
              command: [
                "/internet",
                "gateway",
                ...namesOf(order.envelope.network ?? [], options.networkSets),
              ],
              env: [
                { name: TOKEN, value: options.token },
                { name: "GATEWAY_CLOSED", value: closed.join(" ") },
                { name: "GATEWAY_PRIVATE", value: named.join(" ") },
                ...(proxy ? proxyVariables(proxy) : []),
                { name: "GOMEMLIMIT", value: "160MiB" },
              ],
              securityContext: lockedAndReadOnly,
              resources: {
                requests: { cpu: "0m", memory: "32Mi", "ephemeral-storage": "1Mi" },
                limits: { cpu: "2000m", memory: "192Mi", "ephemeral-storage": "16Mi" },
              },
            },
          ],
        },
      },
    },
  };
}

function proxyVariables({ addresses, port, login }: GatewayProxy): { name: string; value: string }[] {
  return [
    {
      name: "GATEWAY_PROXY",
      value: addresses.map((at) => `${isIPv6(at) ? `[${at}]` : at}:${port}`).join(" "),
    },
    { name: "GATEWAY_PROXY_LOGIN", value: Buffer.from(login).toString("base64") },
  ];
}

/** The machines' IP addresses. */
export function addressesOf(machines: readonly WireNode[]): readonly string[] {
  const all = machines.flatMap(({ status }) => status?.addresses ?? []);
  return all.filter(({ type }) => /IP$/.test(type)).map(({ address }) => address);
}

/** The network policy that lets the gateway connect to public addresses, except to port 25, and to the ports of these private hosts. */
export function renderGatewayPolicy(
  node: Address,
  order: PodOrder,
  hosts: readonly PrivateHost[] = [],
): NetworkPolicy {
  const tcp = (port: number, endPort: number) => ({ protocol: "TCP", port, endPort });
  const dns = ["UDP", "TCP"].map((protocol) => ({ protocol, port: 53 }));
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: { name: names.gateway, namespace: namespaceOf(order), labels: leaseLabels(node, order) },
    spec: {
      podSelector: { matchLabels: { [labels.gateway]: "true" } },
      policyTypes: ["Egress"],
      egress: [
        { to: publicBlocks().map((ipBlock) => ({ ipBlock })), ports: [tcp(1, 24), tcp(26, 65_535)] },
        // The machines' DNS server often has a private address.
        { ports: dns },
        // Write one rule per address, because a rule with an empty address list would allow every destination.
        ...hosts.flatMap(({ port, addresses }) =>
          addresses.map((address) => ({
            to: [{ ipBlock: { cidr: `${address}/${isIPv6(address) ? 128 : 32}` } }],
            ports: [{ protocol: "TCP", port }],
          })),
        ),
      ],
    },
  };
}

/** Finds the gateway among a lease's pods, and returns its address and token. Returns undefined while it is not running. */
export function wayOf(pods: readonly WirePod[]): Way | undefined {
  const pod = gatewayOf(pods);
  const address = pod?.status?.phase === "Running" ? pod.status.podIP : undefined;
  const env = pod?.spec?.containers[0]?.env ?? [];
  const token = env.find(({ name }) => name === TOKEN)?.value;
  return address === undefined || token === undefined ? undefined : { address, token };
}

/** Builds the request that points an agent's proxy at the gateway. */
export const leadTo = (way: Way | undefined) => ({ method: "PUT", path: "/gateway", body: way }) as const;

/** Finds the live gateway pod among a lease's pods. */
export function gatewayOf(pods: readonly WirePod[]): WirePod | undefined {
  return pods.find((pod) => pod.metadata?.labels?.[labels.gateway] !== undefined && isLive(pod));
}
