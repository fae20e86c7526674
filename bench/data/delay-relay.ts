import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";

/**
 * Imitates a long line of unlimited bandwidth: it forwards ports from one loopback address to another, and delays the
 * answers by the round trip. TCP ends at the relay, so only the programs' own round trips count.
 */
export async function startDelayRelay(line: {
  readonly from: string;
  readonly to: string;
  readonly ports: readonly number[];
  readonly roundTripMs: number;
}): Promise<Disposable> {
  const sockets = new Set<Socket>();
  const later = (work: () => void): void => void setTimeout(work, line.roundTripMs);
  const servers = line.ports.map((port) =>
    createServer({ noDelay: true }, (near) => {
      const far = connect({ port, host: line.to, noDelay: true });
      for (const socket of [near, far]) {
        sockets.add(socket);
        socket.on("error", () => undefined).on("close", () => sockets.delete(socket));
      }
      near.on("close", () => far.destroy()).pipe(far);
      far.on("data", (bytes) => later(() => near.write(bytes))).on("close", () => later(() => near.end()));
    }).listen(port, line.from),
  );
  await Promise.all(servers.map((server) => once(server, "listening")));
  return {
    [Symbol.dispose]: () => {
      for (const server of servers) server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
