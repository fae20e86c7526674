import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  canonicalJson,
  channelName,
  DekuperError,
  FEATURES,
  FramedStream,
  linkTypedData,
} from "@dekuper/protocol";
import { multiaddr } from "@multiformats/multiaddr";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { deployment, startTestNode, taskIdOf, waiting } from "./network.ts";
import { startStranger } from "./stranger.ts";

const lease = { taskId: taskIdOf(1), index: 0 };
const ended = { reason: "idle", by: "follower" };
const node = await startTestNode({
  answers: {
    status: async () => ({ ...waiting, ended }),
    stop: () => Promise.reject(new DekuperError("VERSION_UNSUPPORTED", "Too old.")),
  },
});

/** Signs in on one version of the channels, and returns the answer and a function that sends requests as they are. */
async function aClientOf(version: number, more: object = {}) {
  const { libp2p } = await startStranger();
  const address = multiaddr(node.peer.multiaddrs.find((text) => !text.includes("/ws")) ?? "");
  const say = async (kind: "hello" | "status" | "stop", request: object) => {
    const raw = await libp2p.dialProtocol(address, channelName(kind, deployment, version));
    const stream = new FramedStream(raw, { idleMs: 20_000 });
    await stream.writeFrame(canonicalJson(request));
    const frame = await stream.readFrame(2 ** 16);
    stream.abort(new Error("done"));
    return JSON.parse(new TextDecoder().decode(frame));
  };
  const consumer = privateKeyToAccount(generatePrivateKey());
  node.customers.add(consumer.address);
  const signature = await consumer.signTypedData(linkTypedData(deployment, libp2p.peerId.toString()));
  return { say, hello: await say("hello", { consumer: consumer.address, signature, ...more }) };
}

describe("a node", () => {
  it("answers a client of release 0.1.0 with the released fields and error codes alone", async () => {
    const { say, hello } = await aClientOf(1);
    assert.deepEqual(hello, { answer: {} });
    assert.deepEqual(await say("status", lease), { answer: waiting });
    assert.deepEqual(await say("stop", lease), { failure: { code: "WRONG_STATE", message: "Too old." } });
  });

  it("tells a newer client what it can do, ignores its new fields, and says who must upgrade if it cannot read one", async () => {
    const { say, hello } = await aClientOf(2, { features: ["teleport"], more: 1 });
    assert.deepEqual(hello, { answer: { features: FEATURES } });
    assert.deepEqual(await say("status", { ...lease, more: 1 }), { answer: { ...waiting, ended } });
    assert.deepEqual((await say("status", { ...lease, index: "first" })).failure, {
      code: "VERSION_UNSUPPORTED",
      message: "The provider must upgrade: its node cannot read this status request.",
    });
  });
});
