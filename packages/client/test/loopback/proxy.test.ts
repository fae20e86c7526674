import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { text } from "node:stream/consumers";
import { describe, it, type TestContext } from "node:test";
import { promisify } from "node:util";
import {
  channelName,
  type DirectoryNode,
  encodeAnswer,
  FramedStream,
  registryPublicKey,
} from "@dekuper/protocol";
import { tunnelTo } from "@dekuper/protocol/tunnel";
import { circuitRelayServer, circuitRelayTransport } from "@libp2p/circuit-relay-v2";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { identify } from "@libp2p/identify";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { webSockets } from "@libp2p/websockets";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import { newSpendingKey } from "../../src/model/keys.ts";
import { aNetwork } from "../builders.ts";
import { BEHIND, setProxy, startProxy } from "../connect-proxy.ts";

/** Starts a node that relays for others, and returns its entry in the directory. */
async function aNode(t: TestContext, listen: string) {
  const key = newSpendingKey();
  const libp2p = await createLibp2p({
    privateKey: privateKeyFromRaw(key.reveal()),
    addresses: { listen: [listen] },
    transports: [tcp(), webSockets(), circuitRelayTransport()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: {
      identify: identify(),
      relay: circuitRelayServer({ reservations: { applyDefaultLimit: false } }),
    },
  });
  t.after(() => libp2p.stop());
  for (const [kind, answer] of [
    ["hello", encodeAnswer("hello", {})],
    ["allowance", encodeAnswer("allowance", { bytes: 7 })],
  ] as const)
    await libp2p.handle(channelName(kind, aNetwork().deployment), async (raw) => {
      const stream = new FramedStream(raw, { idleMs: 60_000 });
      await stream.readFrame(2 ** 16);
      await stream.writeFrame(answer);
    });
  const own = `${libp2p.getMultiaddrs()[0]}`;
  const { address: node, publicKey } = key.account;
  const entry = {
    node,
    publicKey: registryPublicKey(publicKey),
    multiaddrs: [own.replace("127.0.0.1", BEHIND)],
  };
  return { own, entry, target: `${BEHIND}:${own.split("/")[4]}` };
}

/** Runs a program in a process of its own, because the SDK changes the `fetch` of its process. */
async function printedBy(program: string, proxy: string): Promise<string> {
  const env = { HTTPS_PROXY: proxy, HTTP_PROXY: proxy };
  return (
    await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { env })
  ).stdout.trim();
}

const source = (path: string) => `await import("${import.meta.resolve(`../../src/${path}`)}")`;
/** Asks the first node. */
const asking = (...entries: DirectoryNode[]) => `const all = ${JSON.stringify(entries)};
  ${source("transport/dialer.ts")}; // loading it would count as time of the dial
  const find = (node) => all.find((entry) => entry.node === node);
  const links = (${source("node/connections.ts")}).createNodeLinks({
    network: ${JSON.stringify(aNetwork())},
    key: (${source("model/keys.ts")}).newSpendingKey(),
    directory: { find, all: () => all, lookUp: async (node) => find(node) },
  });
  console.log(await links.ask(all[0].node, "allowance", {}).then(({ bytes }) => bytes, ({ message }) => message));
  await links.stop();`;

describe("a program behind a proxy", () => {
  it("reaches a relay by TCP with its login, and the node behind that", async (t) => {
    const [proxy, relay] = [await startProxy(t), await aNode(t, "/ip4/127.0.0.1/tcp/0")];
    const { entry } = await aNode(t, `${relay.own}/p2p-circuit`);
    const program = asking({ ...entry, multiaddrs: [], relays: [relay.entry.node] }, relay.entry);
    assert.equal(await printedBy(program, `http://ada:p%40ss@${proxy.host}`), "7");
    assert.deepEqual(proxy.asked, [{ target: relay.target, login: "ada:p@ss" }]);
  });

  it("reaches a node by WebSockets, and learns which proxy refuses them", async (t) => {
    const { entry } = await aNode(t, "/ip4/127.0.0.1/tcp/0/ws");
    assert.equal(await printedBy(asking(entry), (await startProxy(t)).host), "7");
    const { host } = await startProxy(t, "403 Forbidden");
    assert.match(await printedBy(asking(entry), host), new RegExp(`^The proxy ${host} gives no WebSocket`));
  });

  it("learns which proxy refuses a webhook, and shows no path of it", async (t) => {
    const { host } = await startProxy(t, "403 Forbidden");
    const program = `(await import("${import.meta.resolve("@dekuper/protocol/node")}")).useProxy();
      await (${source("task/webhook.ts")}).postNotification("https://${BEHIND}/secret", {}).catch(({ message }) => console.log(message));`;
    assert.equal(await printedBy(program, host), `the proxy ${host} refuses ${BEHIND}:443 (403)`);
  });
});

describe("a tunnel", () => {
  async function aServer(t: TestContext, host: string): Promise<number> {
    const server = createServer((socket) => socket.end("hello")).listen(0, host);
    t.after(() => server.close());
    await once(server, "listening");
    return (server.address() as AddressInfo).port;
  }

  for (const [what, answer] of Object.entries({ refuses: "403 Forbidden", "never answers": "" }))
    it(`gives way to a direct connection if the proxy ${what}`, async (t) => {
      setProxy(t, (await startProxy(t, answer)).host);
      const socket = await tunnelTo({ host: BEHIND, port: await aServer(t, BEHIND) }, t.signal);
      assert.equal(await text(socket ?? assert.fail()), "hello");
    });

  it("fails with the proxy's answer, and without the password, if there is no direct way", async (t) => {
    const { host } = await startProxy(t, "403 Not in the list");
    const port = await aServer(t, "127.0.0.1");
    setProxy(t, `ada:secret@${host}`);
    await assert.rejects(async () => tunnelTo({ host: BEHIND, port }, t.signal), {
      code: "PEER_UNREACHABLE",
      message: `The proxy ${host} refuses ${BEHIND}:${port} (403 Not in the list).`,
    });
  });
});
