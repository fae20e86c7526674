import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { unlessFull } from "../../test/kit/sizes.ts";

type Figures = Record<string, Record<string, number>>;

/** Runs a bench on a real market. The tests check what it reports, never how fast something was. */
async function bench(part: string, ...args: string[]): Promise<Figures> {
  const main = fileURLToPath(new URL("../main.ts", import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [main, part, ...args, "--json"]);
  return JSON.parse(stdout)[part];
}

function assertMeasured(figures: Record<string, number> | undefined, keys: readonly string[]): void {
  for (const key of keys) assert.ok((figures?.[key] ?? 0) > 0, `${key} in ${JSON.stringify(figures)}`);
}

test("latency times the real dekuper run and kubectl create job", async () => {
  const { fromEnter, ours, bare } = await bench("latency", "--runs", "1");
  assertMeasured(fromEnter, ["oursMs", "bareMs", "ratio"]);
  for (const side of [ours, bare]) assertMeasured(side, ["p50Ms", "p95Ms"]);
});

test("loop/edit times a run on a kept machine, and counts what one changed line sends", async () => {
  const { again } = await bench("loop/edit", "--runs", "1");
  assertMeasured(again, ["oursMs", "ratio"]);
  assert.ok((again?.sentShare ?? 1) < 0.01);
});

test("peers/slurm runs the same jobs on Slurm and on both markets", { skip: unlessFull }, async () => {
  const { trials, list, loop, waiting } = await bench("peers/slurm/jobs", "--runs", "16");
  for (const row of [trials, list, loop]) assertMeasured(row, ["0", "1", "2"]);
  for (const side of [0, 1]) assertMeasured(waiting?.[side] as never, ["submitMs", "memoryMiB"]);
});

test("peers/slurm replays a lab's day on both, and finds every job's start", async () => {
  const { seconds, waits } = await bench("peers/slurm/day", "--runs", "12");
  assertMeasured(seconds, ["0", "1"]);
  assert.equal(
    Object.values(waits ?? {})
      .flat()
      .filter((wait) => Number.isFinite(wait) && wait >= 0).length,
    24,
  );
});

test("checkpoints/ssh times rsync into a pod and to OpenSSH", async () => {
  assertMeasured((await bench("checkpoints/ssh", "--runs", "1")).ssh, ["oursMs", "ratio"]);
});

test("examples/rl trains over the long line and at one provider", { skip: unlessFull }, async () => {
  const { rollouts } = await bench("across/rollouts", "--rounds", "10");
  assertMeasured(rollouts?.width64 as never, [
    "speedRatio",
    "waitShare",
    "localWaitShare",
    "syncKB",
    "sentKB",
  ]);
});

test("long/sync trains a model of 5 million parameters both ways, and gives no loss ratio for too short a run", {
  skip: unlessFull,
}, async () => {
  const { sync } = await bench("long/sync", "--rounds", "2");
  assertMeasured(sync, ["bytesPerParameter", "computeShare", "syncs"]);
  assert.ok((sync?.parameters ?? 0) >= 5e6);
  assert.equal(sync?.lossRatio, null);
});

test("a training is counted beside a bare Job", { skip: unlessFull }, async () => {
  const { ddp } = await bench("training/reserved", "--rounds", "2");
  assertMeasured(ddp, ["ratio", "daemonPercent"]);
});

test("lab/chain weighs two idle hours of a lab's chain, and restores them", async () => {
  const { day, writes } = await bench("lab/chain", "--rounds", "2");
  assertMeasured(writes, ["newMb", "agedMb"]);
  assertMeasured(day, ["diskMb", "backupMb", "restoreSeconds"]);
});

test("chain/history compares the commands, calls and pages of two accounts", {
  skip: unlessFull,
}, async () => {
  const rows = await bench("chain/history", "--runs", "200", "--rounds", "2");
  for (const label of ["dekuper list", "SDK: list()", "Python: find(RUN).fetch()", "App: /runs"])
    for (const side of ["few", "many"]) assertMeasured(rows[label]?.[side] as never, ["wall", "cpu"]);
});
