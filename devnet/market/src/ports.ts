import { randomInt } from "node:crypto";
import { createServer } from "node:net";

/** Ports below the ephemeral range, so that no outgoing connection takes a port before its server listens. */
const PORTS = { first: 10_000, last: 32_000 } as const;
let lastPort = randomInt(PORTS.first, PORTS.last);

/** Finds a free TCP port of loopback, another one each time. */
export async function freePort(): Promise<number> {
  for (;;) {
    lastPort = lastPort < PORTS.last ? lastPort + 1 : PORTS.first;
    const port = lastPort; // concurrent calls change `lastPort`
    if (await isFree(port)) return port;
  }
}

/** Picks a random loopback address and a random free port, which a web page cannot find by scanning. */
export async function hiddenEndpoint(): Promise<{ host: string; port: number }> {
  const host = `127.${randomInt(1, 255)}.${randomInt(256)}.${randomInt(256)}`;
  const port = randomInt(PORTS.first, PORTS.last);
  return (await isFree(port)) ? { host, port } : hiddenEndpoint();
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
