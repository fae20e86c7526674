import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { Duties, type DutyChange } from "../../src/lease/duties.ts";

const COPY = { type: "checkpoint-copy", lease: "a" } as const;
const timeout = new DekuperError("TIMED_OUT", "It took too long.");

function someDuties() {
  const time = { seconds: 0 };
  const sleep = async (ms: number): Promise<void> => {
    time.seconds += ms / 1000;
  };
  const changes: DutyChange[] = [];
  const duties = new Duties("0x12345678abcd", { now: () => time.seconds * 1000, sleep }, (change) =>
    changes.push(change),
  );
  const triedAt: number[] = [];
  const failUntil = (end: number) => async (): Promise<void> => {
    triedAt.push(time.seconds);
    if (time.seconds < end) throw timeout;
  };
  return { duties, time, changes, triedAt, failUntil, kinds: () => changes.map(({ kind }) => kind) };
}

describe("a duty", () => {
  it("backs off, and is reported once with its cause, start, last success and remedy", async () => {
    const { duties, time, changes, triedAt, failUntil, kinds } = someDuties();
    duties.succeeded(COPY);
    time.seconds = 100;
    await duties.persist(COPY, failUntil(200));
    assert.deepEqual(triedAt, [100, 101, 103, 107, 115, 131, 161, 191, 221]);
    assert.deepEqual(kinds(), ["faltered", "failing", "recovered"]);
    assert.partialDeepStrictEqual(changes[1]?.condition, { since: 100, lastSuccessAt: 0, code: "TIMED_OUT" });
    assert.match(changes[1]?.condition.remedy ?? "", /`dekuper move 0x12345678`/);
  });

  it("stays quiet about brief faults, however many there are", async () => {
    const { duties, time, failUntil, kinds } = someDuties();
    for (let fault = 0; fault < 5; fault++) await duties.persist(COPY, failUntil(time.seconds + 50));
    assert.deepEqual(new Set(kinds()), new Set(["faltered", "recovered"]));
  });

  it("is reported immediately if only the user can mend it", () => {
    const { duties, changes } = someDuties();
    duties.failed({ type: "stop" }, new DekuperError("INSUFFICIENT_GAS", "No gas.", { hint: "Send some." }));
    assert.partialDeepStrictEqual(changes, [{ kind: "failing", condition: { remedy: "Send some." } }]);
  });

  it("is reported while its retry hangs", () => {
    const { duties, time, kinds } = someDuties();
    duties.failed(COPY, timeout);
    duties.reportSlowRetries();
    assert.deepEqual(kinds(), ["faltered"]);
    time.seconds = 180;
    duties.reportSlowRetries();
    assert.deepEqual(kinds(), ["faltered", "failing"]);
  });

  it("does not fail by an abort, or after its lease has ended", async () => {
    const { duties, changes, failUntil } = someDuties();
    await duties.attempt(COPY, failUntil(1), AbortSignal.abort());
    const attempt = duties.attempt(COPY, failUntil(1));
    duties.withdraw({ lease: COPY.lease });
    await attempt;
    assert.deepEqual(changes, []);
  });

  it("keeps the start of its fault when another supervisor takes over", () => {
    const { duties, time, changes } = someDuties();
    time.seconds = 1_000;
    duties.inherit([{ ...COPY, since: 7, code: "TIMED_OUT", message: "", remedy: "" }]);
    duties.failed(COPY, timeout);
    assert.partialDeepStrictEqual(changes, [{ kind: "failing", condition: { since: 7 } }]);
  });
});
