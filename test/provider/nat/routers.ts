import type { ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { installMiniUpnpd } from "../programs.ts";
import { Namespace } from "./namespace.ts";

/** A host of the made-up Internet. The addresses must look public, or neither daemon nor miniupnpd would use them. */
export const PUBLIC_HOST = "11.0.0.1";

/** `cone` keeps a connection's port, as most home routers do. `symmetric` takes a random one for each. `open` also forwards the node's ports. */
export type Nat = "cone" | "symmetric" | "open";

/** Makes an Internet of one host, with a STUN server. */
export async function openInternet(stack: DisposableStack): Promise<Namespace> {
  const internet = stack.use(await Namespace.open());
  await internet.ip(`link add net up type bridge\naddress add ${PUBLIC_HOST}/24 dev net`);
  internet.start([process.execPath, join(import.meta.dirname, "stun-server.ts")]);
  return internet;
}

/** A machine behind a router with Linux's NAT. */
export class Home {
  readonly machine: Namespace;
  readonly publicAddress: string;
  private readonly router: Namespace;
  private readonly lan: string;

  private constructor(router: Namespace, machine: Namespace, index: number) {
    this.router = router;
    this.machine = machine;
    this.publicAddress = `11.0.0.${index}`;
    this.lan = `192.168.${index}`;
  }

  /** `index`: from 2 on. */
  static async open(stack: DisposableStack, internet: Namespace, index: number): Promise<Home> {
    const home = new Home(stack.use(await Namespace.open()), stack.use(await Namespace.open()), index);
    const { router, machine, lan, publicAddress } = home;
    await internet.ip(`link add line${index} up master net type veth peer name wan netns ${router.pid}`);
    await router.ip(`link set wan up
      address add ${publicAddress}/24 dev wan
      route add default via ${PUBLIC_HOST}
      link add lan up type veth peer name eth0 netns ${machine.pid}
      address add ${lan}.1/24 dev lan`);
    await machine.ip(`link set eth0 up\naddress add ${lan}.2/24 dev eth0\nroute add default via ${lan}.1`);
    await router.run(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]);
    await home.setNat("cone");
    return home;
  }

  async setNat(nat: Nat): Promise<void> {
    const forwarded = `iifname wan meta l4proto { tcp, udp } th dport 4001-4004 dnat ip to ${this.lan}.2`;
    const rules = `flush ruleset
      table inet filter {
        chain miniupnpd {}
        chain prerouting_miniupnpd {}
        chain postrouting_miniupnpd {}
        chain input { type filter hook input priority filter; iifname wan drop; }
        chain forward {
          type filter hook forward priority filter; policy drop
          iifname lan ip daddr 11.0.0.0/24 accept
          ct state established,related accept
          ct status dnat accept
        }
        chain prerouting { type nat hook prerouting priority dstnat; jump prerouting_miniupnpd; ${nat === "open" ? `${forwarded};` : ""} }
        chain postrouting { type nat hook postrouting priority srcnat; oifname wan masquerade ${nat === "symmetric" ? "fully-random" : ""}; }
      }\n`;
    await this.router.run(["nft", "-f", "-"], rules);
  }

  /** Lets the router speak UPnP, with Debian's miniupnpd. */
  async startUpnp(folder: string): Promise<ChildProcess> {
    const file = join(folder, "miniupnpd.conf");
    const settings = [
      "ext_ifname=wan",
      "listening_ip=lan",
      "secure_mode=yes",
      "ipv6_disable=yes",
      `uuid=${crypto.randomUUID()}`,
    ];
    writeFileSync(file, settings.join("\n"));
    const command = `exec "$0" -d -f "$1" -P "$1.pid" 2> "$1.log"`;
    return this.router.start(["sh", "-c", command, await installMiniUpnpd(), file]);
  }
}
