import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { DekuperError, type RunStatus } from "@dekuper/protocol";
import { leaseAt, leaseKey } from "../../../src/model/run.ts";
import { storedError } from "../../../src/model/stored-error.ts";
import { Account } from "../../../src/run/account.ts";
import type { SupervisorEvent } from "../../../src/run/events.ts";
import { HealthReporter } from "../../../src/run/health/health-reporter.ts";
import { describeWorkAtRisk } from "../../../src/run/health/outside-copy.ts";
import { conditionsOf, withStepCondition } from "../../../src/run/health/run-conditions.ts";
import { MAX_LOG_ENTRIES } from "../../../src/run/health/run-log.ts";
import { copyInputsOrReport } from "../../../src/run/input-copy.ts";
import {
  decodeReport,
  encodeReport,
  encodeReportedRecord,
  withControllerReport,
} from "../../../src/run/managed/report.ts";
import { memoryHost } from "../../../src/run/memory/host.ts";
import { newRecord } from "../../../src/run/phase.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import { aRun, aSpec } from "../../builders.ts";
import { key, linksOf, marketOf, running, taskId } from "../../watch-builders.ts";

const run = aRun();
const STOP = { type: "stop", lease: leaseKey(leaseAt(run, 0)) } as const;
const noGas = new DekuperError("INSUFFICIENT_GAS", "No gas.", { hint: "Send some." });
const aRecord = (more: Partial<RunRecord> = {}): RunRecord =>
  newRecord({ id: taskId, consumer: key.account.address, name: "train", createdAt: 0, run, ...more });

/** A supervised run, whose webhook answers with `statuses` and then with 200. Sleeping takes no real time. */
async function supervised(t: TestContext, ...statuses: number[]) {
  const posted: Record<string, unknown>[] = [];
  t.mock.method(globalThis, "fetch", async (_: string, { body }: { body: string }) => {
    posted.push(JSON.parse(body));
    return new Response(null, { status: statuses.shift() ?? 200 });
  });
  let now = 1_000_000;
  const sleep = async (ms: number): Promise<void> => {
    now += ms;
  };
  const host = { ...memoryHost(), clock: { now: () => now, sleep } };
  const account = new Account(host, [{ key, market: marketOf(), links: linksOf([]) }]);
  const task = {
    spec: aSpec({ env: { DB_PASSWORD: "open sesame" } }),
    prepaid: 60,
    notify: "http://127.0.0.1/hook-key",
  };
  const events: SupervisorEvent[] = [];
  const health = new HealthReporter(account, taskId, (event) => events.push(event));
  await health.open(await account.create(aRecord({ task })));
  const saved = () => health.flush().then(() => account.load(taskId));
  return { account, host, health, events, posted, saved };
}

