import assert from "node:assert/strict";
import { test } from "node:test";
import { latencyReport } from "../latency.ts";
import { speedOf } from "../training/speed.ts";
import { uptimeMs } from "../uptime.ts";

test("the latency's headline sets the medians from Enter side by side, and the waiting pod's row says what it is", () => {
  const pairs = [
    { fromEnter: 3_000, fromOrder: 250, bare: 1_500 },
    { fromEnter: 5_000, fromOrder: 200, bare: 900 },
    { fromEnter: 3_500, fromOrder: 400, bare: 1_000 },
  ];
  const { figures, section } = latencyReport(pairs, "1.33.4");
  assert.deepEqual(figures, {
    runs: 3,
    fromEnter: { oursMs: 3_500, bareMs: 1_000, ratio: 3.5 },
    ours: { p50Ms: 250, p95Ms: 400 },
    bare: { p50Ms: 1_000, p95Ms: 1_500 },
  });
  assert.match(section?.table.split("\n")[2] ?? "", /`dekuper run`: from Enter.*3500/);
  assert.match(section?.method ?? "", /a waiting pod with a new one/);
});

test("a first line is the task's own, and not a price that the command prints before it", () => {
  assert.equal(uptimeMs("costs 0.05 an hour\n1234.56 2000.01\n"), 1_234_560);
  assert.throws(() => uptimeMs("costs 0.05 an hour\n"), /no uptime/);
});

test("a training's ratio has the standard error of its rounds", () => {
  const rounds = [
    { ours: 900, bare: 1_000, daemonCores: 0.01 },
    { ours: 1_000, bare: 1_000, daemonCores: 0.03 },
  ];
  assert.deepEqual(speedOf(rounds), { ratio: 0.95, standardError: 0.05, daemonPercent: 2 });
});
