/** A made-up Internet for the founder's guide, in this process's own network namespace. Its public addresses and names exist only there. */

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { createServer } from "node:tls";
import { clusterLayout, type RunningCluster, startCluster, stopCluster } from "@dekuper/kubernetes";
import { endingWithUs } from "../../packages/kubernetes/src/machine/command.ts";
import { PUBLIC_RESOLVER } from "../../packages/kubernetes/src/network/addresses.ts";
import { CLUSTER_LINK } from "../../packages/kubernetes/src/network/ruleset.ts";
import { cacheDir } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";
import {
  introduceRegistry,
  mountsOf,
  prepareRegistry,
  serveRegistry,
} from "../../packages/kubernetes/test/internet/docker-registry.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { FORMER_NETWORK } from "../kit/own-network.ts";
import { until } from "../kit/until.ts";
import { Namespace } from "./nat/namespace.ts";
import { addStorage } from "./storage.ts";

type Ends = Pick<TestContext, "after">;

const [REGISTRY, RPC, SOUTH, FOUNDER] = ["11.0.0.1", "11.0.0.2", "11.0.0.3", "11.0.0.4"] as const;
const HOSTS = { "ghcr.io": REGISTRY, "sepolia.base.org": RPC };
/** The address of North's machine. Its firewall lets in TCP port 4001 only. */
export const NORTH = "11.0.1.1";

const GPUS = {
  north: { count: 2, product: "NVIDIA-H100-80GB-HBM3", memoryMiB: 81_559 },
  south: { count: 1, product: "NVIDIA-A10", memoryMiB: 23_028 },
} as const;

const ip = (lines: string, ...flags: string[]) =>
  execFileSync("ip", [...flags, "-batch", "-"], { input: `${lines}\n` });
const nft = (rules: string) => execFileSync("nft", ["-f", "-"], { input: `${rules}\n` });

/**
 * Lets the made-up Internet into a cluster, whose filter admits only its host on the link. A packet carries the host's address
 * while it passes that filter, and its mark remembers the real one.
 */
function admitInternet(netns: string, host: string): void {
  const senders = [REGISTRY, RPC, SOUTH, FOUNDER, NORTH, PUBLIC_RESOLVER];
  const hidden = senders.map(
    (address, at) => `ip saddr ${address} meta mark set ${at + 1} ip saddr set ${host}`,
  );
  const restored = senders.map(
    (address, at) => `meta mark ${at + 1} ip saddr set ${address} meta mark set 0`,
  );
  const chain = (name: string, priority: string, rules: readonly string[]) => `chain ${name} {
    type filter hook prerouting priority ${priority}; iifname != "${CLUSTER_LINK}" accept; ${rules.join("; ")};
  }`;
  const input = `table ip campus {\n${chain("hide", "raw - 1", hidden)}\n${chain("restore", "raw + 1", restored)}\n}\n`;
  execFileSync("ip", ["netns", "exec", netns, "nft", "-f", "-"], { input });
}

/** A group's only machine. */
export interface Campus {
  readonly cluster: RunningCluster;
  /** The path of its network namespace. */
  readonly netns: string;
  readonly stateDir: string;
  /** The folder of its only volume. */
  readonly volume: string;
  /** The address of this process's end of the cluster's link. */
  readonly host: string;
  /** The private address of its machine. */
  readonly node: string;
}

/** Has a registry and an RPC under the names of real ones, and routes between the groups. */
export class Internet {
  private readonly t: Ends;
  private readonly dir = scratchFolder();
  private stopRegistry: (() => Promise<void>) | undefined;
  /** The authority of both servers. */
  readonly certificate = join(this.dir, "certificate");

  constructor(t: Ends) {
    this.t = t;
    prepareRegistry(this.dir, Object.keys(HOSTS));
    writeFileSync(join(this.dir, "resolv.conf"), `nameserver ${PUBLIC_RESOLVER}\n`);
    // Nothing listens at the resolver's address, so all other names fail at once.
    const own = [REGISTRY, RPC, SOUTH, PUBLIC_RESOLVER].map((address) => `address add ${address}/32 dev lo`);
    ip(["link set lo up", ...own].join("\n"));
    writeFileSync("/proc/sys/net/ipv4/ip_forward", "1");
    nft(`table ip routers {
      chain forward { type filter hook forward priority filter; policy drop; ct state established,related accept; }
      chain leaving { type nat hook postrouting priority srcnat; }
    }`);
    t.after(() => this.stopRegistry?.());
  }

