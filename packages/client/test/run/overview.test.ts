import assert from "node:assert/strict";
import { it } from "node:test";
import { overviewOf } from "../../src/run/overview.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { RunEnd } from "../../src/run/record.ts";
import { aRun } from "../builders.ts";
import { key } from "../watch-builders.ts";

it("a managed run whose lease is completed stays active until its controller reports an end", () => {
  const run = aRun();
  const completed = { state: "completed", paid: 0n, ratePerHour: 1n, endedAt: 30 };
  const leases = run.leases.map((lease) => ({ ...lease, ...completed }));
  const tasks = [{ ...run, ...completed, orderedAt: 0, leases }] as never;
  const isActive = (end?: RunEnd): boolean => {
    const record = newRecord({
      id: run.taskId,
      consumer: run.consumer,
      name: "train",
      createdAt: 0,
      run,
      end,
    });
    return overviewOf({ key, tasks, record, supervisor: { isController: true } }, 40).isActive;
  };
  assert.deepEqual([isActive(), isActive({ kind: "succeeded", words: "", at: 35 })], [true, false]);
});
