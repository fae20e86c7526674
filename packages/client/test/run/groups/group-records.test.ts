import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { type Hex, keccak256, toHex } from "viem";
import { recordFolder } from "../../../src/node/host/record-folder.ts";
import { RecordIndex } from "../../../src/node/host/record-index.ts";
import { Account } from "../../../src/run/account.ts";
import { withNewMembers } from "../../../src/run/groups/record.ts";
import { stopMany } from "../../../src/run/groups/stop-many.ts";
import { summarizeGroups } from "../../../src/run/groups/summary.ts";
import { decodeReport } from "../../../src/run/managed/report.ts";
import { ReportedRuns } from "../../../src/run/managed/reported-runs.ts";
import { memoryHost } from "../../../src/run/memory/host.ts";
import { overviewOf } from "../../../src/run/overview.ts";
import { newRecord } from "../../../src/run/phase.ts";
import { isUntouched, type RunRecord, stopRequestOf } from "../../../src/run/record.ts";
import { headOf, readHeads } from "../../../src/run/record-heads.ts";
import { concealUnorderedRecords } from "../../../src/run/secrets.ts";
import { selectRuns } from "../../../src/run/selection.ts";
import { aRun, aSpec } from "../../builders.ts";
import { key, linksOf, marketOf } from "../../watch-builders.ts";

const PASSWORD = "open-sesame-1234";
const SETUP = "pip install something\n".repeat(1_000);
const idOf = (number: number): Hex => keccak256(toHex(number));
const INPUTS = idOf(1);

const aTrial = (number: number, more: Partial<RunRecord> = {}): RunRecord =>
  newRecord({
    id: idOf(number),
    consumer: key.account.address,
    name: `fit-${number}`,
    createdAt: 1_000,
    terms: { waits: true },
    trial: { sweepId: "sweep", sweep: "fit", number, values: { N: `${number}` } },
    folder: `/project/fit-sweep/fit-${number}`,
    task: {
      spec: aSpec({ name: `fit-${number}`, setup: SETUP, env: { N: `${number}`, DB_PASSWORD: PASSWORD } }),
      prepaid: 60,
      inputs: INPUTS,
    },
    ...more,
  });

function aMachine(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "groups-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const dropped: Hex[] = [];
  const base = memoryHost();
  const files = { ...base.files, dropInputs: async (id: Hex) => void dropped.push(id) };
  /** Each call stands for another process. */
  const open = (): Account =>
    new Account({ ...base, files, store: recordFolder(folder, new RecordIndex(folder)) }, [
      { key, market: marketOf(), links: linksOf([]) },
    ]);
  return { folder, dropped, open };
}

async function aSweep(t: TestContext, size: number) {
  const machine = aMachine(t);
  const account = machine.open();
  const trials = Array.from({ length: size }, (_, at) => aTrial(at + 1));
  const records = await concealUnorderedRecords(trials, key);
  const group = {
    id: "sweep",
    kind: "sweep",
    name: "fit",
    origin: {},
    submittedAt: 1_000,
    maxParallel: 4,
  } as const;
  await account.groups.update("sweep", () =>
    withNewMembers({ ...group, members: [], templates: [] }, records),
  );
  const end = (number: number, kind: "succeeded" | "failed" = "succeeded") =>
    account.update(idOf(number), (now) => ({ ...now, end: { kind, words: "", at: 2 }, isClosed: true }));
  return { ...machine, account, end };
}