  /** Starts the registry, or starts it again. */
  async serveRegistry({ isPublic }: { isPublic: boolean }): Promise<void> {
    await this.stopRegistry?.();
    this.stopRegistry = await serveRegistry(this.dir, { addr: `${REGISTRY}:443`, isPublic });
  }

  /** Serves an RPC of the loopback address over https. */
  async serveRpc(url: string): Promise<void> {
    const [key, cert] = ["key", "certificate"].map((name) => readFileSync(join(this.dir, name)));
    const server = createServer({ key, cert }, (from) => {
      const to = connect(Number(new URL(url).port), "127.0.0.1");
      for (const end of [from, to]) end.on("error", () => [from, to].map((one) => one.destroy())).unref();
      from.pipe(to).pipe(from);
    });
    await once(server.listen(443, RPC).unref(), "listening");
  }

  /** Returns the words that run a program on a machine, where it finds and trusts both servers. */
  on(netns: string): string[] {
    const resolver = `mount --bind ${join(this.dir, "resolv.conf")} /etc/resolv.conf`;
    const script = `${mountsOf(this.dir, HOSTS)} && ${resolver} && exec "$@"`;
    return ["nsenter", `--net=${netns}`, "unshare", "--mount", "sh", "-c", script, "sh"];
  }

  /** Opens the founder's machine, which alone also reaches what this machine does, for apt, npm and Go. Returns its namespace's path. */
  async openFounder(): Promise<string> {
    const machine = await Namespace.open();
    const netns = `/proc/${machine.pid}/ns/net`;
    const closed = ["-t", "-u", "-T", "-U"].flatMap((ports) => [ports, "none"]);
    const options = [
      "--foreground",
      "--runas",
      "0:0",
      "--ipv4-only",
      "--config-net",
      "--no-map-gw",
      ...closed,
    ];
    // pasta opens only a namespace that is mounted on a file.
    const file = join(this.dir, "founder");
    const script = `touch ${file} && mount --bind ${netns} ${file} && exec "$@"`;
    const outside = ["nsenter", `--net=${FORMER_NETWORK}`, "unshare", "--mount", "sh", "-c", script, "sh"];
    const pasta = ["pasta", ...options, "--dns-forward", PUBLIC_RESOLVER, "--netns", file];
    const [program = "", ...args] = endingWithUs([...outside, ...pasta]);
    const link = spawn(program, args, { stdio: "ignore" });
    this.t.after(() => {
      link.kill();
      machine[Symbol.dispose]();
    });
    await until("the founder's way out", () => {
      if (link.exitCode !== null) throw new Error(`pasta ended with ${link.exitCode}.`);
      return machine.run(["ip", "route", "show", "default"]);
    });
    ip(`link add founder up type veth peer name line netns ${machine.pid}\nroute add ${FOUNDER} dev founder`);
    await machine.ip(`link set line up\naddress add ${FOUNDER}/24 dev line`);
    return netns;
  }

  /** Starts a cluster of one machine with GPUs. North's has a public address behind a firewall; South's is behind NAT. */
  async openCampus(name: "north" | "south"): Promise<Campus> {
    const stateDir = join(this.dir, name);
    this.t.after(() => stopCluster(stateDir, { remove: true }));
    const cluster = await startCluster({ name, gpus: GPUS[name], stateDir, cacheDir, images: [] });
    const volume = join(this.dir, `${name}-volume`);
    await addStorage(cluster, volume);
    await introduceRegistry(stateDir, this.dir, HOSTS);
    const { clusterFile, netns, netnsPath } = clusterLayout(stateDir);
    const { node, hostCidr } = JSON.parse(readFileSync(clusterFile, "utf8")).addresses;
    const [host] = hostCidr.split("/");
    admitInternet(netns, host);
    const way = `route add default via ${host}`;
    if (name === "north") {
      ip(`address add ${NORTH}/32 dev ${CLUSTER_LINK}\n${way} src ${NORTH}`, "-netns", netns);
      ip(`route add ${NORTH} via ${node}`);
      nft(`add rule routers forward ip daddr ${NORTH} tcp dport 4001 accept`);
    } else {
      ip(way, "-netns", netns);
      nft(`add rule routers leaving ip saddr ${node} snat to ${SOUTH} fully-random`);
    }
    return { cluster, netns: netnsPath, stateDir, volume, host, node };
  }
}
