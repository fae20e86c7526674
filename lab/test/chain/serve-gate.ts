import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import { rpcGate } from "../../src/chain/gate.ts";

/** Serves a gate on loopback without TLS, and notes each status that it sends. */
export async function serveGate(t: TestContext, ...args: Parameters<typeof rpcGate>) {
  const gate = rpcGate(...args);
  const statuses = new Set<number>();
  const server = createServer((request, response) => {
    gate(request, response).then(
      () => statuses.add(response.statusCode),
      () => response.destroy(),
    );
  }).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, statuses };
}
