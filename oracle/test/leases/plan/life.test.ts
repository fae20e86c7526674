import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inspect } from "node:util";
import * as fc from "fast-check";
import { type Event, type Fault, World } from "./world.ts";

const FAULTY_SECONDS = 80;
const ENDS_WITHIN = 1_500;

const anyFaults = fc.array(
  fc.oneof(
    { weight: 3, arbitrary: fc.constant<Fault>("none") },
    {
      weight: 2,
      arbitrary: fc.constantFrom<Fault[]>(
        "crash-before",
        "crash-after",
        "chain-away",
        "cluster-away",
        "reorg",
      ),
    },
  ),
  { maxLength: FAULTY_SECONDS, size: "max" },
);
const anyEvents = (...kinds: Event[]) =>
  fc.dictionary(fc.nat(300).map(String), fc.constantFrom(...kinds), { maxKeys: 5 });

/** Lives through the faults, then on without any until the daemon finds nothing left to do. */
function live(faults: readonly Fault[], events: Readonly<Record<string, Event>> = {}, free?: number): World {
  const world = new World(free);
  for (let second = 0; second < ENDS_WITHIN && !world.isDone; second++)
    world.tick(faults[second] ?? "none", events[second]);
  return world;
}

const story = ({ chain, record }: World) => inspect({ chain, record }, { depth: 4 });

describe("a lease's life", () => {
  it("ends with one result, one start and the full pay, despite crashes, outages and reorgs", async () => {
    await fc.assert(
      fc.property(anyFaults, (faults) => {
        const world = live(faults);
        assert.ok(world.isDone, story(world));
        assert.ok(world.record.result, story(world));
        assert.equal(world.chain.result, world.record.result);
        assert.deepEqual([world.cluster.atOnce, world.cluster.starts], [1, 1]);
        assert.ok(world.cluster.isEmpty);
        assert.ok(world.chain.paid >= 300, `paid ${world.chain.paid} s`);
      }),
      { numRuns: 500 },
    );
  });

  it("ends with a result although workers are lost and a command fails, from the last checkpoint on", () => {
    const world = live([], { 50: "lose-worker", 120: "lose-all", 200: "fail" });
    assert.ok(world.record.result, story(world));
    assert.deepEqual([world.cluster.made, world.cluster.starts], [2, 4]);
    assert.ok(world.chain.paid < 300 + 3 * 30, `paid ${world.chain.paid} s`);
  });

  it("always ends, whatever goes wrong and however often", async () => {
    const mishap = fc.constantFrom<Event[]>("lose-worker", "lose-all", "fail");
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 120 }), mishap, (every, event) => {
        const events = Object.fromEntries(
          Array.from({ length: ENDS_WITHIN / every }, (_, index) => [`${(index + 1) * every}`, event]),
        );
        const world = live([], events);
        assert.ok(world.isDone, story(world));
        assert.ok(world.cluster.starts <= 20, `${world.cluster.starts} starts`);
      }),
    );
  });

  it("ends handed over when the money does, and goes on when some is added in time", () => {
    const broke = live([], {}, 200);
    assert.equal(broke.record.stopCause, "money");
    assert.ok(broke.record.result, story(broke));
    assert.equal(live([], { 120: "deposit" }, 200).record.stopCause, undefined);
  });

  /** Checks what holds for every life, and returns how this one ended. */
  function endOf(world: World): string {
    assert.ok(world.isDone, story(world));
    assert.equal(world.chain.lease, "over");
    assert.ok(world.cluster.atOnce <= 1);
    assert.ok(world.cluster.isEmpty);
    assert.ok(world.results.size <= 1, "two results of one lease");
    assert.equal(world.chain.result, world.record.result);
    return world.record.left?.reason ?? world.record.stopCause ?? "success";
  }

  it("ends with an empty cluster and one completion, whatever consumer, pods and faults do", async () => {
    const events = anyEvents("stop", "stop-on-chain", "lose-worker", "lose-all", "fail", "deposit");
    await fc.assert(
      fc.property(anyFaults, events, fc.integer({ min: 120, max: 600 }), (faults, happen, free) => {
        endOf(live(faults, happen, free));
      }),
      { numRuns: 1_000 },
    );
  });

  it("ends so by success, by a stop and for lack of money, whatever the faults", async () => {
    const afterFaults = fc.integer({ min: FAULTY_SECONDS + 20, max: 250 });
    await fc.assert(
      fc.property(anyFaults, afterFaults, (faults, second) => {
        const lives = [live(faults), live(faults, { [second]: "stop" }), live(faults, {}, 200)];
        assert.deepEqual(lives.map(endOf), ["success", "consumer", "money"]);
      }),
    );
  });
});
