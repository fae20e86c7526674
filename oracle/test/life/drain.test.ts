import assert from "node:assert/strict";
import { it } from "node:test";
import type { NodeStatus } from "../../src/monitoring/status.ts";
import { writeDrain } from "../../src/offers/availability/drain.ts";
import { startOracle } from "./running-oracle.ts";

it("a drain and its end are in force once the daemon has told its status", async (t) => {
  const { oracle, stateDir } = await startOracle(t);
  for (const drain of [{}, undefined, { by: 7 }, undefined]) {
    writeDrain(stateDir(), drain);
    const status = (await (await fetch(`${oracle.url}/status`)).json()) as NodeStatus;
    const isDraining = status.problems.some(({ reason }) => reason === "draining");
    assert.deepEqual([status.drain, isDraining], [drain, drain !== undefined]);
  }
});
