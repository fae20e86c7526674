import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { clusterLayout } from "../../src/layout.ts";
import { runCommand } from "../../src/machine/command.ts";
import { PUBLIC_RESOLVER } from "../../src/network/addresses.ts";
import { inNetworkNamespace } from "../../src/network/network.ts";

const SERVERS = fileURLToPath(new URL("./servers-main.ts", import.meta.url));

/** The public address of all sites. */
export const SITE = "93.184.215.14";

/** A cluster's own Internet. */
export interface TestInternet {
  /** Signs all sites, in PEM. */
  readonly certificate: string;
  close(): Promise<void>;
}

/**
 * Gives a cluster an Internet of its own: a resolver that knows these names, and a public address where a server answers on ports
 * 80, 443 and 18080. Nothing of it can be seen outside the cluster's network namespace.
 * @param pages by host and path: bytes as latin1, `{ file }` for those of a file, other JSON, or an https address to redirect to
 */
export async function openInternet(
  stateDir: string,
  names: Readonly<Record<string, string>>,
  pages: object = {},
): Promise<TestInternet> {
  const { netns, netnsPath } = clusterLayout(stateDir);
  for (const address of [SITE, PUBLIC_RESOLVER])
    await runCommand("ip", ["-netns", netns, "address", "replace", `${address}/32`, "dev", "lo"]);
  const command = [process.execPath, SERVERS, JSON.stringify(names), JSON.stringify(pages)];
  const [program = "", ...args] = inNetworkNamespace(netnsPath, command);
  const servers = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(servers, "exit");
  const [certificate] = await Promise.race([
    once(servers.stdout, "data"),
    ended.then(([code]) => Promise.reject(new Error(`the servers ended with ${code}`))),
  ]);
  const close = async () => {
    servers.stdin.end();
    await ended;
  };
  return { certificate: String(certificate), close };
}
