import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { envelopeOf } from "@dekuper/protocol";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import { IdleWatch } from "../../src/leases/idle-watch.ts";
import { IDLE_MARGIN_SECONDS, isIdle, LOG_CATCH_UP_SECONDS } from "../../src/leases/plan/idle.ts";
import type { LeaseRecord } from "../../src/storage/journal/leases.ts";
import { address, aLease, aResult, bytes32 } from "../storage/journal/builders.ts";
import { aTaskSpec } from "../task-spec.ts";
import { aRun } from "./plan/builders.ts";

const LIMIT = 600;
const LONG = LIMIT + IDLE_MARGIN_SECONDS;
const { signal } = new AbortController();

/** The watches of all providers of a run that began at the time 0. */
function aRunAt(providers: number) {
  const clock = { now: 0 };
  const all = Array.from({ length: providers }, (_, site) => ({
    site,
    node: address(site + 1),
    taskId: bytes32(2),
    index: site,
  }));
  const sites = all.map(({ site }) => {
    const spec = aTaskSpec({ idle: LIMIT, ...(providers > 1 && { workers: providers, providers }) });
    const members = all.filter((member) => member.site !== site);
    const facts = { envelope: envelopeOf(spec), site, members, attempts: [{ attempt: 1, from: 0 }] };
    const record = {
      ...aLease({ index: site }),
      ...aRun(),
      ...facts,
      createdAt: 0,
      isClosed: false,
    } as LeaseRecord;
    return { spec, record, writtenAt: 0, isFollowing: true, isMute: false, asked: 0, idleAt: -1 };
  });
  const watches: IdleWatch[] = sites.map(
    (own) =>
      new IdleWatch({
        taskData: { spec: async () => own.spec },
        logs: {
          isFollowing: () => own.isFollowing,
          lastWrite: async () => own.writtenAt,
          knownWrite: () => own.writtenAt,
        },
        ask: async (_, { site }) => {
          const other = sites[site] ?? assert.fail("no such site");
          other.asked++;
          return other.isMute ? undefined : watches[site]?.answerFor(other.record);
        },
        clock: { now: () => clock.now * 1000 },
        log: { warn: () => assert.fail("a warning") },
        onChange: () => undefined,
      }),
  );
  /** Lets time pass until `end`, and stops each site as the plan would. */
  const passTo = async (end: number) => {
    for (; clock.now <= end; clock.now++)
      for (const [at, site] of sites.entries()) {
        const { record } = site;
        const seen = {
          stage: "running",
          attempt: record.attempt,
          workers: [],
        } as unknown as LeaseObservation;
        watches[at]?.consider(record, seen, signal);
        await watches[at]?.settled();
        const silence = watches[at]?.of(record);
        if (silence === undefined || !isIdle(silence)) continue;
        Object.assign(site, {
          idleAt: clock.now,
          writtenAt: clock.now,
          record: { ...record, stopCause: "idle" },
        });
      }
    return sites.map(({ idleAt }) => idleAt);
  };
  const [one = assert.fail("no site"), other = one] = sites;
  return { one, other, passTo };
}

describe("a node that watches a silent log", () => {
  it("first gets the lines that it has missed after a broken stream", async () => {
    const { one, passTo } = aRunAt(1);
    await passTo(100);
    one.isFollowing = false;
    await passTo(999);
    one.isFollowing = true;
    assert.deepEqual(await passTo(2_000), [1_000 + LOG_CATCH_UP_SECONDS]);
  });

  it("counts anew for the next attempt, with the limit of its own spec", async () => {
    const { one, passTo } = aRunAt(1);
    await passTo(499);
    one.spec = { ...one.spec, idle: 2 * LIMIT };
    one.record = { ...one.record, attempt: 2, attempts: [{ attempt: 2, from: 500 }] };
    assert.deepEqual(await passTo(2_000), [500 + LIMIT + LONG]);
  });
});

describe("the nodes of a run with several providers", () => {
  it("stop together when the last log has been silent, and ask seldom until then", async () => {
    const { other, passTo } = aRunAt(2);
    for (let at = 100; at <= 3_000; at += 100) {
      await passTo(at);
      other.writtenAt = at;
    }
    assert.deepEqual(await passTo(5_000), [3_000 + LONG, 3_000 + LONG]);
    assert.ok(other.asked < 10, `${other.asked} requests`);
  });

  it("follow a node that has stopped, although its commands print as they end", async () => {
    const { other, passTo } = aRunAt(2);
    await passTo(LONG - 1);
    other.record = { ...other.record, stopCause: "idle" };
    other.writtenAt = LONG;
    assert.equal((await passTo(LONG))[0], LONG);
  });

  it("count a node that has succeeded from the end of its commands", async () => {
    const { other, passTo } = aRunAt(2);
    const { statement, ...signed } = aResult();
    const result = { ...signed, statement: { ...statement, outcome: "Success", endedAt: 300 } } as const;
    await passTo(300);
    other.record = { ...other.record, result, run: {} } as LeaseRecord;
    assert.equal((await passTo(2_000))[0], 300 + LONG);
  });

  it("go on beside a node that does not report its silence, and beside one that pauses for a move", async () => {
    const [mute, moving] = [aRunAt(2), aRunAt(2)];
    mute.other.isMute = true;
    moving.other.record = { ...moving.other.record, pause: { until: 9_000, sentAt: 0 } };
    assert.deepEqual([(await mute.passTo(2_000))[0], ...(await moving.passTo(2_000))], [-1, -1, -1]);
  });
});
