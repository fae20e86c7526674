import { deepEqual, equal, rejects } from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { createNodeLinks } from "@dekuper/client/node";
import {
  type ChannelKind,
  canonicalJson,
  channelName,
  envelopeOf,
  FramedStream,
  PROTOCOL,
  parseJson,
  registryPublicKey,
} from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { identify } from "@libp2p/identify";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { readQueues } from "../../../src/transport/board.ts";
import { openOwnerConsole } from "../../../src/transport/owner-console.ts";
import { aNetwork, aSpec } from "../../builders.ts";

const network = aNetwork();
const lease = { taskId: `0x${"12".repeat(32)}`, index: 0 } as const;
const running = { phase: "running", attempt: 1, workers: ["running"] };

/** Starts a node that serves some channels of one protocol number with fixed answers, and a client of it. */
async function aNodeOf(t: TestContext, protocol: number, answers: Partial<Record<ChannelKind, unknown>>) {
  const operator = newSpendingKey();
  const libp2p = await createLibp2p({
    privateKey: privateKeyFromRaw(operator.reveal()),
    addresses: { listen: ["/ip4/127.0.0.1/tcp/0"] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify() },
  });
  const heard: Partial<Record<string, Record<string, unknown>>> = {};
  for (const [kind, answer] of Object.entries(answers))
    await libp2p.handle(channelName(kind as ChannelKind, network.deployment, protocol), async (raw) => {
      const stream = new FramedStream(raw, { idleMs: 60_000 });
      const frame = await stream.readFrame(2 ** 16).catch(() => undefined);
      if (frame === undefined) return;
      heard[kind] = parseJson(frame, "request") as Record<string, unknown>;
      await stream.writeFrame(canonicalJson({ answer }));
    });
  const { address: node, publicKey } = operator.account;
  const multiaddrs = libp2p.getMultiaddrs().map((address) => `${address}`.replace(/\/p2p\/.*$/, ""));
  const entry = { node, publicKey: registryPublicKey(publicKey), multiaddrs };
  const directory = { find: () => entry, all: () => [entry], lookUp: async () => entry };
  const links = createNodeLinks({ network, key: newSpendingKey(), directory });
  t.after(async () => {
    await links.stop();
    await libp2p.stop();
  });
  return { node, links, heard };
}

describe("a node of another protocol number", () => {
  for (const [protocol, upgrade, message] of [
    [PROTOCOL - 1, "provider", /^The provider must upgrade: its node speaks protocol \d/],
    [PROTOCOL + 1, "this", /^Upgrade Dekuper here: the provider's node speaks protocol \d/],
  ] as const)
    it(`gets no request and is not silent, and with ${protocol} the side to upgrade is "${upgrade}"`, async (t) => {
      const { node, links, heard } = await aNodeOf(t, protocol, { hello: {}, offer: {}, status: running });
      const error = { code: "VERSION_UNSUPPORTED", message, details: { upgrade, protocol } };
      await rejects(links.ask(node, "offer", { envelope: envelopeOf(aSpec()) }), error);
      await rejects(links.ask(node, "status", lease), error);
      await rejects(links.get(node, lease.taskId), error);
      await rejects(links.logs(node, { ...lease, rank: 0, offset: 0, follow: true }).next(), error);
      const sign = async () => `0x${"11".repeat(65)}` as const;
      const owner = await openOwnerConsole({ links, deployment: network.deployment, nodes: [node], sign });
      await rejects(owner.status(node), error);
      equal((await readQueues(links, [node])).get(node), "other-protocol");
      deepEqual([heard, links.isSilent(node)], [{}, false]);
    });
});

describe("a node of the same protocol number", () => {
  it("may add fields to its answers", async (t) => {
    const { node, links } = await aNodeOf(t, PROTOCOL, { hello: {}, status: { ...running, watts: 300 } });
    deepEqual(await links.ask(node, "status", lease), running);
  });

  it("must upgrade if it lacks a channel", async (t) => {
    const { node, links } = await aNodeOf(t, PROTOCOL, { hello: {} });
    await rejects(links.ask(node, "status", lease), {
      code: "VERSION_UNSUPPORTED",
      message: "The provider must upgrade: its node cannot answer status requests.",
    });
    equal(links.isSilent(node), false);
  });
});
