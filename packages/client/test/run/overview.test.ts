import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { hideName } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { LockHolder } from "../../src/run/host.ts";
import { overviewOf, overviewsOf } from "../../src/run/overview.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { RunEnd, RunRecord } from "../../src/run/record.ts";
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

describe("an order that is newer than its run's record", () => {
  const run = aRun();
  const { consumer, taskId } = run;
  const otherId: Hex = `0x${"77".repeat(32)}`;
  const controller = { isController: true } as const;

  function order(id: Hex, name = "night") {
    const billing = { taskId: id, state: "running", paid: 0n, ratePerHour: 1n };
    const leases = run.leases.map((lease) => ({ ...lease, ...billing }));
    const label = hideName(name, key.reveal(), id);
    return { ...billing, consumer, orderedAt: 100, order: { ...run.order, specDigest: id, label }, leases };
  }

  function listed(tasks: object[], supervisor?: LockHolder, fields: Partial<RunRecord> = {}, now = 101) {
    const record = newRecord({ id: taskId, consumer, name: "night", createdAt: 99_000, ...fields });
    const ordered = [{ key, consumer, tasks: tasks as never }];
    return overviewsOf(ordered, [record], new Map([[taskId, supervisor]]), now).map(
      ({ name, phase }) => `${name} ${phase}`,
    );
  }

  it("keeps its overview from poll to poll only once it is over", () => {
    const tasks = [order(taskId), { ...order(otherId), state: "completed" }] as never;
    const poll = () => overviewsOf([{ key, consumer, tasks }], [], new Map(), 101);
    const [before, after] = [poll(), poll()];
    assert.deepEqual(
      after.map((one, at) => one === before[at]),
      [false, true],
    );
  });

  it("is no second run, if it is the first order", () => {
    assert.deepEqual(listed([order(taskId)], controller), ["night hiring"]);
    assert.deepEqual(listed([order(taskId)], {}), ["night hiring"]);
  });

  it("is no second run, if a controller has moved the run, or got fewer workers", () => {
    assert.deepEqual(listed([order(otherId), order(taskId)], controller, { run }), ["night running"]);
    assert.deepEqual(listed([order(otherId)], controller), ["night hiring"]);
  });

  it("is listed if it is another trial's or another machine's", () => {
    assert.deepEqual(listed([order(otherId, "day")], controller), ["day running", "night hiring"]);
    assert.deepEqual(listed([order(otherId)], {}), ["night running", "night hiring"]);
  });

  it("is listed if nobody supervises the run, or the controller leaves it out for a minute", () => {
    assert.deepEqual(listed([order(taskId)]), ["night running", "night ended"]);
    assert.deepEqual(listed([order(otherId)], controller, {}, 160), ["night running", "night hiring"]);
  });
});
