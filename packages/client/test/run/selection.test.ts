import { deepEqual, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { hideName } from "@dekuper/protocol";
import { keccak256, toHex } from "viem";
import type { RunState, RunSummary } from "../../src/chain/runs.ts";
import { spendingKeyOf } from "../../src/model/keys.ts";
import { findRunByNameOrId } from "../../src/run/find-run.ts";
import { overviewsOf } from "../../src/run/overview.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { headOf } from "../../src/run/record-heads.ts";
import { type RunSelection, selectRuns } from "../../src/run/selection.ts";
import { aRun, aSpec } from "../builders.ts";

const key = spendingKeyOf(keccak256("0x01"));
const consumer = key.account.address;
const LONG_NAME = "a-name-that-is-longer-than-the-label-on-the-chain";
const tasks: RunSummary[] = [];
const records: RunRecord[] = [];

function order(name: string, state: RunState = "completed") {
  const [taskId, orderedAt] = [keccak256(toHex(`${tasks.length}`)), 1_000 * (tasks.length + 1)];
  const terms = {
    specDigest: taskId,
    label: hideName(name, key.reveal(), taskId),
    duration: 600,
    prepaid: 600,
  };
  const money = {
    state,
    ratePerHour: 3_600n,
    paid: 60n,
    endedAt: state === "running" ? undefined : orderedAt + 60,
  };
  const leases = [{ taskId, index: 0, node: consumer, ...money }];
  tasks.unshift({ taskId, consumer, order: terms, orderedAt, leases, ...money });
  return tasks[0] as RunSummary;
}

function record(name: string, project: string, orders = [order(name)], more: Partial<RunRecord> = {}) {
  const [{ taskId, orderedAt }] = orders as [RunSummary];
  const run = { ...aRun({ taskId }), taskId, orders: orders.map((one) => one.taskId), spec: aSpec() };
  const id = keccak256(toHex(`record ${records.length}`));
  const createdAt = 1_000 * orderedAt + (more.round ?? 0);
  records.unshift(
    newRecord({
      id,
      consumer,
      name,
      createdAt,
      origin: { project },
      run,
      revision: 1,
      isClosed: true,
      ...more,
    }),
  );
}

const active = order("old-but-active", "running");
record("train", "/first");
order("elsewhere");
order(LONG_NAME);
const moved = [order("moved"), order("moved")];
record("moved", "/first", moved);
const kept = order("kept");
for (const round of [1, 2, 3]) record(`kept-${round}`, "/first", [kept], { round });
for (let trial = 0; trial < 9; trial++)
  record(`sweep-${trial}`, "/first", undefined, {
    trial: { sweepId: "a", sweep: "sweep", number: trial, values: {} },
  });
for (let at = 0; at < 200; at++) at % 5 === 0 ? order("train") : record("train", "/second");

const listOf = (own: RunRecord[], orders: RunSummary[]) =>
  overviewsOf([{ key, consumer, tasks: orders }], own, new Map(), 1e6);
const all = listOf(records, tasks);

function selected(selection: RunSelection, hasControllers = false) {
  const { heads, skipped } = selectRuns(
    records.map(headOf),
    [{ key, consumer, tasks }],
    selection,
    hasControllers,
  );
  return listOf(
    records.filter(({ id }) => heads.some((head) => head.id === id)),
    tasks.filter(({ taskId }) => !skipped.has(taskId)),
  );
}

describe("a selection of runs", () => {
  it("resolves each name and id like the whole list, from a few runs", () => {
    const ids = [
      `${moved[1]?.taskId}`.slice(0, 10),
      `${kept.taskId.slice(0, 10)}-2`,
      kept.taskId,
      `${records[50]?.id}`,
    ];
    for (const text of ["", "train", "elsewhere", LONG_NAME, "moved", "kept-1", "sweep-3", ...ids]) {
      const few = selected({ texts: [text] });
      deepEqual(findRunByNameOrId(few, text), findRunByNameOrId(all, text), text);
      ok(few.length < 10, `${text}: ${few.length} runs`);
    }
  });

  it("has a name's newest run in each folder, and all trials of a sweep", () => {
    ok(selected({ texts: ["train"] }).some((run) => run.record?.origin.project === "/first"));
    const trials = (runs: typeof all) => runs.filter(({ name }) => name.startsWith("sweep-"));
    deepEqual(trials(selected({ texts: ["sweep"] })), trials(all));
  });

  it("has the newest runs, and every active one", () => {
    deepEqual(selected({ newest: 20 }), [...all.slice(0, 20), all.find(({ id }) => id === active.taskId)]);
  });

  it("keeps the orders that may be controllers", () => {
    deepEqual(
      selected({}, true),
      all.filter((run) => run.record === undefined),
    );
  });
});
