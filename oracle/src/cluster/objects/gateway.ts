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
import type { KubeNodeJson, PodJson } from "../api/kubernetes-api.ts";
import type { LeasePodsRequest, PrivateHost } from "../driver.ts";
import { isLive } from "../workers/pods.ts";
import { guestAnnotations, podSchedulingFields } from "./for-sale.ts";
import { MAX_BACKOFF_LIMIT, maxPodLifetimeSeconds } from "./job.ts";
import { pullSecretsOf } from "./login.ts";
import { labels, leaseLabels, names, namespaceOf } from "./names.ts";
import type { NetworkPolicy } from "./network-policies.ts";
import { type PodOptions, readOnlySecurityContext, restrictedPodSettings } from "./pod.ts";
import { publicIpBlocks } from "./public-blocks.ts";

/** Address and token of the gateway for a worker's agent: the body of `PUT /gateway`. */
export interface GatewayEndpoint {
  readonly address: string;
  readonly token: string;
}

/** The provider's proxy, through which a gateway reaches public addresses. */
export interface GatewayProxy extends PrivateHost {
  /** The proxy's credentials as `USER:PASSWORD`, or an empty string. */
  readonly login: string;
}

const GATEWAY_TOKEN_VARIABLE = "GATEWAY_TOKEN";
/** Time after which a gateway on a lost machine is replaced on another one, in seconds. */
const LOST_MACHINE_TOLERATION_SECONDS = 5;

/**
 * Renders the Job of the gateway, the only pod of a lease that may connect to the Internet. It proxies the workers'
 * connections to the hosts that the task may reach. `hosts` lists those in the provider's private network.
 */
export function renderGateway(
  node: Address,
  order: LeasePodsRequest,
  options: PodOptions & { readonly machines: readonly KubeNodeJson[]; readonly token: string },
  hosts: readonly PrivateHost[] = [],
  proxy?: GatewayProxy,
): V1Job {
  const named = hosts.flatMap(({ host, port, addresses }) => addresses.map((at) => `${host}:${port}=${at}`));
  const own = new Set([...machineAddressesOf(options.machines), ...(options.ownAddresses ?? [])]);
  const closed = [...own].filter((address) => isPublicAddress(address));
  const subnets = options.closedSubnets?.() ?? [];
  const isLost = (key: string) => ({
    key: `node.kubernetes.io/${key}`,
    operator: "Exists",
    effect: "NoExecute",
    tolerationSeconds: LOST_MACHINE_TOLERATION_SECONDS,
  });
  const placed = podSchedulingFields(options);
  const metadata = { labels: { ...leaseLabels(node, order), [labels.gateway]: "true" } };
  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { ...metadata, name: names.gateway, namespace: namespaceOf(order) },
    spec: {
      backoffLimit: MAX_BACKOFF_LIMIT,
      activeDeadlineSeconds: maxPodLifetimeSeconds(order.envelope),
      template: {
        metadata: { ...metadata, annotations: guestAnnotations(options) },
        spec: {
          ...restrictedPodSettings(options),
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
                { name: GATEWAY_TOKEN_VARIABLE, value: options.token },
                { name: "GATEWAY_CLOSED", value: closed.join(" ") },
                ...(subnets.length > 0 ? [{ name: "GATEWAY_SUBNETS", value: subnets.join(" ") }] : []),
                { name: "GATEWAY_PRIVATE", value: named.join(" ") },
                ...(proxy ? proxyVariables(proxy) : []),
                { name: "GOMEMLIMIT", value: "160MiB" },
              ],
              securityContext: readOnlySecurityContext,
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
export function machineAddressesOf(machines: readonly KubeNodeJson[]): readonly string[] {
  const all = machines.flatMap(({ status }) => status?.addresses ?? []);
  return all.filter(({ type }) => /IP$/.test(type)).map(({ address }) => address);
}

/** The network policy that lets the gateway connect to public addresses, except to port 25, and to the ports of these private hosts. */
export function renderGatewayPolicy(
  node: Address,
  order: LeasePodsRequest,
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
        { to: publicIpBlocks().map((ipBlock) => ({ ipBlock })), ports: [tcp(1, 24), tcp(26, 65_535)] },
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
export function gatewayEndpointOf(pods: readonly PodJson[]): GatewayEndpoint | undefined {
  const pod = findGatewayPod(pods);
  const address = pod?.status?.phase === "Running" ? pod.status.podIP : undefined;
  const env = pod?.spec?.containers[0]?.env ?? [];
  const token = env.find(({ name }) => name === GATEWAY_TOKEN_VARIABLE)?.value;
  return address === undefined || token === undefined ? undefined : { address, token };
}

/** Builds the request that points an agent's proxy at the gateway. */
export const setGatewayRequest = (gateway: GatewayEndpoint | undefined) =>
  ({ method: "PUT", path: "/gateway", body: gateway }) as const;

/** Finds the live gateway pod among a lease's pods. */
export function findGatewayPod(pods: readonly PodJson[]): PodJson | undefined {
  return pods.find((pod) => pod.metadata?.labels?.[labels.gateway] !== undefined && isLive(pod));
}
