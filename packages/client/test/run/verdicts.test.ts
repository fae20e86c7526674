import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RunStatus } from "@dekuper/protocol";
import { initialHealth, isHeardSinceSilence } from "../../src/lease/watch/lease-health.ts";
import type { WatchedEnd } from "../../src/lease/watch/watch-options.ts";
import { endKindOf } from "../../src/model/ends.ts";
import { type LeaseOutcome, MAX_STORED_OUTCOMES } from "../../src/model/lease-outcome.ts";
import { leaseAt, leaseKey } from "../../src/model/run.ts";
import { Account } from "../../src/run/account.ts";
import { withReport } from "../../src/run/managed/report.ts";
import { memoryHost } from "../../src/run/memory/host.ts";
import { logChangedOutcomes, logOutcomes, readOutcomes } from "../../src/run/outcome-log.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { outcomesOf, withVerdict } from "../../src/run/verdicts.ts";
import { address, aRun } from "../builders.ts";
import { key, linksOf, marketOf, running, taskId } from "../watch-builders.ts";

const NOW = Math.floor(Date.now() / 1000);
const consumer = key.account.address;
const run = aRun();
const lease = leaseAt(run, 0);
const aRecord = (more: Partial<RunRecord> = {}): RunRecord => ({
  ...newRecord({ id: taskId, consumer, name: "train", createdAt: 0, run }),
  ...more,
});

function anEnd(reported: Partial<RunStatus>, more: Partial<WatchedEnd> = {}): WatchedEnd {
  const status = { ...running, ...reported };
  return {
    lease,
    status,
    kind: endKindOf(status),
    statusAt: NOW * 1000,
    wasOnline: true,
    wasOrdered: true,
    ...more,
  };
}
const result = (outcome: string, reason?: string) =>
  anEnd({ result: { statement: { outcome } } as RunStatus["result"], ...(reason && { ended: { reason } }) });
const left = (reason: string) => anEnd({ left: { reason } });

const givenUp = { vacancies: { [leaseKey(lease)]: { kind: "lost", until: NOW } } } as const;
const stopped = { wishes: [{ id: "1", kind: "stop", why: { reason: "requested" }, now: true }] } as const;
const interruptible = { run: { ...run, choice: { interruptible: true } } };
const error = { code: "RESULT_INVALID", message: "", hint: "", details: {}, retryable: false } as const;

describe("the verdict on a lease", () => {
  const cases: [string, string | undefined, WatchedEnd | undefined, Partial<RunRecord>?][] = [
    ["a script's error", "delivered", result("NonZeroExit")],
    ["a time limit", "delivered", result("TimeLimit")],
    ["a move", "delivered", result("Stopped", "moved")],
    ["an empty balance", "excused", left("out-of-money")],
    ["a stop before the start", "excused", left("stopped"), stopped],
    ["a stop without a supervisor", "excused", undefined, stopped],
    [
      "an agreed preemption",
      "excused",
      anEnd({ left: { reason: "pod-lost" }, ended: { reason: "preempted" } }),
      interruptible,
    ],
    ["a preemption that was not agreed", "failed", result("Stopped", "preempted")],
    ["a lost pod", "failed", left("pod-lost")],
    ["a loss, although the node then reports success", "failed", result("Success"), givenUp],
    ["a loss, although the user then stops the run", "failed", anEnd({}), { ...givenUp, ...stopped }],
    ["a loss without a recorded end", "failed", undefined, givenUp],
    ["silence while this machine was offline", "excused", anEnd({}, { wasOnline: false }), givenUp],
    ["an order that was never mined", "excused", anEnd({}, { wasOrdered: false }), givenUp],
    ["a digest and then silence", "withheld", anEnd({})],
    ["a late result", "delivered", anEnd({}), { isDelivered: true }],
    [
      "a result that does not verify",
      "failed",
      result("Success"),
      { retries: { deliver: { tries: 1, error } } },
    ],
    ["an end that this machine slept through", undefined, anEnd({}, { statusAt: 0 })],
  ];
  for (const [what, verdict, end, more] of cases)
    it(`is ${verdict ?? "left to the chain"} after ${what}`, () => {
      const record = end ? withVerdict(aRecord(more), end, NOW) : aRecord(more);
      assert.equal(outcomesOf(record, NOW)[0]?.verdict, verdict);
    });

  it("takes no heartbeat from before the silence as proof that this machine was online", () => {
    const isHeard = (receivedAt: number) =>
      isHeardSinceSilence({ ...initialHealth(0), statusAt: 60_000 }, [{ receivedAt }]);
    assert.deepEqual([isHeard(62_000), isHeard(120_000)], [false, true]);
  });
});

describe("the list of outcomes", () => {
  it("keeps a failure through a later report and 10,000 other runs, and is read without any record", async (t) => {
    const host = memoryHost();
    const account = new Account(host, [{ key, market: marketOf(), links: linksOf([]) }]);
    await account.create(aRecord());
    for (const end of [left("pod-lost"), result("Success")])
      await account.update(taskId, (now) => withVerdict(now, end, NOW - 60));
    const others = Array.from(
      { length: 10_000 },
      (_, at): LeaseOutcome => ({ lease: `${at}`, node: address(9), verdict: "delivered", at: NOW }),
    );
    await logOutcomes(host, consumer, others);
    for (const name of ["all", "load"] as const) t.mock.method(host.store, name, assert.fail);
    const outcomes = (await account.access().outcomes?.()) ?? [];
    assert.deepEqual([outcomes.length, outcomes[0]?.verdict], [MAX_STORED_OUTCOMES, "failed"]);
    assert.deepEqual(await readOutcomes(host, [address(5)]), []);
  });

  it("credits a controller's verdicts to the account behind the run, and ignores malformed ones", async () => {
    const host = memoryHost();
    const managed = aRecord({ consumer: address(5), parent: consumer });
    const verdictsAfter = async (reported: RunRecord) => {
      await logChangedOutcomes(host, managed, withReport(managed, reported));
      return (await readOutcomes(host, [consumer])).map(({ verdict }) => verdict);
    };
    assert.deepEqual(
      await verdictsAfter({
        ...managed,
        verdicts: { [leaseKey(lease)]: { verdict: "failed", at: NOW, seconds: -1 } },
      }),
      [],
    );
    assert.deepEqual(await verdictsAfter(withVerdict(managed, left("pod-lost"), NOW)), ["failed"]);
  });
});