describe("a group's record", () => {
  it("holds 10,000 trials in one small file, from which another process reads each as a run", async (t) => {
    const { folder, open } = await aSweep(t, 10_000);
    assert.equal(existsSync(join(folder, "records")), false);
    assert.ok(statSync(join(folder, "groups", "open", "sweep.json")).size < 4_000_000);
    const other = open();
    assert.equal((await other.recent()).length, 10_000);
    const stored = await other.load(idOf(7_777));
    assert.notEqual(stored.task?.spec.env.DB_PASSWORD, PASSWORD);
    assert.partialDeepStrictEqual(await other.reveal(stored), {
      name: "fit-7777",
      phase: "waiting",
      trial: { number: 7_777, maxParallel: 4 },
      task: { spec: aTrial(7_777).task?.spec },
    });
  });

  it("is not written for a member's change, which gives that member a record of its own", async (t) => {
    const { folder, account, open } = await aSweep(t, 3);
    const { ino } = statSync(join(folder, "groups", "open", "sweep.json"));
    await account.update(idOf(2), (now) => ({ ...now, isPreparing: true }));
    assert.equal(statSync(join(folder, "groups", "open", "sweep.json")).ino, ino);
    assert.deepEqual(readdirSync(join(folder, "records")), [`${idOf(2)}.json`]);
    const records = await open().records();
    assert.deepEqual(records.map(({ name }) => name).sort(), ["fit-1", "fit-2", "fit-3"]);
    const changed = await open().reveal(await open().load(idOf(2)));
    assert.deepEqual([isUntouched(changed), changed.task?.spec.env.DB_PASSWORD], [false, PASSWORD]);
  });

  it("gives up its inputs, templates and secrets with its last member", async (t) => {
    const { folder, account, end, dropped } = await aSweep(t, 3);
    for (const number of [3, 1]) await account.groups.releaseInputs(await end(number));
    assert.deepEqual(dropped, []);
    await account.groups.releaseInputs(await end(2));
    assert.deepEqual([dropped, readdirSync(join(folder, "groups", "open"))], [[INPUTS], []]);
    const members = [1, 2, 3].map((number) => ({ id: idOf(number) }));
    assert.partialDeepStrictEqual(await account.groups.load("sweep"), { members });
    assert.deepEqual((await account.groups.load("sweep"))?.templates, []);
  });

  it("keeps new runs from being ordered if a newer release wrote it", async (t) => {
    const { folder, open } = await aSweep(t, 1);
    writeFileSync(join(folder, "groups", "open", "sweep.json"), '{"version":99}');
    assert.deepEqual(await open().records(), []);
    await assert.rejects(open().records(true), { code: "VERSION_UNSUPPORTED" });
  });

  it("is rebuilt from the members that an earlier release stored, and saved with its next change", async (t) => {
    const { folder, open } = aMachine(t);
    // Release 0.5.0 gave each submission a new id.
    const earlier = (number: number, sweepId: string, results: string) =>
      aTrial(number, {
        createdAt: number,
        trial: { sweepId, sweep: "fit", number, values: {}, maxParallel: 2 },
        folder: `/project/${results}/fit-${number}`,
      });
    for (const record of [earlier(1, "a", "first"), earlier(2, "b", "first"), earlier(3, "c", "second")])
      await open().create(record);
    const listed = await open().groups.withMemberships(await open().records());
    assert.deepEqual(
      listed.map(({ trial }) => trial?.sweepId),
      ["c", "b", "b"],
    );
    await open().groups.update("b", (group) => group && { ...group, submittedAt: 9 });
    assert.ok(existsSync(join(folder, "groups", "b.json")));
    assert.partialDeepStrictEqual(await open().host.store.groups.load("b"), {
      kind: "sweep",
      name: "fit",
      maxParallel: 2,
      members: [{ id: idOf(1) }, { id: idOf(2) }],
    });
  });
});

const NO_FACTS = { dropped: new Set<never>(), unsupervised: new Set<never>() };

