import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { multiaddr } from "@multiformats/multiaddr";
import { generatePrivateKey } from "viem/accounts";
import { addressesOfNode } from "../../../src/peers/dialer.ts";
import { AddressHints } from "../../../src/peers/gossip/peer-exchange.ts";
import { connectionSourceOf } from "../../../src/peers/remote.ts";
import { aHeartbeat, eventually, nodeOf, Registry, startTestNode, stopPeersAfterUse } from "../network.ts";
import { startStranger } from "../stranger.ts";

/** Nobody can listen on it. */
const nowhere = ["/ip4/127.0.0.1/tcp/0"];

describe("finding nodes", () => {
  stopPeersAfterUse();

  it("starts at the registry, and other nodes tell where those are that have moved", async () => {
    const registry = new Registry();
    const middle = await startTestNode({ registry });
    const moved = [
      await startTestNode({ registry, registeredAt: nowhere }),
      await startTestNode({ registry, registeredAt: nowhere }),
    ] as const;
    await eventually("both moved nodes are in touch with the middle one", () =>
      moved.every(({ node }) => middle.peer.connectedNodes().includes(node)),
    );
    // Neither can dial the other by what the registry says.
    await eventually("they reach each other", () => moved[0].peer.connectedNodes().includes(moved[1].node));
    for (const { node } of moved) assert.deepEqual(registry.find(node)?.multiaddrs, nowhere);
  });

  it("reaches a node that registered after the last look at the registry", async () => {
    const [seen, chain] = [new Registry(), new Registry()];
    seen.lookUp = (node) => chain.lookUp(node);
    const [one, late] = [await startTestNode({ registry: seen }), await startTestNode({ registry: chain })];
    assert.equal(await one.peer.hostOf(late.node, 4003, AbortSignal.timeout(180_000)), "127.0.0.1");
  });

  it("never brings in a peer that is not registered", async () => {
    const registry = new Registry();
    const one = await startTestNode({ registry });
    const two = await startTestNode({ registry });
    const outsider = await startStranger();
    await outsider.connect(one);
    await eventually("the two have exchanged what they know", () => (two.counts.channel_requests ?? 0) > 2);
    assert.deepEqual(two.peer.connectedNodes(), [one.node]);
    const known = new AddressHints(registry);
    const node = nodeOf(generatePrivateKey());
    known.learn({ peers: [{ node, multiaddrs: nowhere }] });
    assert.deepEqual(known.of(node), []);
  });

  it("is for registered nodes, and strangers are told nothing", async () => {
    const one = await startTestNode();
    const outsider = await startStranger();
    const answer = await outsider.say(one, "peers", {});
    assert.match(JSON.stringify(answer), /NOT_ALLOWED/);
  });

  it("forgets addresses of a node that is not registered any more", () => {
    const registry = new Registry();
    const hints = new AddressHints(registry);
    const { node } = registry.register(generatePrivateKey(), []);
    hints.learn({ peers: [{ node, multiaddrs: nowhere }] });
    assert.deepEqual(hints.of(node), nowhere);
    registry.nodes.clear();
    hints.learn({ peers: [] });
    assert.deepEqual(hints.of(node), []);
  });
});

describe("the addresses that are dialled", () => {
  stopPeersAfterUse();

  const registry = new Registry();
  const node = registry.register(generatePrivateKey(), []);
  const dialled = (multiaddrs: string[], more: string[] = []) =>
    addressesOfNode({ ...node, multiaddrs }, more).map(String);

  it("end with the peer id of the registered key, whatever a text claims", async () => {
    const liar = await startTestNode({ registry });
    const [address] = dialled([`/ip4/10.0.0.1/tcp/1/p2p/${liar.peer.peerId}`]);
    assert.ok(address !== undefined && !address.includes(liar.peer.peerId));
    assert.match(address, /^\/ip4\/10\.0\.0\.1\/tcp\/1\/p2p\/16Uiu2/);
  });

  it("are the registry's first, and at most sixteen", () => {
    const many = Array.from({ length: 20 }, (_, index) => `/ip4/10.0.0.1/tcp/${index + 1}`);
    const all = dialled(["/ip4/10.0.0.9/tcp/9"], many);
    assert.equal(all.length, 16);
    assert.match(all[0] ?? "", /10\.0\.0\.9/);
  });

  it("leave out what cannot be read", () => {
    assert.equal(dialled(["nonsense", "/ip4/999.1.1.1/tcp/1", "/ip4/10.0.0.1/tcp/1"]).length, 1);
  });
});

describe("whose limits apply", () => {
  it("is the IPv4 address, the IPv6 /64, or the relay", () => {
    const host = (text: string) => connectionSourceOf(multiaddr(text));
    assert.equal(host("/ip4/10.0.0.1/tcp/1"), "10.0.0.1");
    assert.equal(host("/ip6/2001:db8:1:2:3:4:5:6/tcp/1"), "2001:db8:1:2::/64");
    assert.equal(host("/ip6/2001:db8:1:2::9/tcp/1"), "2001:db8:1:2::/64");
    assert.equal(host("/ip6/::1/tcp/1"), "0:0:0:0::/64");
    const relay = "16Uiu2HAmGnmVVoknoDrd9CJWHfXgDWqRdhGS4DqHMtLS7tqDaTyD";
    assert.equal(host(`/ip4/10.0.0.1/tcp/1/p2p/${relay}/p2p-circuit`), `relay:${relay}`);
  });
});

describe("starting and stopping", () => {
  stopPeersAfterUse();

  it("names the address that is taken", async () => {
    const one = await startTestNode();
    const taken = one.peer.multiaddrs.find((text) => !text.includes("/ws"))?.split("/p2p/")[0] ?? "";
    const second = startTestNode({ listen: [taken] });
    await assert.rejects(second, { code: "PORT_TAKEN", message: new RegExp(taken) });
  });

  it("does nothing before it is started, and says so", async () => {
    const one = await startTestNode();
    await one.peer.stop();
    assert.deepEqual(one.peer.connectedNodes(), []);
    await assert.rejects(one.peer.publishHeartbeat(aHeartbeat(one.node)), { code: "INTERNAL" });
    await one.peer.stop();
  });
});
