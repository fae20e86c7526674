import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HEARTBEAT_INTERVAL_MS, type Heartbeat } from "@dekuper/protocol";
import { zeroAddress } from "viem";
import { HeartbeatThrottle } from "../../../src/peers/gossip/pace.ts";
import { aHeartbeat } from "../network.ts";

/** Returns the seconds of ten minutes at which a node sends. */
function sentAt(
  liveNodes: (second: number) => number,
  state: (second: number) => Partial<Heartbeat> = () => ({}),
): number[] {
  const pace = new HeartbeatThrottle();
  const ticks = Array.from({ length: 300 }, (_, tick) => (tick * HEARTBEAT_INTERVAL_MS) / 1_000);
  return ticks.filter((at) =>
    pace.next({ ...aHeartbeat(zeroAddress), issuedAt: at * 1_000, ...state(at) }, liveNodes(at)),
  );
}

describe("a node's heartbeats", () => {
  it("go out every two seconds in a small market", () => {
    assert.equal(sentAt(() => 20).length, 300);
  });

  it("add up to about the same number in a market of any larger size", () => {
    for (const nodes of [100, 300, 1_000, 3_000]) {
      const inAMinute = (sentAt(() => nodes).length * nodes) / 10;
      assert.ok(inAMinute >= 600 && inAMinute <= 900, `${nodes} nodes send ${inAMinute}`);
    }
  });

  it("tell news at once, but at most double however often there is some", () => {
    const hired = (at: number) => ({ freeGpus: at < 10 ? 8 : 0 });
    assert.deepEqual(sentAt(() => 1_000, hired).slice(0, 3), [0, 10, 108]);
    const restless = (at: number) => ({ leases: at });
    assert.ok(sentAt(() => 1_000, restless).length <= 2 * sentAt(() => 1_000).length);
  });

  it("report a change of health at once", () => {
    const failing = (at: number) => ({ health: at < 10 ? "healthy" : "degraded" }) as const;
    assert.deepEqual(sentAt(() => 1_000, failing).slice(0, 2), [0, 10]);
  });

  it("keep the interval that they have promised when the market grows", () => {
    assert.deepEqual(sentAt((at) => (at === 0 ? 1 : 1_000)).slice(0, 3), [0, 2, 100]);
  });
});
