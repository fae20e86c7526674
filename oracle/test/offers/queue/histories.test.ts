import assert from "node:assert/strict";
import { it } from "node:test";
import { playSeeds } from "./history.ts";

it("generated arrivals at several workstations all run, by the queue's rules, and leave no GPU idle", async () => {
  const events = await playSeeds("1-5");
  if (process.env.SEEDS !== undefined) return;
  for (const event of ["backfill", "group started", "reservation kept", "restart"] as const)
    assert.ok(events.includes(event), `no history had the event "${event}"`);
});
