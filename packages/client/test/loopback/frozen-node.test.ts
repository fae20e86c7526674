import { deepEqual, equal } from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { createInterface } from "node:readline";
import { describe, it, type TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { channelName, encodeAnswer, FramedStream, registryPublicKey } from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { identify } from "@libp2p/identify";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { webSockets } from "@libp2p/websockets";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import { zeroHash } from "viem";
import { newSpendingKey } from "../../src/model/keys.ts";
import { aNetwork } from "../builders.ts";

const CLIENT = fileURLToPath(new URL("frozen-client.ts", import.meta.url));
const operator = newSpendingKey();

/** Opens a port that passes bytes on to `target`. Frozen, or without a target, it accepts and never answers or closes. */
async function aPort(t: TestContext, target?: number) {
  const sockets: Socket[] = [];
  const heard = Promise.withResolvers<void>();
  let isFrozen = target === undefined;
  const keep = (socket: Socket) => {
    sockets.push(socket);
    return socket.on("error", () => undefined);
  };
  const server = createServer({ allowHalfOpen: true }, (near) => {
    const far = target === undefined ? undefined : keep(connect(target, "127.0.0.1"));
    keep(near).on("data", (bytes) => (isFrozen ? heard.resolve() : far?.write(bytes)));
    far?.on("data", (bytes) => isFrozen || near.write(bytes));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const freeze = () => {
    isFrozen = true;
  };
  return { port: (server.address() as AddressInfo).port, freeze, heard: heard.promise };
}

/** Starts a node that names `partsPort` as its part server. Returns its own port. */
async function aNode(t: TestContext, suffix: string, partsPort = 1): Promise<number> {
  const libp2p = await createLibp2p({
    privateKey: privateKeyFromRaw(operator.reveal()),
    addresses: { listen: [`/ip4/127.0.0.1/tcp/0${suffix}`] },
    transports: [tcp(), webSockets()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify() },
  });
  t.after(() => libp2p.stop());
  const answers = [
    ["hello", encodeAnswer("hello", {})],
    ["allowance", encodeAnswer("allowance", { bytes: 0 })],
    [
      "parts",
      encodeAnswer("parts", { port: partsPort, identity: "test", key: zeroHash, certificate: "AAAA" }),
    ],
  ] as const;
  for (const [kind, answer] of answers)
    await libp2p.handle(channelName(kind, aNetwork().deployment), async (raw) => {
      const stream = new FramedStream(raw, { idleMs: 60_000 });
      await stream.readFrame(2 ** 16);
      await stream.writeFrame(answer);
    });
  return Number(`${libp2p.getMultiaddrs()[0]}`.split("/")[4]);
}

function aClient(t: TestContext, port: number, suffix: string) {
  const { address: node, publicKey } = operator.account;
  const multiaddrs = [`/ip4/127.0.0.1/tcp/${port}${suffix}`];
  const entry = JSON.stringify({ node, publicKey: registryPublicKey(publicKey), multiaddrs });
  const child = spawn(process.execPath, [CLIENT, entry], { stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  const exited = once(child, "exit");
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    async do(step: "connect" | "wait") {
      child.stdin.write(`${step}\n`);
      equal((await lines.next()).value, step);
    },
    async requireExit() {
      child.stdin.end();
      equal((await lines.next()).value, "0 open sockets");
      deepEqual(await exited, [0, null]);
    },
  };
}

describe("a process ends by itself when its links are stopped", () => {
  for (const [name, suffix] of Object.entries({
    TCP: "",
    WebSockets: "/ws",
    "WebSockets with TLS": "/tls/ws",
  }))
    it(`beside a node that accepts ${name} and never answers`, async (t) => {
      const { port, heard } = await aPort(t);
      const client = aClient(t, port, suffix);
      await client.do("wait");
      await heard;
      await client.requireExit();
    });

  for (const [name, suffix] of Object.entries({ TCP: "", WebSockets: "/ws" }))
    it(`beside a node that freezes after the handshake over ${name}`, async (t) => {
      const { port, freeze, heard } = await aPort(t, await aNode(t, suffix));
      const client = aClient(t, port, suffix);
      await client.do("connect");
      freeze();
      await client.do("wait");
      await heard;
      await client.requireExit();
    });

  it("beside a part server that accepts and never answers", async (t) => {
    const { port, heard } = await aPort(t);
    const client = aClient(t, await aNode(t, "", port), "");
    await client.do("wait");
    await heard;
    await client.requireExit();
  });
});
