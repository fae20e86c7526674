import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { relayAddresses } from "../../../src/peers/mesh/addresses.ts";
import { ConnectionCache } from "../../../src/peers/mesh/connection-cache.ts";

const link = { site: 1, up: true, since: 0, sent: 0, received: 0 };

describe("the state of a link", () => {
  it("counts all bytes, also when the door starts again", () => {
    let now = 0;
    const moved: number[] = [];
    const connections = new ConnectionCache(
      () => now,
      ({ sent, received }) => moved.push(sent + received),
    );
    const report = (at: number, links: Parameters<ConnectionCache["note"]>[1]) => {
      now = at;
      return connections.note("lease", links);
    };
    assert.equal(report(1_000, [{ ...link, sent: 100, received: 10 }]), true); // it is up
    assert.equal(report(2_000, [{ ...link, sent: 300, received: 10 }]), false);
    assert.equal(connections.of("lease")[0]?.bytesPerSecond, 200);
    report(5_000, []);
    assert.deepEqual([connections.of("lease")[0]?.isUp, connections.of("lease")[0]?.since], [false, 5]);
    report(6_000, [{ ...link, sent: 50 }]);
    assert.equal(connections.of("lease")[0]?.sent, 350);
    assert.equal(
      moved.reduce((sum, bytes) => sum + bytes, 0),
      360,
    );
    now = 60_000;
    assert.equal(connections.of("lease")[0]?.bytesPerSecond, 50, "of the last exchange");
  });
});

describe("a door's addresses", () => {
  it("are the configured ones, or else the node's own hosts with the door's port", () => {
    const of = (announce: readonly string[], isLocalNetwork: boolean) =>
      relayAddresses({
        announce,
        port: 4004,
        multiaddrs: [
          "/ip4/127.0.0.1/tcp/4001",
          "/ip4/10.0.0.7/tcp/4001",
          "/ip4/9.9.9.9/tcp/4001/p2p/x",
          "/ip4/9.9.9.9/tcp/4002/ws",
          "/ip6/2620:fe::fe/tcp/4001",
          "/dns4/relay.example.org/tcp/1/p2p/y/p2p-circuit",
        ],
        isLocalNetwork,
      });
    assert.deepEqual(of([], false), ["9.9.9.9:4004", "[2620:fe::fe]:4004"]);
    assert.equal(of([], true)[0], "127.0.0.1:4004");
    assert.deepEqual(of(["gpu.example.org:9"], false), ["gpu.example.org:9"]);
  });
});
