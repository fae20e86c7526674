import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { it } from "node:test";
import { rpcFaultOf } from "../../src/chain/rpc-faults.ts";
import { rpcTransport } from "../../src/chain/rpc-transport.ts";

it("an oversized response refuses the logs of its batch, but not a transaction, which may have arrived", async (t) => {
  const server = createServer((_, response) => response.end(" ".repeat(11 * 2 ** 20))).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { request } = rpcTransport([url], { timeoutMs: 60_000, patienceMs: 0, tries: 1 })({});
  const isRefused = (method: string): Promise<unknown> =>
    request({ method, params: ["0x00"] }).catch((error: unknown) => rpcFaultOf(error) === "refused");
  assert.deepEqual(await Promise.all(["eth_getLogs", "eth_sendRawTransaction"].map(isRefused)), [
    true,
    false,
  ]);
});
