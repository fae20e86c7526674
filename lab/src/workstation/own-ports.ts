/**
 * Lets containerd pull from a registry on this very machine. It runs in the cluster's network namespace, where loopback and the
 * machine's address lead to that namespace. So this process listens there, and passes each connection to the same address and
 * port outside. Names, certificates and logins then work as for any other registry. Pods have their own way to the machine.
 */
import { spawn } from "node:child_process";
import { lookup } from "node:dns/promises";
import { connect, type Server, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { pipeline } from "node:stream";
import { inNetworkNamespace } from "../../../packages/kubernetes/src/network/network.ts";

/** Node cannot enter a namespace, but a socket stays in the one in which it was made. */
const SEND_LISTENER = `
const [host, port] = process.argv.slice(1);
const server = require("node:net").createServer();
server.listen({ host, port }, () => process.send("listening", server, () => process.exit()));`;

export class OwnPorts implements Disposable {
  readonly #netnsPath: string;
  /** By `ADDRESS:PORT`. */
  readonly #servers = new Map<string, Server>();
  readonly #sockets = new Set<Socket>();

  constructor(netnsPath: string) {
    this.#netnsPath = netnsPath;
  }

  /** Forwards those of `urls` that lead to this machine, and no others. */
  async set(urls: readonly URL[]): Promise<void> {
    const wanted = new Set((await Promise.all(urls.map(ownEndpointsOf))).flat());
    for (const [endpoint, server] of this.#servers) {
      if (wanted.has(endpoint)) continue;
      server.close();
      this.#servers.delete(endpoint);
    }
    for (const endpoint of wanted) {
      if (this.#servers.has(endpoint)) continue;
      const [host = "", port = ""] = endpoint.split(":");
      // The namespace lacks a second link's address, and reaches it through pasta.
      const server = await listenInside(this.#netnsPath, host, port);
      if (server === undefined) continue;
      server.on("connection", (socket) => this.#forward(socket, host, Number(port))).on("error", ignore);
      this.#servers.set(endpoint, server);
    }
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers.values()) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #forward(inside: Socket, host: string, port: number): void {
    if (inside.remoteAddress !== host && !isLoopback(inside.remoteAddress ?? ""))
      return void inside.destroy();
    this.#sockets.add(inside.once("close", () => this.#sockets.delete(inside)));
    pipeline(inside, connect({ host, port }), inside, ignore);
  }
}

/** containerd reports a connection that fails, and tries again. */
const ignore = (): void => undefined;

const isLoopback = (address: string): boolean => address.startsWith("127.");

/** The cluster has no IPv6. */
async function ownEndpointsOf({ hostname, port, protocol }: URL): Promise<string[]> {
  const found = await lookup(hostname, { all: true, family: 4 }).catch(() => []);
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  return found
    .filter(({ address }) => isLoopback(address) || own.includes(address))
    .map(({ address }) => `${address}:${port || (protocol === "http:" ? 80 : 443)}`);
}

/** Resolves to undefined if the namespace lacks the address, or one of its programs has the port. */
function listenInside(netnsPath: string, host: string, port: string): Promise<Server | undefined> {
  const [program = "", ...args] = inNetworkNamespace(netnsPath, [
    process.execPath,
    "-e",
    SEND_LISTENER,
    host,
    port,
  ]);
  return new Promise((resolve, reject) => {
    spawn(program, args, { stdio: ["ignore", "ignore", "ignore", "ipc"] })
      .once("message", (_text, server) => resolve(server as Server))
      .once("disconnect", () => resolve(undefined))
      .once("error", reject);
  });
}
