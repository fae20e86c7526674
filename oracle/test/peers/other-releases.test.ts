import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PROTOCOL } from "@dekuper/protocol";
import { PeerProber } from "../../src/peers/peer-prober.ts";
import {
  beatUntil,
  deployment,
  eventually,
  Registry,
  startTestNode,
  stopPeersAfterUse,
  taskIdOf,
  waiting,
} from "./network.ts";
import { renumber } from "./renumber.ts";
import { aCustomer } from "./stranger.ts";

const lease = { taskId: taskIdOf(1), index: 0 };

describe("a node", () => {
  stopPeersAfterUse();

  it("ignores the fields that a newer client adds", async () => {
    const node = await startTestNode({ answers: { status: async () => waiting } });
    const client = await aCustomer(node);
    assert.deepEqual(await client.say(node, "status", { ...lease, more: 1 }), { answer: waiting });
  });

  for (const [protocol, upgrade] of [
    [PROTOCOL - 1, "provider"],
    [PROTOCOL + 1, "this"],
  ] as const)
    it(`refuses to link with a node of protocol ${protocol}, but knows that it is alive`, async () => {
      const registry = new Registry();
      const [node, other] = [await startTestNode({ registry }), await startTestNode({ registry })];
      await renumber(other.peer, deployment, protocol);
      const link = () => node.peer.ask(other.node, { ...lease, from: lease }, AbortSignal.timeout(20_000));
      await eventually("they are connected again", () =>
        link().then(Boolean, ({ code }) => code !== "PEER_UNREACHABLE"),
      );
      await assert.rejects(link(), { code: "VERSION_UNSUPPORTED", details: { upgrade, protocol } });
      assert.deepEqual(await new PeerProber(() => node.peer).probe({ node: other.node }), { isGone: false });
      const heard = () => node.peer.presence().get(other.node)?.heartbeat.protocol === protocol;
      await beatUntil("it is heard", [other], heard, { protocol });
    });
});
