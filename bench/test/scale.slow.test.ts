import assert from "node:assert/strict";
import { test } from "node:test";
import { sized } from "../../test/kit/sizes.ts";
import { holdLeases } from "../long/leases.ts";
import { listenTo } from "../long/nodes.ts";
import { costsOf } from "../long/workers.ts";

test("a larger run on several machines costs no more API calls for each worker", async () => {
  const { few, many } = await costsOf(sized({ few: 3, many: 12 }, { few: 6, many: 24 }));
  assert.ok(many.perWorker.apiCalls <= few.perWorker.apiCalls, JSON.stringify({ few, many }));
});

test("a daemon and a new client count all nodes as online", async () => {
  const { paced, client } = await listenTo({ live: 200, neighbours: 8 });
  assert.deepEqual([paced.online, client.nodes], [200, 201]);
});

test("a daemon claims once for each of its leases when all fall due together, and they run on", async () => {
  const count = sized(6, 12);
  const { running, claims } = await holdLeases({ count, accounts: 4, calmMs: 1_000 });
  assert.deepEqual({ running, claims }, { running: count, claims: count });
});