describe("a condition", () => {
  it("reaches the record, the events and the webhook, and so does its end", async (t) => {
    const { health, events, posted, saved } = await supervised(t);
    health.duties.failed(STOP, noGas);
    const condition = { ...STOP, since: 1_000, code: "INSUFFICIENT_GAS", remedy: "Send some." };
    assert.partialDeepStrictEqual(conditionsOf(await saved()), [condition]);
    assert.deepEqual(
      conditionsOf(await saved(), { billed: [] }),
      [],
      "the chain says that billing has ended",
    );
    health.duties.succeeded(STOP);
    assert.deepEqual(conditionsOf(await saved()), []);
    assert.partialDeepStrictEqual(events, [{ notice: "failing", condition }, { notice: "recovered" }]);
    assert.partialDeepStrictEqual(posted, [{ event: "failing", condition }, { event: "recovered" }]);
  });

  it("does not arise from a brief fault, which only the log shows", async (t) => {
    const { health, events, posted, saved } = await supervised(t);
    health.duties.failed(STOP, new DekuperError("RPC_UNAVAILABLE", "No answer."));
    const record = await saved();
    assert.deepEqual([conditionsOf(record), events, posted], [[], [], []]);
    assert.match(record.log?.at(-1)?.message ?? "", /^RPC_UNAVAILABLE: .*No answer\.$/);
  });

  it("is posted although the record cannot be written, and saved once it can", async (t) => {
    const { host, health, posted, saved } = await supervised(t);
    const full = t.mock.method(host.store, "save", () => Promise.reject(new Error("no space left")));
    health.duties.failed(STOP, noGas);
    assert.deepEqual([conditionsOf(await saved()).length, posted.length], [0, 1]);
    full.mock.restore();
    assert.equal(conditionsOf(await saved()).length, 1);
  });

  it("is posted again until the webhook accepts it", async (t) => {
    const { health, events, posted, saved } = await supervised(t, ...Array(8).fill(503));
    health.duties.failed(STOP, noGas);
    while (posted.length < 9) await setImmediate(undefined, { signal: t.signal });
    assert.deepEqual(
      conditionsOf(await saved()).map(({ type }) => type),
      ["stop"],
    );
    assert.partialDeepStrictEqual(events, [
      { notice: "failing", condition: { type: "webhook" } },
      { notice: "recovered" },
    ]);
  });

  it("outlasts the run if its last notification is lost", async (t) => {
    const { health, posted, saved } = await supervised(t, 503, 503, 503);
    await health.notify({ event: "ended", words: "Done." });
    assert.equal(posted.length, 3);
    assert.partialDeepStrictEqual(conditionsOf(await saved(), { isOver: true }), [
      { message: "The webhook was not told: 127.0.0.1 answered 503.", isFinal: true },
    ]);
  });

  it("of a failed input copy outlasts a takeover, until a copy succeeds", async (t) => {
    const { account, health, saved } = await supervised(t);
    const copy = t.mock.fn(() => Promise.reject(new Error("permission denied")));
    await copyInputsOrReport(account, await saved(), copy);
    health.takeOver(await saved());
    assert.equal(copy.mock.callCount(), 3);
    assert.match(conditionsOf(await saved())[0]?.message ?? "", /cannot change providers: permission denied/);
    await copyInputsOrReport(account, await saved(), async () => undefined);
    assert.deepEqual(conditionsOf(await saved()), []);
  });

  it("arises from a step that fails for a minute, but not from a busy market", () => {
    const step = `replace ${STOP.lease}`;
    const after = (error: DekuperError, ...times: number[]) => {
      const retry = { tries: 1, againAt: 1, error: storedError(error) };
      const failed = (record: RunRecord, now: number) =>
        aRecord({ retries: { [step]: withStepCondition(record, step, retry, error.message, now) } });
      return conditionsOf(times.reduce(failed, aRecord())).map(({ type, since }) => `${type} ${since}`);
    };
    const outage = new DekuperError("RPC_UNAVAILABLE", "No answer.");
    assert.deepEqual([after(outage, 10, 69), after(outage, 10, 69, 70)], [[], ["replacement 10"]]);
    assert.deepEqual(
      after(new DekuperError("NO_NODE_FITS", "Busy.", { details: { isForNow: true } }), 10, 900),
      [],
    );
  });
});

describe("a controller's report", () => {
  const received = (record: RunRecord, local = aRecord()): RunRecord =>
    withControllerReport(
      local,
      decodeReport(encodeReport({ at: 1, records: [encodeReportedRecord(record)] })).records[0] ??
        assert.fail(),
      false,
    );

  it("brings conditions, copies and the log to the user, who is told once", async (t) => {
    const { account, health, saved } = await supervised(t);
    health.duties.failed(STOP, noGas);
    health.noteCopy({ site: 0, kind: "checkpoint", takenAt: 5 });
    const theirs = await saved();
    const mine = received(theirs, received(theirs));
    assert.deepEqual([mine.copies, mine.log], [theirs.copies, theirs.log]);
    const told: unknown[] = [];
    const onlooker = new HealthReporter(account, taskId, (event) =>
      told.push("words" in event && event.words),
    );
    onlooker.relay(mine);
    onlooker.relay(mine);
    assert.deepEqual(told, ["The lease cannot be stopped, so billing continues: No gas. Send some."]);
  });

  it("loses malformed entries and control characters", () => {
    const message = "a\u001b[2Jb";
    const junk = [null, 1, { at: 1e99, since: 1, takenAt: "now", message }];
    const conditions = [...junk, { ...STOP, since: 1, code: "INTERNAL", message, remedy: "" }];
    const record = received(
      aRecord({ conditions, copies: junk, log: [...junk, { at: 1, message }] } as never),
    );
    assert.deepEqual(
      [...conditionsOf(record), ...(record.log ?? [])].map((one) => one.message),
      ["a?[2Jb", "a?[2Jb"],
    );
    assert.deepEqual(record.copies, []);
  });
});

