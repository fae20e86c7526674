import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startPair } from "./cluster-pair.ts";
import { describeConnections } from "./connections.ts";
import { describeIsolation } from "./isolation.ts";
import { leftoversOf, machineChanges, machineState } from "./leftovers.ts";
import { describeNeighbours, startCounters } from "./neighbours.ts";
import { describePods } from "./running-pods.ts";

const machine = machineState();
// One pair of clusters serves every suite here: a start costs seconds, and the pair must be up for more than a minute anyway.
const pair = await startPair();
const counters = await startCounters(pair);

describe("two embedded clusters on one machine", () => {
  describePods(pair);
  describeIsolation(pair);
  describeConnections(pair);
  describeNeighbours(pair, counters);

  it("are gone when they are stopped, and the machine is as it was", async () => {
    await pair.stop();
    for (const stateDir of pair.stateDirs) assert.deepEqual(await leftoversOf(stateDir), []);
    assert.deepEqual(machineChanges(machine), []);
  });
});
