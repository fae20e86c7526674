import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { unlessFull } from "../../test/kit/sizes.ts";

type Figures = Record<string, Record<string, number>>;

/** Runs a bench on a real market. The tests check what it reports, never how fast something was. */
async function bench(...args: string[]): Promise<Figures> {
  const main = fileURLToPath(new URL("../main.ts", import.meta.url));
  return JSON.parse((await promisify(execFile)(process.execPath, [main, ...args, "--json"])).stdout);
}

function assertMeasured(figures: Record<string, number> | undefined, keys: readonly string[]): void {
  for (const key of keys) assert.ok((figures?.[key] ?? 0) > 0, `${key} in ${JSON.stringify(figures)}`);
}

test("latency times the real dekuper run and kubectl create job", async () => {
  const { fromEnter, ours, bare } = await bench("latency", "--runs", "1");
  assertMeasured(fromEnter, ["oursMs", "bareMs", "ratio"]);
  for (const side of [ours, bare]) assertMeasured(side, ["p50Ms", "p95Ms"]);
});

test("loop times a run on a kept machine and rsync, and counts what one changed line sends", async () => {
  const { first, again, ssh, setup } = await bench("loop", "--runs", "1");
  assertMeasured(setup?.stepMs as never, ["first", "second"]);
  for (const figures of [first, again, ssh]) assertMeasured(figures, ["oursMs", "ratio"]);
  assertMeasured(again, ["historyRatio"]);
  assert.ok((again?.sentShare ?? 1) < 0.01);
});

test("checkpoints counts what a few saves leave on the disks of both releases", async () => {
  const figures = await bench("checkpoints/disk", "--rounds", "5");
  assertMeasured(figures as never, ["diskRatio"]);
  assertMeasured(figures.disk?.released as never, ["last", "most"]);
});

test("train-across runs as a paid run over the long line, and tells the model's size", {
  skip: unlessFull,
}, async () => {
  const { wan, diloco } = await bench("across/training", "--rounds", "2");
  assertMeasured(wan, ["ratio"]);
  assertMeasured(diloco, ["computeShare", "lossRatio", "syncMB"]);
  assert.equal(diloco?.parameters, 664_832);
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

test("a training on shared cores is counted beside a bare Job", { skip: unlessFull }, async () => {
  const { ddpShared } = await bench("training/shared", "--rounds", "2");
  assertMeasured(ddpShared, ["ratio", "daemonPercent"]);
});

test("app weighs the scripts of both releases, and scrolls long lists in Chromium", async () => {
  const figures = await bench("app");
  assertMeasured(figures as never, ["firstViewKb", "untilOnlineKb", "landingToRunningMs"]);
  assertMeasured(figures.released, ["firstViewKb", "untilOnlineKb"]);
  assertMeasured(figures.frameMs, ["log", "files", "runs", "plain"]);
});

test("data/browser downloads a result with the apps of both releases", { skip: unlessFull }, async () => {
  const { browserDownload } = await bench("data/browser", "--runs", "1");
  assertMeasured(browserDownload, ["cpuMsPerMb", "releasedCpuMsPerMb", "ratio"]);
});

test("lab/chain weighs two idle hours of a lab's chain, and restores them", async () => {
  const { day, writes } = await bench("lab/chain", "--rounds", "2");
  assertMeasured(writes, ["newMb", "agedMb"]);
  assertMeasured(day, ["diskMb", "backupMb", "restoreSeconds"]);
});

test("checkpoints/restart times eight workers on slow links, and counts what the node sends", async () => {
  const { restart } = await bench("checkpoints/restart", "--rounds", "2");
  assertMeasured(restart, ["ratio", "seconds", "storeBytes"]);
  assert.ok((restart?.storeCopies ?? 1) < 1, JSON.stringify(restart));
});

test("data/downloads and data/reservations report their ratios", { skip: unlessFull }, async () => {
  const { downloads, reservations } = await bench("data/downloads", "data/reservations");
  assertMeasured(downloads, ["store", "cryptography", "ratio"]);
  assertMeasured(reservations, ["reservedTb", "offerRatio"]);
});

test("chain/history compares the commands of two accounts", { skip: unlessFull }, async () => {
  assertMeasured((await bench("chain/history", "--runs", "200")) as never, ["show small", "list"]);
});
