import { equal, fail, notEqual, ok } from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { differsOnlyByZone, identify, isAlive, type ProcessIdentity } from "../../src/node/processes.ts";

describe("a process on macOS", () => {
  const [{ platform }, { TZ }] = [process, process.env];
  before(() => void Object.defineProperty(process, "platform", { value: "darwin" }));
  after(() => {
    Object.defineProperty(process, "platform", { value: platform });
    if (TZ === undefined) delete process.env.TZ;
    else process.env.TZ = TZ;
  });

  function identityIn(zone: string): ProcessIdentity {
    process.env.TZ = zone;
    return identify(process.pid) ?? fail();
  }

  it("stays alive when the time zone changes, also if release 0.4.0 has recorded it", () => {
    const recorded = identityIn("NPT-5:45");
    notEqual(identityIn("EST5").startedAt, recorded.startedAt, "released commands compare the local time");
    ok(isAlive(recorded));
    ok(isAlive({ pid: recorded.pid, startedAt: recorded.startedAt }));
  });

  it("is not mistaken for an earlier one with its id", () => {
    const [anHourBefore, aMinuteBefore] = [identityIn("AAA1").startedAt, identityIn("AAA0:01").startedAt];
    const own = identityIn("UTC0");
    equal(isAlive({ ...own, startedAtUtc: anHourBefore }), false);
    equal(isAlive({ pid: own.pid, startedAt: aMinuteBefore }), false);
  });
});

it("start times of Windows match across time zones, and no others do", () => {
  const later = (seconds: bigint): string => `${638_700_000_001_234_567n + seconds * 10_000_000n}`;
  ok(differsOnlyByZone(later(0n), later(3_600n)));
  for (const other of [later(3_601n), later(27n * 3_600n), "damaged"])
    ok(!differsOnlyByZone(later(0n), other));
});
