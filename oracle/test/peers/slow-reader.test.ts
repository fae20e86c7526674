import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { FramedStream, YAMUX_OPTIONS } from "@dekuper/protocol";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";

const MIB = 2 ** 20;
const SENT = 40 * MIB;

const startPeer = (listen: string[]) =>
  createLibp2p({
    addresses: { listen },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux(YAMUX_OPTIONS)],
    connectionGater: { denyDialMultiaddr: () => false },
    connectionMonitor: { enabled: false },
  });

it("a slow reader slows the sender of a libp2p stream down, and loses nothing", async (t) => {
  const [reader, sender] = [await startPeer(["/ip4/127.0.0.1/tcp/0"]), await startPeer([])];
  t.after(() => Promise.all([sender.stop(), reader.stop()]));
  const limits = { idleMs: 600_000 };
  const incoming = Promise.withResolvers<FramedStream>();
  await reader.handle("/slow", (raw) => incoming.resolve(new FramedStream(raw, limits)));
  const stream = new FramedStream(await sender.dialProtocol(reader.getMultiaddrs(), "/slow"), limits);
  const sent = stream.write(new Uint8Array(SENT));
  let bytes = 0;
  for await (const part of (await incoming.promise).bytes(SENT)) {
    bytes += part.length;
    if (bytes % MIB < part.length) await sleep(10);
  }
  await sent;
  assert.equal(bytes, SENT);
});
