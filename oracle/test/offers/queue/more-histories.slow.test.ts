import assert from "node:assert/strict";
import { it } from "node:test";
import { playSeeds } from "./history.ts";

it("a hundred histories of a lab's queues keep the rules, and use each of them", async () => {
  assert.deepEqual(await playSeeds("6-105"), [
    "aged",
    "backfill",
    "extension refused",
    "group started",
    "reservation kept",
    "restart",
    "served without a ticket",
    "silent client skipped",
  ]);
});
