/** `SEEDS=7` prints one history, and `SEEDS=1-2000` plays more. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { sized } from "../../../../test/kit/sizes.ts";
import { missed } from "./goals.ts";
import { BATCH, play, requireKept } from "./play.ts";
import { ROLE_GOALS } from "./roles/events.ts";

it("keeps a task with roles whole and within its budget while providers are lost, orders fail and supervisors crash", async () => {
  const [first, last = first] = process.env.SEEDS?.split("-").map(Number) ?? [];
  const enough = first === undefined ? { enough: { seed: sized(10, 100), goals: ROLE_GOALS } } : {};
  const report = await play({ first: first ?? 1, last: last ?? BATCH, hasRoles: true, ...enough });
  if (first !== undefined && first === last) console.log(report.lines.join("\n"));
  requireKept(report, false, "roles");
  if (first === undefined) assert.deepEqual(missed(ROLE_GOALS, [report]), []);
});
