import { existsSync, readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import type { ClusterLayout } from "../layout.ts";
import { runCommand, succeeds } from "../machine/command.ts";
import { API_SERVICE_ADDRESS, type ClusterAddresses } from "./addresses.ts";
import { CLUSTER_LINK, renderRuleset } from "./ruleset.ts";

/** Sysctls of the cluster's network namespace; the machine's own stay as they are. */
const NAMESPACE_SYSCTLS = {
  "net/ipv4/ip_forward": "1",
  // A pod cannot send with another pod's address: the way back would be another veth.
  "net/ipv4/conf/all/rp_filter": "1",
  "net/ipv4/conf/default/rp_filter": "1",
  "net/ipv4/conf/all/accept_redirects": "0",
  "net/ipv4/conf/all/send_redirects": "0",
  "net/ipv6/conf/all/disable_ipv6": "1",
  "net/ipv6/conf/default/disable_ipv6": "1",
};

/** Lets the packet filter redirect containerd's questions to a resolver on loopback. It drops all that arrives for loopback. */
const PULL_SYSCTLS = { "net/ipv4/conf/default/route_localnet": "1" };

/** Runs a command in the cluster's network namespace, without changing mounts as `ip netns exec` does. */
export function inNetworkNamespace(path: string, command: readonly string[]): string[] {
  return ["nsenter", `--net=${path}`, "--", ...command];
}

/** Destinations that the host has routes to, the default route left out. */
export async function hostRoutes(): Promise<string[]> {
  const routes = await runCommand("ip", ["-4", "-json", "route", "show", "table", "all"]);
  const parsed: unknown = JSON.parse(routes || "[]");
  if (!Array.isArray(parsed)) return [];
  return parsed.map((route: { dst?: string }) => route.dst ?? "default").filter((dst) => /^\d/.test(dst));
}

/** Whether this machine has a way to the Internet by IPv4. */
export async function hasDefaultRoute(): Promise<boolean> {
  return (await runCommand("ip", ["-4", "route", "show", "default"])) !== "";
}

/** Makes the namespace, its one link to the host, and the packet filter, before anything runs in it. */
export async function createNetwork(
  layout: ClusterLayout,
  addresses: ClusterAddresses,
  pullsImages = false,
): Promise<void> {
  const { netns, netnsPath, hostLink } = layout;
  await runCommand("ip", ["netns", "add", netns]);
  await inNamespace(
    netnsPath,
    ["sh", "-c", "cd /proc/sys && while read -r k v; do [ ! -e $k ] || echo $v > $k; done"],
    {
      input: Object.entries({ ...NAMESPACE_SYSCTLS, ...(pullsImages && PULL_SYSCTLS) })
        .map(([key, value]) => `${key} ${value}\n`)
        .join(""),
    },
  );
  await applyRuleset(netnsPath, renderRuleset(addresses, new Map()));
  await runCommand("ip", ["-batch", "-"], {
    input: `link add ${hostLink} type veth peer name ${CLUSTER_LINK} netns ${netns}
link set ${hostLink} addrgenmode none
address add ${addresses.hostCidr} dev ${hostLink}
link set ${hostLink} up
route add ${addresses.podCidr} via ${addresses.node}
`,
  });
  await runCommand("ip", ["-netns", netns, "-batch", "-"], {
    input: `link set lo up
address add ${API_SERVICE_ADDRESS}/32 dev lo scope host
address add ${addresses.nodeCidr} dev ${CLUSTER_LINK}
link set ${CLUSTER_LINK} up
`,
  });
}

/** Keeps pods from this machine's addresses on the way out. Without `loopbackAt`, pasta does that: it gives them to the namespace. */
export async function closeOwnAddresses({ netns }: ClusterLayout): Promise<void> {
  const routes: { dev?: string }[] = JSON.parse(
    await runCommand("ip", ["-4", "-json", "route", "show", "default"]),
  );
  const own = routes
    .flatMap(({ dev = "" }) => networkInterfaces()[dev] ?? [])
    .filter(({ family }) => family === "IPv4");
  const input = own.map(({ address }) => `route replace unreachable ${address}/32\n`).join("");
  await runCommand("ip", ["-netns", netns, "-batch", "-"], { input });
}

export async function applyRuleset(netnsPath: string, ruleset: string): Promise<void> {
  await inNamespace(netnsPath, ["nft", "-f", "-"], { input: ruleset });
}

/** Removes the namespace, with it every pod's veth and the filter, and the host's end of the link. */
export async function removeNetwork(layout: ClusterLayout): Promise<void> {
  // Remove the link first. The namespace's end disappears asynchronously, but its address must be free when `down` returns.
  await succeeds("ip", ["link", "delete", layout.hostLink]);
  if (existsSync(layout.netnsPath)) await succeeds("ip", ["netns", "delete", layout.netns]);
}

export function networkLeftovers(layout: ClusterLayout): string[] {
  const paths = [layout.netnsPath, `/sys/class/net/${layout.hostLink}`].filter((path) => existsSync(path));
  const mounts = readFileSync("/proc/self/mountinfo", "utf8").split("\n");
  return [...paths, ...mounts.filter((line) => line.includes(`${layout.stateDir}/`))];
}

/** Runs a command in the network namespace pinned at `path`. */
export function inNamespace(
  path: string,
  command: string[],
  options: { input?: string } = {},
): Promise<string> {
  const [program = "", ...args] = inNetworkNamespace(path, command);
  return runCommand(program, args, options);
}
