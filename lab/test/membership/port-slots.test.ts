import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { test } from "node:test";
import { until } from "../../../test/kit/until.ts";
import { rpcGate } from "../../src/chain/gate.ts";
import { PortSlots, sourceOf } from "../../src/membership/port-slots.ts";

test("counts an IPv6 subnet as one address", () => {
  assert.deepEqual(
    ["::ffff:10.0.0.1", "2001:db8::1", "2001:db8:0:0:a::%eth0", "2001:db8:0:1::1"].map(sourceOf),
    ["10.0.0.1", "2001:db8:0:0::/64", "2001:db8:0:0::/64", "2001:db8:0:1::/64"],
  );
});

test("the founder's port", { timeout: 60_000, skip: process.platform !== "linux" }, async (t) => {
  const slots = new PortSlots({ strangers: 8, members: 8, ofOneAddress: 4 });
  const chain: Parameters<typeof rpcGate>[0] = {
    blockNumber: 1,
    call: async ({ params }) =>
      params[0] === "0x01" ? { result: "0x" } : { error: { code: -32_000, message: "insufficient funds" } },
  };
  const gate = rpcGate(chain, undefined, (address) => slots.recognize(address));
  const server = createServer((asked, response) =>
    asked.url === "/rpc"
      ? gate(asked, response)
      : response.writeHead(Number(asked.headers.status ?? 200)).end(),
  );
  slots.guard(server);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    slots.closeAll();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  const accepted: Socket[] = [];
  const open = async (host: number): Promise<Socket> => {
    const socket = connect({ host: "127.0.0.1", port, localAddress: `127.0.0.${host}` });
    accepted.push((await once(server, "connection"))[0]);
    return socket.on("error", () => undefined).resume();
  };
  const ask = async (socket: Socket, path: string, status = 200, body = ""): Promise<number> => {
    const headers = { status, connection: "keep-alive" };
    const sent = request({ path, method: "POST", headers, createConnection: () => socket }).end(body);
    const [response] = await once(sent, "response");
    return response.resume().statusCode;
  };
  const sending = (raw: string) => JSON.stringify({ id: 1, method: "eth_sendRawTransaction", params: [raw] });

  await t.test("lets a newcomer in while two addresses hold all slots", async () => {
    const held: Socket[] = [];
    for (let count = 0; count < 8; count++) held.push(await open(2 + (count % 2)));
    assert.equal(await ask(await open(4), "/network.json"), 200);
    await until("an eviction", () => held.some(({ closed }) => closed));
  });

  await t.test("keeps the connections of members, however many strangers come", async () => {
    for (const socket of accepted) if (!socket.closed) await once(socket.destroy(), "close");
    const waiting = [await open(10), await open(11), await open(12), await open(13)];
    await ask(await open(10), "/join", 200);
    await ask(await open(11), "/rpc", 200, sending("0x01"));
    await ask(await open(12), "/join", 403);
    await ask(await open(13), "/rpc", 200, sending("0x02"));
    for (let host = 100; host < 130; host++) await open(host);
    await until("the strangers' eviction", () => waiting.slice(2).every(({ closed }) => closed));
    for (const member of waiting.slice(0, 2)) assert.equal(await ask(member, "/network.json"), 200);
  });
});