describe("a run's log", () => {
  it("dates each decision, and names a repeated error once", async (t) => {
    const { account, saved } = await supervised(t);
    const wishes = [{ id: "1", kind: "stop", now: true, why: { reason: "requested" } }] as const;
    for (const tries of [1, 2])
      await account.update(taskId, (record) => ({
        ...record,
        wishes,
        retries: { "wish 1": { tries, againAt: 1, error: storedError(noGas) } },
      }));
    assert.deepEqual(
      (await saved()).log?.map(({ at, message }) => `${at} ${message}`),
      [
        "1000 Phase: running.",
        "1000 Asked to stop immediately: requested.",
        '1000 INSUFFICIENT_GAS: The step "stop" failed: No gas.',
        "1000 Phase: stopping.",
      ],
    );
  });

  it("is bounded, and keeps its first and its newest entries", async (t) => {
    const { health, saved } = await supervised(t);
    for (let count = 1; count <= 300; count++) {
      health.log(`${count} ${"long ".repeat(200)}`);
      await health.save();
    }
    const { log = [] } = await saved();
    assert.equal(log.length, MAX_LOG_ENTRIES);
    assert.ok(log.every(({ message }) => message.length <= 300));
    assert.match(
      log.map(({ message }) => message.split(" ")[0]).join(),
      /^Phase:,1,.*,19,Entries,202,.*,300$/,
    );
  });

  it("has no secrets, and neither have conditions and notifications", async (t) => {
    const { account, health, posted, saved } = await supervised(t);
    const text = `open sesame, hf_${"aB3".repeat(12)}, http://127.0.0.1/hook-key https://me:pw@rpc.example/v2/rpc-key https://s3.example?Signature=x`;
    const error = new DekuperError("INSUFFICIENT_GAS", text);
    health.duties.failed(STOP, error);
    await account.update(taskId, (record) => ({
      ...record,
      retries: { settle: { tries: 1, error: storedError(error) } },
    }));
    const { log, conditions } = await saved();
    for (const shown of [log, conditions, posted].map((value) => JSON.stringify(value))) {
      assert.match(shown, /rpc\.example/);
      assert.doesNotMatch(shown, /sesame|hf_a|hook-key|me:pw|rpc-key|Signature/);
    }
  });
});

describe("the work at risk", () => {
  const bundle = (takenAt: number) => ({ digest: taskId, size: 1, takenAt });
  const saving = { ...running, checkpoint: bundle(3_595) };
  const copy = { site: 0, kind: "checkpoint", takenAt: 0, step: 40 } as const;
  const atRisk = (record: Partial<RunRecord>, ...statuses: (RunStatus | undefined)[]) =>
    describeWorkAtRisk({ record: aRecord(record), leases: statuses as never }, statuses, 3_600);

  it("goes back to the copied checkpoint, however new the provider's snapshot and the copied output are", () => {
    const copies = [copy, { site: 0, kind: "output", takenAt: 3_540 }] as const;
    for (const status of [saving, undefined])
      assert.equal(
        atRisk({ copies }, status),
        "the last 1h: the newest copy is on this machine, from step 40",
      );
    assert.match(atRisk({ copies: [copies[1]] }, saving), /^all its work/);
    assert.match(atRisk({ copies: [copies[1]] }, running), /^the last 1m:/);
  });

  it("counts a bucket and a controller, and admits what this machine cannot know", () => {
    const uploaded = { ...saving, bucket: { grantedAt: 1, checkpoint: bundle(3_480) } };
    assert.match(atRisk({ copies: [copy] }, uploaded), /^the last 2m: .* in the bucket$/);
    assert.match(
      atRisk({ copies: [copy], controller: { allowance: "a", runs: 1 } }, saving),
      /at the controller/,
    );
    assert.match(atRisk({}, saving), /^perhaps all its work/);
  });

  it("is all work once the files have outgrown a page's memory", async (t) => {
    const { host, health, saved } = await supervised(t);
    health.noteCopy(copy);
    assert.match(atRisk(await saved(), saving), /^the last 1h/);
    host.files.onStatus?.(await saved(), [{ ...running, output: { ...bundle(1), size: 2 ** 30 } }]);
    health.refresh(await saved());
    health.noteCopy({ ...copy, kind: "output" });
    assert.match(atRisk(await saved(), running), /^all its work/);
  });

  it("is that of the provider with the oldest copy", () => {
    assert.match(
      atRisk({ copies: [copy, { ...copy, site: 1, takenAt: 3_000 }] }, saving, saving),
      /^the last 1h/,
    );
    assert.match(atRisk({ copies: [copy] }, saving, saving), /^all its work/);
  });
});
