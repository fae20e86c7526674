import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { it } from "node:test";
import { WebSocketServer } from "ws";
import { openPlainWebSocket } from "../../src/node/web-socket.ts";

it("a plain WebSocket asks for the path of its address", async (t) => {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0, path: "/peers/a" });
  t.after(() => server.close());
  await once(server, "listening");
  const target = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  (await openPlainWebSocket(target, "peers/a", t.signal)).terminate();
  await assert.rejects(openPlainWebSocket(target, undefined, t.signal), /400/);
});
