import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { it } from "node:test";
import { FramedStream, withWholeWrites, YAMUX_OPTIONS } from "@dekuper/protocol";
import { noise } from "@libp2p/noise";
import { webSockets } from "@libp2p/websockets";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";

const startPeer = (encrypter: ReturnType<typeof noise>, listen: string[] = []) =>
  createLibp2p({
    addresses: { listen },
    transports: [webSockets()],
    connectionEncrypters: [encrypter],
    streamMuxers: [yamux(YAMUX_OPTIONS)],
    connectionGater: { denyDialMultiaddr: () => false },
    connectionMonitor: { enabled: false },
  });

it("a write is one WebSocket message, which a peer with plain Noise reads", async (t) => {
  const reader = await startPeer(noise(), ["/ip4/127.0.0.1/tcp/0/ws"]);
  const sender = await startPeer(withWholeWrites(noise()));
  t.after(() => Promise.all([sender.stop(), reader.stop()]));
  const limits = { idleMs: 600_000 };
  const incoming = Promise.withResolvers<FramedStream>();
  await reader.handle("/data", (raw) => incoming.resolve(new FramedStream(raw, limits)));
  const stream = new FramedStream(await sender.dialProtocol(reader.getMultiaddrs(), "/data"), limits);
  const { mock } = t.mock.method(WebSocket.prototype, "send");
  const bytes = new Uint8Array(randomBytes(64 * 1024));
  await stream.write(bytes);
  assert.equal(mock.callCount(), 1);
  assert.deepEqual(await (await incoming.promise).whole(bytes.length), bytes);
});
