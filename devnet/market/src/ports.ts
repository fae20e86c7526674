import { randomInt } from "node:crypto";
import { createServer, type ListenOptions, type Server } from "node:net";

/**
 * Ports below the ephemeral range, so that no outgoing connection takes a port before its server listens, and above 10080, the
 * last one that `fetch` and browsers refuse.
 */
const PORTS = { first: 10_081, last: 32_000 } as const;
let lastPort = randomInt(PORTS.first, PORTS.last);

/** Finds a free TCP port of loopback, another one each time. */
export async function freePort(): Promise<number> {
  for (;;) {
    lastPort = lastPort < PORTS.last ? lastPort + 1 : PORTS.first;
    const port = lastPort; // concurrent calls change `lastPort`
    if (await reservePort(port)) return port;
  }
}

/**
 * Keeps other processes from choosing a port until this one exits, and returns false if it is in use or reserved.
 * A probe alone is not enough, because a port looks free until its server listens, and again while that restarts.
 * The reservation is an abstract socket, which only Linux has. Like the port, it belongs to the network namespace.
 */
export async function reservePort(port: number): Promise<boolean> {
  if (process.platform === "linux") {
    const reservation = await tryListen({ path: `\0dekuper-port-${port}` });
    if (reservation instanceof Error && reservation.code === "EADDRINUSE") return false;
  }
  const probe = await tryListen({ port, host: "127.0.0.1" });
  if (probe instanceof Error) return false;
  await probe[Symbol.asyncDispose]();
  return true;
}

function tryListen(address: ListenOptions): Promise<Server | NodeJS.ErrnoException> {
  const server = createServer((socket) => socket.destroy());
  return new Promise((resolve) => {
    server.on("error", resolve);
    server.listen(address, () => resolve(server.unref()));
  });
}