describe("a large sweep", () => {
  it("is listed as one row, and only its first open member is read", async (t) => {
    const { account, end } = await aSweep(t, 100);
    await end(1);
    await end(2, "failed");
    const heads = await readHeads(account.host.store, false);
    assert.partialDeepStrictEqual(summarizeGroups(heads, [], NO_FACTS, 5), [
      { name: "fit", size: 100, waiting: 98, running: 0, succeeded: 1, failed: 1, isActive: true },
    ]);
    const ordered = [{ key, consumer: key.account.address, tasks: [] }];
    const selected = selectRuns(heads, ordered, { newest: 20, foldsGroups: true }, false);
    assert.deepEqual(
      selected.heads.map(({ name }) => name),
      ["fit-3"],
    );
  });

  it("keeps a deleted trial's outcome, counts the results that cannot be stored, and says when nothing will start", () => {
    const ended = (kind: "failed" | "succeeded") => ({ end: { kind, words: "", at: 1 }, isClosed: true });
    const deletion = { runId: idOf(1), at: 2, groupId: "sweep", leases: [] };
    const error = {
      code: "DISK_FULL",
      message: "The disk is full.",
      hint: "",
      details: {},
      retryable: true,
    } as const;
    const condition = {
      type: "delivery",
      since: 1,
      code: error.code,
      message: error.message,
      remedy: "",
    } as const;
    const heads = [
      aTrial(1, { ...ended("failed"), trial: undefined, deletion }),
      aTrial(2, { ...ended("succeeded"), retries: { deliver: { tries: 1, error, condition } } }),
      aTrial(3),
    ].map(headOf);
    assert.partialDeepStrictEqual(
      summarizeGroups(heads, [], { ...NO_FACTS, unsupervised: new Set([idOf(3)]) }, 5),
      [{ size: 3, failed: 1, succeeded: 1, waiting: 1, unstored: 1, isStranded: true }],
    );
  });

  it("calls a waiting trial stranded only while nothing supervises it", () => {
    const isStranded = (more: object): boolean =>
      overviewOf({ key, tasks: [], record: aTrial(1), ...more }, 5).isStranded;
    assert.deepEqual(
      [
        {},
        { supervisor: { isController: true } },
        { record: aTrial(1, { isClosed: true, phase: "ended" }) },
      ].map(isStranded),
      [true, false, false],
    );
  });

  it("costs only its own jobs' part of a machine that goes on to work for another", () => {
    const {
      taskId,
      consumer,
      order,
      leases: [lease],
    } = aRun();
    const money = { state: "completed", ratePerHour: 3_600n, paid: 100n, endedAt: 100 } as const;
    const mined = {
      taskId,
      consumer,
      order,
      orderedAt: 0,
      ...money,
      leases: [{ ...(lease ?? assert.fail()), ...money }],
    };
    const job = (number: number, sweepId: string, at: number): RunRecord =>
      aTrial(number, {
        trial: { sweepId, sweep: sweepId, number, values: {} },
        run: { ...aRun(), ...(number > 1 && { rerun: { taskId, at, extendedSeconds: 0, job: number } }) },
      });
    const heads = [job(3, "other", 30), job(2, "fit", 10), job(1, "fit", 0)].map(headOf);
    assert.partialDeepStrictEqual(summarizeGroups(heads, [mined], NO_FACTS, 200), [
      { name: "other", cost: 70n },
      { name: "fit", cost: 30n, endedAt: 30 },
    ]);
  });

  it("orders nothing more from the first moment of a stop, which handles only its running trials and one other", async (t) => {
    const { account } = await aSweep(t, 40);
    await account.update(idOf(1), (now) => ({ ...now, run: aRun() }));
    const runs = (await account.records()).map((record) => overviewOf({ key, tasks: [], record }, 5));
    const stopped: string[] = [];
    const cancelled = await stopMany(account, runs, { reason: "requested" }, async (some) => {
      assert.ok(stopRequestOf(await account.load(idOf(40))));
      stopped.push(...some.map(({ name }) => name));
    });
    assert.deepEqual([stopped, cancelled.length], [["fit-1", "fit-2"], 38]);
    assert.partialDeepStrictEqual(await account.load(idOf(40)), {
      phase: "ended",
      end: { kind: "cancelled" },
    });
  });

  it("is reported by its controller with one copy of the spec, and without what the user's machine knows", async (t) => {
    const { account, end } = await aSweep(t, 50);
    const specOf = (number: number) =>
      aSpec({ name: `fit-${number}`, setup: SETUP, env: { N: `${number}` } });
    for (let number = 1; number <= 20; number++)
      await account.update(idOf(number), (now) => ({ ...now, run: { ...aRun(), spec: specOf(number) } }));
    await end(1);
    const runs = new ReportedRuns(
      account,
      Array.from({ length: 50 }, (_, at) => idOf(at + 1)),
    );
    await runs.refresh();
    const whole = runs.encode({ at: 1 });
    assert.ok(whole.length < 5 * SETUP.length);
    assert.deepEqual(decodeReport(whole).records[16]?.run?.spec, specOf(17));
    const news = decodeReport(runs.encode({ at: 1 }, { hasGroup: true, closed: [idOf(1).slice(2, 18)] }));
    assert.deepEqual([news.runs, news.records.length], [50, 19]);
  });
});
