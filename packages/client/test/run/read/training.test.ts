import assert from "node:assert/strict";
import { test } from "node:test";
import type { RunOverview } from "../../../src/run/overview.ts";
import { describeChange, findResumedIn, traceTraining } from "../../../src/run/read/training.ts";

const aRun = (id: string, orders: readonly string[], local?: object): RunOverview =>
  ({ id, tasks: orders.map((taskId) => ({ taskId })), local }) as never;

/** Traces the last of `runs`. `resumes` has the order that each run's note names, or an error for a silent provider. */
async function trace(
  runs: readonly RunOverview[],
  resumes: Record<string, string | Error>,
): Promise<string[]> {
  const noteOf = async ({ id }: RunOverview) =>
    resumes[id] instanceof Error ? Promise.reject(resumes[id]) : ({ resumes: resumes[id] } as never);
  const traced = await traceTraining(runs.at(-1) as RunOverview, noteOf, (later) =>
    findResumedIn(runs, later),
  );
  return traced.map(({ run, note }) => (note === undefined ? `${run.id}?` : run.id));
}

test("a training is traced through any order of a run, and past a silent provider if this machine knows the way", async () => {
  const runs = [
    aRun("a", ["0x1", "0x2"]),
    aRun("b", ["0x3"], { id: "0x3", resumes: "0x2" }),
    aRun("c", ["0x4"]),
  ];
  assert.deepEqual(await trace(runs, { c: "0x3", b: new Error("silent") }), ["a", "b?", "c"]);
  assert.deepEqual(await trace(runs, { c: new Error("silent") }), ["c?"]);
  assert.deepEqual(await trace(runs, { c: "0x9" }), ["c"]);
});

test("of the runs that share a kept machine's order, the one that was resumed is found", async () => {
  const kept = [aRun("a-2", ["0x1"], { id: "0xb" }), aRun("a-1", ["0x1"], { id: "0x1" })];
  for (const [resumes, expected] of [
    ["0xb", "a-2"],
    ["0x1", "a-1"],
  ])
    assert.deepEqual(await trace([...kept, aRun("c", ["0x4"], { id: "0x4", resumes })], { c: "0x1" }), [
      expected,
      "c",
    ]);
});

test("notes that claim to resume each other end the trace", async () => {
  const runs = [aRun("a", ["0x1"]), aRun("b", ["0x2"])];
  assert.deepEqual(await trace(runs, { a: "0x2", b: "0x1" }), ["a", "b"]);
  assert.deepEqual(await trace(runs, { b: "0x2" }), ["b"]);
});

test("a changed command shows the words that differ, with the flag before them", () => {
  const command = (from: string, to: string) => describeChange({ setting: "command", from, to });
  assert.equal(
    command("python train.py --lr 0.1 --seed 1", "python train.py --lr 0.01 --seed 1"),
    "command: … --lr 0.1 … → … --lr 0.01 …",
  );
  assert.equal(command("python train.py", "python train.py --amp"), "command: … train.py → … train.py --amp");
  assert.equal(command("python a.py", "torchrun a.py"), "command: python … → torchrun …");
});

test("a changed value is one short line, whatever a note contains", () => {
  assert.equal(describeChange({ setting: "$LR", to: "1" }), "$LR: not set → 1");
  assert.equal(describeChange({ setting: "$A\u001b", from: "", to: "x\n\u001b[2Jy" }), '$A: "" → x [2Jy');
  assert.ok(describeChange({ setting: "$A", from: "x".repeat(999), to: "y" }).length < 80);
});
