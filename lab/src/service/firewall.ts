/** Finds the ports that this machine's firewall closes to others, and the command that opens them. It changes no rule. */
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";

const KNOCK = fileURLToPath(new URL("knock.sh", import.meta.url));
/** Unlike `ufw status`, any account can read it. */
const UFW_SETTINGS = "/etc/ufw/ufw.conf";

export type Firewall =
  | { readonly kind: "ufw" | "firewalld" | "iptables" }
  /** `chain` is the family, the table and the name of one that drops incoming packets. */
  | { readonly kind: "nftables"; readonly chain: string };

interface Chain {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook?: string;
  readonly policy?: string;
}

/** Returns a warning with the line that opens the closed ones of these TCP ports, if there are any. */
export async function firewallWarning(ports: readonly number[]): Promise<string | undefined> {
  const firewall = await findFirewall();
  // Only root can try. The rules may depend on the caller's address, so the result is no more than a warning.
  const closed = await closedPorts(ports).catch(() => undefined);
  if (closed === undefined ? firewall === undefined : closed.length === 0) return undefined;
  const some = closed ?? ports;
  const what = `TCP port${some.length > 1 ? "s" : ""} ${some.join(", ")}`;
  const command = openingCommand(firewall ?? { kind: "iptables" }, some);
  return `This machine's firewall ${closed ? "closes" : "may close"} ${what}. Unless a rule admits the lab's machines, run \`${command}\``;
}

export function openingCommand(firewall: Firewall, ports: readonly number[]): string {
  switch (firewall.kind) {
    case "ufw":
      return `sudo ufw allow ${ports.join()}/tcp`;
    case "firewalld":
      return `sudo firewall-cmd --permanent ${ports.map((port) => `--add-port=${port}/tcp`).join(" ")} && sudo firewall-cmd --reload`;
    case "nftables":
      return `sudo nft 'insert rule ${firewall.chain} tcp dport { ${ports.join(", ")} } accept'`;
    case "iptables":
      return `sudo iptables -I INPUT -p tcp -m multiport --dports ${ports.join()} -j ACCEPT`;
  }
}

async function findFirewall(): Promise<Firewall | undefined> {
  const ask = (program: string, ...args: string[]) => runCommand(program, args).catch(() => "");
  if (existsSync(UFW_SETTINGS) && /^ENABLED=yes/m.test(readFileSync(UFW_SETTINGS, "utf8")))
    return { kind: "ufw" };
  if (await ask("firewall-cmd", "--state")) return { kind: "firewalld" };
  const { nftables = [] }: { nftables?: { chain?: Chain }[] } = JSON.parse(
    (await ask("nft", "--json", "list", "chains")) || "{}",
  );
  const chain = nftables
    .map((entry) => entry.chain)
    .find((one) => one?.hook === "input" && one.policy === "drop" && one.family !== "ip6");
  if (chain === undefined) return undefined;
  // iptables keeps its chains there too, and cannot read them after `nft` has added a set.
  return chain.name === "INPUT"
    ? { kind: "iptables" }
    : { kind: "nftables", chain: `${chain.family} ${chain.table} ${chain.name}` };
}

/** No firewall filters a machine's connections to itself, so this connects from a network namespace that lasts for a moment. */
async function closedPorts(ports: readonly number[]): Promise<number[]> {
  // A port that is in use has its own listener.
  const servers = ports.map((port) => createServer((socket) => socket.destroy()).listen(port, "0.0.0.0"));
  try {
    await Promise.allSettled(servers.map((server) => once(server, "listening")));
    const closed = await runCommand("unshare", [
      "--net",
      "bash",
      KNOCK,
      ...[process.pid, ...ports].map(String),
    ]);
    return ports.filter((port) => closed.split("\n").includes(String(port)));
  } finally {
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}
