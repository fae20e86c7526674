import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { existsSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { connect, runFolder } from "@dekuper/client/node";
import type { Hex } from "viem";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import type { EndKind } from "../../src/model/ends.ts";
import type { Run } from "../../src/model/run.ts";
import type { LocalCopy } from "../../src/node/local-copies.ts";
import { migrateRunFiles } from "../../src/node/older-formats/migrate-run-files.ts";
import { fullAccountOf } from "../../src/run/account-view.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { dropSupersededCheckpoints, pruneCheckpointsAtEnd } from "../../src/run/superseded.ts";
import { address, aNetwork, aRun, aSpec } from "../builders.ts";
import { copyCheckpoint } from "../memory-stores.ts";
import { key, outputOf, outputs } from "../watch-builders.ts";

const DAY = 86_400;
const consumer = key.account.address;
const idOf = (number: number): Hex => `0x${`${number}`.repeat(64)}`;

/** An account without a chain, whose clock the test turns. */
async function machine(t: TestContext) {
  const dekuper = await connect({
    network: aNetwork(),
    key,
    stateFolder: scratchFolder(),
  });
  const { copies, folder } = dekuper;
  const account = fullAccountOf(dekuper);
  const began = account.now();
  const state = { day: 0, isActive: true };
  t.mock.method(account, "now", () => began + state.day * DAY);
  t.mock.method(account, "overview", async () => ({ isActive: state.isActive, endedAt: began }));
  const save = async (record: RunRecord, step: number) =>
    copyCheckpoint({
      ...{ links: outputs as never, key, node: address(1), step, mostBytes: 2 ** 20 },
      ...{ checkpoint: await outputOf(`step ${step}`), signal: t.signal },
      store: account.host.files.checkpoints(record)(0),
    });
  /** Stores a run with two checkpoints. Without `kind`, it has no end. */
  const add = async (number: number, kind?: EndKind, more: Partial<RunRecord> = {}) => {
    const taskId = idOf(number);
    const spec = aSpec({ salt: taskId, env: { HF_TOKEN: "hf_secret" } });
    const run = { ...aRun({ taskId }), taskId, consumer, spec };
    const end = kind && { kind, words: "", at: began, reached: { step: 20, seconds: 1 } };
    const ended = end && { end, isClosed: true, isDelivered: true };
    const fields = { id: taskId, consumer, name: "train", createdAt: began * 1000 + number, run };
    const record = await account.create(newRecord({ ...fields, ...ended, ...more }));
    for (const step of [10, 20]) await save(record, step);
    return record;
  };
  /** Lets copies expire on a day. Returns the runs that the user is reminded of, and those that are left. */
  const expire = async (day: number, canTell = true) => {
    state.day = day;
    const told: LocalCopy[] = [];
    await copies.expire(canTell ? (due) => told.push(...due) : undefined);
    return [told, await copies.list()].map((some) => some.map(({ id }) => id[2]).join(""));
  };
  return { account, copies, folder, state, add, save, expire, began };
}

describe("this machine's copies", () => {
  it("lose their logs after 30 days, and never their checkpoint, of which the user is reminded once", async (t) => {
    const { add, expire, copies, folder } = await machine(t);
    const saved = { hasCheckpoint: true, hasFiles: true };
    await add(1, "succeeded", { saved });
    await add(2, "time-limit", { saved });
    await add(3, "stopped", { saved });
    const log = join(folder, "supervisors", `${idOf(2)}.log`);
    mkdirSync(dirname(log), { recursive: true });
    writeFileSync(log, "");
    deepEqual([await expire(29), existsSync(log)], [["", "321"], true]);
    deepEqual([await expire(30, false), existsSync(log)], [["", "321"], false]);
    deepEqual(await expire(31), ["321", "321"]);
    deepEqual(await expire(4_000), ["", "321"]);
    ok((await copies.list()).every(({ hasCheckpoint, keptUntil }) => hasCheckpoint && keptUntil === null));
  });

  it("stay although an earlier release has announced their end", async (t) => {
    const { add, expire, folder, began } = await machine(t);
    await add(1, "succeeded", { saved: { hasCheckpoint: true, hasFiles: true } });
    writeFileSync(join(folder, "checkpoints", idOf(1), "told"), `${began}`);
    deepEqual(await expire(400), ["", "1"]);
  });

  it("expire without reading the records of older runs, once the user knows of their checkpoints", async (t) => {
    const { account, add, expire, copies } = await machine(t);
    for (const number of [1, 2]) await add(number, "succeeded");
    await expire(30);
    await add(3, "stopped");
    await add(4, "succeeded");
    await copies.clear([{ id: idOf(4) }]);
    const all = t.mock.method(account.host.store, "all");
    const load = t.mock.method(account.host.store, "load");
    await copies.expire();
    deepEqual(new Set(load.mock.calls.map((call) => call.arguments[0])), new Set([idOf(4), idOf(3)]));
    equal(all.mock.callCount(), 0);
  });

  it("are neither expired nor cleared while a run goes on from them", async (t) => {
    const { add, expire, copies, state } = await machine(t);
    await add(1, "stopped");
    await add(2, undefined, { resumes: idOf(1) });
    await add(3, "stopped");
    await rejects(copies.clear([{ id: idOf(3) }, { id: idOf(1) }]), { code: "WRONG_STATE" });
    deepEqual(await expire(100), ["3", "231"]);
    state.isActive = false;
    await copies.clear([{ id: idOf(1) }]);
    deepEqual((await expire(100))[1], "32");
  });

  it("have the size of their files, and go only on request if their record is missing", async (t) => {
    const { add, expire, copies, folder } = await machine(t);
    await add(1);
    const files = globSync(join(folder, "checkpoints", "*", "0", "*"));
    equal(
      (await copies.list())[0]?.bytes,
      files.reduce((sum, path) => sum + statSync(path).size, 0),
    );
    mkdirSync(join(folder, "checkpoints", idOf(9)));
    deepEqual(await expire(400), ["", "19"]);
    await copies.clear([{ id: idOf(9) }]);
    ok(!existsSync(join(folder, "checkpoints", idOf(9))));
  });
});

describe("a superseded checkpoint", () => {
  it("is the one before the last after a success, but not after a stop", async (t) => {
    const { account, add } = await machine(t);
    const steps = [];
    for (const record of [await add(1, "succeeded"), await add(2, "stopped")]) {
      await pruneCheckpointsAtEnd(account, record);
      const store = account.host.files.checkpoints(record)(0);
      steps.push([(await store.newest())?.step, (await store.previous?.())?.step]);
    }
    deepEqual(steps, [
      [20, undefined],
      [20, 10],
    ]);
  });

  it("is not that of a resumed run which had come further before it began again", async (t) => {
    const { account, add, save } = await machine(t);
    const before = await add(1, "stopped");
    for (const step of [52, 20]) await save(before, step);
    const next = await add(2, undefined, { resumes: idOf(1) });
    await save(next, 21);
    await dropSupersededCheckpoints(account, next);
    equal((await account.host.files.checkpoints(before)(0).earlier?.())?.step, 52);
  });

  it("is that of a resumed run, once its successor of the same name has come further", async (t) => {
    const { account, add, save, expire } = await machine(t);
    await add(1, "stopped");
    await pruneCheckpointsAtEnd(account, await add(2, "succeeded", { resumes: idOf(1), name: "branch" }));
    const next = await add(3, undefined, { resumes: idOf(1) });
    deepEqual([await dropSupersededCheckpoints(account, next), (await expire(0))[1]], [false, "321"]);
    await save(next, 21);
    deepEqual([await dropSupersededCheckpoints(account, next), (await expire(0))[1]], [true, "32"]);
  });

  const finished = { exportedCheckpoints: [idOf(7)], resumes: idOf(1) };
  const withRun = (change: Partial<Run>) => (record: RunRecord) => ({
    ...record,
    run: { ...(record.run as Run), ...change },
  });
  const { env } = aSpec({ env: { HF_TOKEN: "hf_secret" } });
  for (const [what, kind, change, left] of [
    ["that of an unfinished run, once the same work has succeeded", "time-limit", {}, ""],
    ["never that of a success", "succeeded", {}, "1"],
    [
      "not the base of a variant with another variable",
      "time-limit",
      { spec: aSpec({ env: { ...env, LR: "2" } }) },
      "1",
    ],
    [
      "not the base of a variant with another command",
      "time-limit",
      { spec: aSpec({ env, command: ["other"] }) },
      "1",
    ],
    [
      "not the base of a variant with other code",
      "time-limit",
      { inputs: { root: idOf(8), content: idOf(8) } },
      "1",
    ],
  ] as const)
    it(`is ${what}`, async (t) => {
      const { account, add, expire } = await machine(t);
      await add(1, kind);
      const { id, run } = await add(2, "succeeded", finished);
      const spec = { ...("spec" in change ? change.spec : run?.spec), salt: idOf(2) } as Run["spec"];
      await pruneCheckpointsAtEnd(
        account,
        await account.update(id, withRun({ ...change, spec } as Partial<Run>)),
      );
      equal((await expire(0))[1], left);
    });

  it("is not the save from before a restart that a success has never passed", async (t) => {
    const { account, add, save, expire } = await machine(t);
    const record = await add(1, "succeeded", { exportedCheckpoints: [idOf(7)] });
    for (const step of [52, 20]) await save(record, step);
    await pruneCheckpointsAtEnd(account, record);
    await expire(400);
    const store = account.host.files.checkpoints(record)(0);
    deepEqual([await store.newest(), (await store.earlier?.())?.step], [undefined, 52]);
  });
});

describe("the secrets of a run", () => {
  it("go a week after its end, also if no supervisor has closed it", async (t) => {
    const { account, add, expire, state } = await machine(t);
    const { id } = await add(1);
    const hasSecrets = async (day: number) =>
      (await expire(day)) && (await account.load(id)).secrets !== undefined;
    equal(await hasSecrets(30), true);
    state.isActive = false;
    deepEqual([await hasSecrets(6), await hasSecrets(8)], [true, false]);
  });

  it("that an earlier release has stored in the clear go too, and the run stays", async (t) => {
    const { account, folder, expire, state } = await machine(t);
    const run = { ...aRun(), consumer, spec: aSpec({ env: { HF_TOKEN: "hf_secret", LR: "3" } }) };
    await runFolder(folder).save(run);
    await migrateRunFiles(folder, account.host);
    const isStored = () =>
      globSync(join(folder, "**/*.json*")).some((path) => readFileSync(path, "utf8").includes("hf_secret"));
    await expire(8);
    equal(isStored(), true);
    state.isActive = false;
    await expire(8);
    deepEqual([isStored(), (await account.load(run.taskId)).run?.spec.env.LR], [false, "3"]);
  });
});
