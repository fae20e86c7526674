import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { DekuperError, envelopeOf, LEAD_SEAT, type RunStatus } from "@dekuper/protocol";
import { savedUntil } from "../../src/lease/move/move.ts";
import { GangTicket } from "../../src/lease/order/gang-ticket.ts";
import { END_RULES, endKindOf } from "../../src/model/ends.ts";
import { leaseAt, leaseKey } from "../../src/model/run.ts";
import { storedError } from "../../src/model/stored-error.ts";
import { MARKET_REFRESH_SECONDS, PausedSearches } from "../../src/run/paused-searches.ts";
import { newRecord } from "../../src/run/phase.ts";
import { planRetry, planRun, type Step } from "../../src/run/plan.ts";
import { withPlace } from "../../src/run/queue-place.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { address, aRun, aSpec } from "../builders.ts";

const run = aRun();
const error = storedError(new DekuperError("NO_NODE_FITS", "Busy.", { retryable: true }));
const aRecord = (change: Partial<RunRecord>): RunRecord =>
  newRecord({
    id: run.taskId,
    consumer: run.consumer,
    name: "train",
    createdAt: 0,
    terms: { waits: true },
    ...change,
  });

/** A run whose search at time 0 found one busy provider. */
function waiting(change: Partial<RunRecord> = {}) {
  const provider = { reason: "busy" as string | undefined, freeGpus: 0, isUp: true };
  const askedAt: number[] = [];
  let now = 0;
  const links = {
    ask: async () => {
      askedAt.push(now);
      if (!provider.isUp) throw new DekuperError("PEER_UNREACHABLE", "Down.");
      return provider.reason ? { refused: { reason: provider.reason } } : { workers: 1 };
    },
    presence: () =>
      new Map(provider.isUp ? [[address(1), { heartbeat: { freeGpus: provider.freeGpus, leases: 1 } }]] : []),
    isSilent: () => !provider.isUp,
  };
  const searches = new PausedSearches();
  searches.pause(
    "hire",
    links as never,
    [{ node: address(1), request: { envelope: envelopeOf(aSpec()) } }],
    0,
  );
  const record = aRecord({ retries: { hire: { tries: 1, againAt: 2, error } }, ...change });
  /** Lets time pass, and returns when the run searches the market again, if it does before `end`. */
  const searchTime = async (end = 1_000): Promise<number | undefined> => {
    for (; now < end; now++) {
      const step = planRun(searches.apply(record, now), { taken: new Set(), canDeliver: true }, now);
      if (step.kind === "hire") return now;
      await setImmediate();
    }
    return undefined;
  };
  return { provider, askedAt, searchTime };
}

describe("a waiting run", () => {
  it("asks the busy provider with back-off, and searches the market only every five minutes", async () => {
    const { askedAt, searchTime } = waiting();
    equal(await searchTime(), MARKET_REFRESH_SECONDS);
    deepEqual(askedAt, [2, 6, 14, 30, 62, 122, 182, 242]);
  });

  it("wakes on a heartbeat with more free GPUs, but searches only once they are enough", async () => {
    const { provider, askedAt, searchTime } = waiting();
    await searchTime(130);
    provider.freeGpus = 1;
    deepEqual([await searchTime(131), askedAt.at(-1)], [undefined, 130]);
    await searchTime(200);
    Object.assign(provider, { freeGpus: 8, reason: undefined });
    equal(await searchTime(), 201);
  });

  it("stops dialling a provider that is down, until its heartbeat is back", async () => {
    const { provider, askedAt, searchTime } = waiting();
    provider.isUp = false;
    await searchTime(250);
    equal(askedAt.at(-1), 62);
    Object.assign(provider, { isUp: true, reason: undefined });
    equal(await searchTime(), 251);
  });

  it("searches when its provider refuses for good, and when its time to wait is over", async () => {
    const { provider, searchTime } = waiting();
    provider.reason = "retired";
    equal(await searchTime(), 3);
    equal(await waiting({ terms: { waits: false, waitsUntil: 40 } }).searchTime(), 40);
  });

  for (const [what, trial] of [
    ["its ticket", undefined],
    ["its gang's tickets", { replica: { seat: LEAD_SEAT } }],
  ] as const)
    it(`gives ${what} back where an earlier supervisor queued, if its first search succeeds`, async () => {
      const left: unknown[] = [];
      const links = { ask: async (...words: unknown[]) => left.push(words.slice(0, 3)) };
      const queued = withPlace(error, [address(1), address(2)]);
      const record = aRecord({ retries: { hire: { tries: 1, againAt: 2, error: queued } }, trial } as never);
      const searches = new PausedSearches();
      const ticket = searches.resume("hire", { kind: "hire" }, record, links as never);
      equal(ticket instanceof GangTicket, trial !== undefined);
      searches.end("hire");
      await searches.settled();
      deepEqual(
        left,
        [1, 2].map((node) => [address(node), "leave", { ticket: record.id }]),
      );
    });

  it("has the back-off of a displaced run", () => {
    for (const step of [
      { kind: "hire" },
      { kind: "move", site: 0 },
      { kind: "replace", site: 0 },
    ] as Step[]) {
      const delayAfter = (tries: number) =>
        planRetry(aRecord({ retries: { key: { tries, error } } }), "key", step, error, 0).againAt;
      deepEqual([0, 2, 9].map(delayAfter), [2, 8, 60]);
    }
  });
});

describe("a preempted run", () => {
  const ended = { reason: "preempted", by: "node" };
  const stopped = { ended, result: { statement: { outcome: "Stopped", exitCode: 0, endedAt: 900 } } };

  it("moves with its result, is replaced if it has none, and is never called lost", () => {
    const reports = [
      stopped,
      { ended, left: { reason: "stopped" } },
      { ended, left: { reason: "pod-lost" } },
    ];
    deepEqual(
      reports.map((report) => END_RULES[endKindOf(report)]).map(({ label, next }) => `${label}: ${next}`),
      ["preempted: move", "preempted: replace", "preempted: replace"],
    );
  });

  it("has used its time limit only up to its last save", () => {
    const until = (takenAt?: number) =>
      savedUntil({ ...stopped, checkpoint: takenAt && { takenAt } } as RunStatus);
    deepEqual([until(905), until(600), until()], [900, 600, 0]);
  });

  it("waits beyond its usual time for room, but not for money", () => {
    const vacancies = {
      [leaseKey(leaseAt(run, 0))]: { kind: "preempted", until: 600 + 7 * 86_400 },
    } as const;
    const causes = [
      { details: { isForNow: true } },
      { details: { isForNow: false } },
      { code: "INSUFFICIENT_FUNDS" },
    ] as const;
    const triesAfter = (now: number) =>
      causes.map(
        (cause) =>
          planRetry(
            aRecord({ run, vacancies }),
            "key",
            { kind: "move", site: 0 },
            { ...error, ...cause },
            now,
          ).againAt,
      );
    deepEqual(triesAfter(500), [502, 502, 502]);
    deepEqual(triesAfter(700), [702, undefined, undefined]);
  });
});
