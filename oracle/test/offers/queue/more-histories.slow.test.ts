import assert from "node:assert/strict";
import { it } from "node:test";
import { playSeeds } from "./history.ts";

it("a hundred histories of a lab's queues keep the rules, and use each of them", async () => {
  assert.deepEqual(await playSeeds("6-105"), [
    "aged",
    "backfill",
    "extension refused",
    "group started",
    "released client served",
    "reservation kept",
    "restart",
    "silent client skipped",
  ]);
});
