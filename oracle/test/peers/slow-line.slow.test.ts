import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { it, type TestContext } from "node:test";
import { createLinks } from "@dekuper/client";
import { tcp } from "@libp2p/tcp";
import { newSpendingKey } from "../../../packages/client/src/model/keys.ts";
import { aNetwork } from "../../../packages/client/test/builders.ts";
import { readablePinPrefix } from "../../src/storage/chunks/pins.ts";
import { aPart, deployment, eventually, Registry, startTestNode } from "./network.ts";

/** 0.8 Mbit/s: what the node has sent without an answer takes ten seconds to arrive. */
const [PIECE_BYTES, PIECE_MS] = [10_000, 100];

/** Opens a port that passes on the node's bytes slowly, from a queue without a limit, as a home's router does. */
async function aSlowLine(t: TestContext, target: number) {
  const line = { port: 0, isCut: false, clients: [] as Socket[], nodes: [] as Socket[] };
  const server = createServer((near) => {
    const far = connect(target, "127.0.0.1");
    line.clients.push(near.on("error", () => undefined));
    line.nodes.push(far.on("error", () => undefined));
    let queue = Buffer.alloc(0);
    near.on("data", (bytes) => line.isCut || far.write(bytes));
    far.on("data", (bytes: Buffer) => {
      queue = Buffer.concat([queue, bytes]);
    });
    const timer = setInterval(() => {
      if (!line.isCut && !near.destroyed) near.write(queue.subarray(0, PIECE_BYTES));
      queue = queue.subarray(PIECE_BYTES);
    }, PIECE_MS);
    t.after(() => {
      clearInterval(timer);
      for (const socket of [near, far]) socket.destroy();
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  line.port = (server.address() as AddressInfo).port;
  return line;
}

it("a connection outlasts a download on a slow line, and both ends give it up when the line is cut", async (t) => {
  const node = await startTestNode({ listen: ["/ip4/127.0.0.1/tcp/0"] });
  const line = await aSlowLine(t, Number(node.peer.multiaddrs[0]?.split("/")[4]));
  const directory = new Registry();
  directory.register(node.key, [`/ip4/127.0.0.1/tcp/${line.port}`]);
  const key = newSpendingKey();
  const links = createLinks({ network: { ...aNetwork(), deployment }, key, directory, transports: [tcp()] });
  t.after(() => links.stop());
  node.customers.add(key.account.address);
  // They take 50 seconds, in which both ends ping.
  const parts = [1, 2, 3, 4].map(() => aPart(randomBytes(1_250_000)));
  for (const { name, bytes } of parts)
    await node.blobs.put(`${readablePinPrefix(key.account.address)}tree`, name, bytes);

  const got = await Promise.all(parts.map(({ name }) => links.get(node.node, name)));
  assert.deepEqual(
    got.map((bytes) => aPart(bytes).name),
    parts.map(({ name }) => name),
  );
  assert.equal(line.clients.length, 1);

  line.isCut = true;
  await eventually("both ends have closed", () =>
    [...line.clients, ...line.nodes].every(({ destroyed }) => destroyed),
  );
});
