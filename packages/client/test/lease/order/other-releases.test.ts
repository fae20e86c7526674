import { deepEqual, equal, rejects } from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { createNodeLinks } from "@dekuper/client/node";
import {
  type ChannelKind,
  canonicalJson,
  channelName,
  envelopeOf,
  FEATURES,
  FramedStream,
  parseJson,
  registryPublicKey,
} from "@dekuper/protocol";
import { privateKeyFromRaw } from "@libp2p/crypto/keys";
import { identify } from "@libp2p/identify";
import { noise } from "@libp2p/noise";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";
import { prepareNode } from "../../../src/lease/order/prepare.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { aNetwork, aSpec } from "../../builders.ts";

const network = aNetwork();
const lease = { taskId: `0x${"12".repeat(32)}`, index: 0 } as const;
const running = { phase: "running", attempt: 1, workers: ["running"] };

/** Starts a node that serves one version of some channels with fixed answers, and a client of it. */
async function aNodeOf(t: TestContext, version: number, answers: Partial<Record<ChannelKind, unknown>>) {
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
    await libp2p.handle(channelName(kind as ChannelKind, network.deployment, version), async (raw) => {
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

describe("a node of release 0.1.0", () => {
  it("gets the released fields alone, and no task that needs more", async (t) => {
    const { node, links, heard } = await aNodeOf(t, 1, { hello: {}, stop: running, offer: {} });
    await links.ask(node, "stop", { ...lease, why: { reason: "idle" } });
    deepEqual(Object.keys(heard.hello ?? {}), ["consumer", "signature"]);
    deepEqual(heard.stop, lease);
    const envelope = envelopeOf({ ...aSpec(), needs: ["restore"] });
    await rejects(links.ask(node, "offer", { envelope }), { code: "VERSION_UNSUPPORTED" });
    equal(heard.offer, undefined);
  });

  it("must upgrade if it lacks a channel", async (t) => {
    const { node, links } = await aNodeOf(t, 1, { hello: {} });
    await rejects(links.ask(node, "status", lease), {
      code: "VERSION_UNSUPPORTED",
      message: /^The provider must upgrade/,
    });
    equal(links.isSilent(node), false);
  });
});

describe("a node of a newer release", () => {
  const hello = { features: [...FEATURES, "teleport"] };

  it("hears what the client can do, and may add fields to its answers", async (t) => {
    const { node, links, heard } = await aNodeOf(t, 2, { hello, status: { ...running, watts: 300 } });
    deepEqual(await links.ask(node, "status", lease), running);
    deepEqual(heard.hello?.features, FEATURES);
  });

  it("is not silent if its answer cannot be read: the client must upgrade", async (t) => {
    const { node, links } = await aNodeOf(t, 2, { hello, status: { ...running, attempt: "first" } });
    await rejects(links.ask(node, "status", lease), {
      code: "VERSION_UNSUPPORTED",
      message: /upgrade Dekuper here/,
    });
    equal(links.isSilent(node), false);
  });

  it("is not silent if it serves only later versions of the channels", async (t) => {
    const { node, links } = await aNodeOf(t, 3, { hello, status: running });
    await rejects(links.ask(node, "status", lease), {
      code: "VERSION_UNSUPPORTED",
      message: /upgrade Dekuper here/,
    });
    equal(links.isSilent(node), false);
  });
});

it("a node that offered to mask secrets is given up before the order if its pod agent cannot", async (t) => {
  const prepare = { isReady: true, doing: "ready", ratePerHour: "1", features: ["end-reason"] };
  const { node, links } = await aNodeOf(t, 2, { hello: {}, prepare });
  const offer = {
    node,
    provider: "p",
    workers: 1,
    ratePerHour: 1n,
    hasImage: true,
    paid: 0n,
    features: FEATURES,
  };
  const order = { specDigest: lease.taskId, label: lease.taskId, duration: 1, prepaid: 1 };
  const task = { order, spec: aSpec(), sealedSpec: undefined as never, secrets: ["HF_TOKEN"] };
  await rejects(prepareNode({ links, offer, lease, task }), {
    message: /its pod agent does not support masking secrets/,
  });
});
