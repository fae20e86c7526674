import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError, type RunStatus } from "@dekuper/protocol";
import { statusOfRound } from "../../src/lease/watch/lease-health.ts";
import { endKindOf } from "../../src/model/ends.ts";
import { newSpendingKey } from "../../src/model/keys.ts";
import type { OrderedLease } from "../../src/model/run.ts";
import { storedError } from "../../src/model/stored-error.ts";
import { overviewOf } from "../../src/run/overview.ts";
import { newRecord, withPhase } from "../../src/run/phase.ts";
import { planRequest, planRetry, planRun } from "../../src/run/plan.ts";
import type { RunRecord, RunRequest } from "../../src/run/record.ts";
import { withSettledRequest } from "../../src/run/steps/requests.ts";
import { aRun } from "../builders.ts";

const NOW = 1_000;
const run = aRun({ orderBefore: NOW + 60 });
const lease = run.leases[0] as OrderedLease;
const aRecord = (change: Partial<RunRecord>): RunRecord =>
  newRecord({ id: run.taskId, consumer: run.consumer, name: "train", createdAt: 0, run, ...change });

describe("a supervisor's plan", () => {
  it("finishes an extension that may be on its way before the next one", () => {
    const sent: RunRequest = { id: "a", kind: "extend", seconds: 60, ends: [{ ...lease, endsAt: 2_000 }] };
    const next: RunRequest = { id: "b", kind: "extend", seconds: 120 };
    deepEqual(planRequest(aRecord({ wishes: [sent, next] }), next, NOW), { kind: "extend", request: sent });
    const settled = aRecord({ wishes: [{ ...sent, settledAt: NOW }, next] });
    deepEqual(planRequest(settled, next, NOW), { kind: "extend", request: next });
  });

  it("ends a replica at its time limit only if its lead has no time left", () => {
    const end = { kind: "time-limit", needsProvider: false } as const;
    const sites = [{ status: undefined, end, wasLive: true, wasAsked: true, isStopping: false }];
    const stepWith = (leadTime: "left" | "ending" | undefined) =>
      planRun(aRecord({}), { sites, taken: new Set(), canDeliver: true, lead: "running", leadTime }, NOW)
        .kind;
    deepEqual([stepWith("left"), stepWith("ending"), stepWith(undefined)], ["vacate", "wait", "conclude"]);
  });

  it("lets a run be running again after a move that was interrupted", () => {
    const request: RunRequest = { id: "a", kind: "move", site: 0, from: "" };
    const record = aRecord({ wishes: [request], isPreparing: true });
    deepEqual(
      [record.phase, withPhase(withSettledRequest(record, request, NOW)).phase],
      ["moving", "running"],
    );
  });

  it("orders again for a lease that missed its key, unless nobody stayed for the run's launch", () => {
    const status = { phase: "over", attempt: 0, workers: [], left: { reason: "no-key" } } as RunStatus;
    const end = { kind: endKindOf(status), needsProvider: true };
    const stepOf = (record: RunRecord, wasLive: boolean) => {
      const sites = [{ status, end, wasLive, wasAsked: true, isStopping: false }];
      return planRun(record, { sites, taken: new Set(), canDeliver: true }, NOW).kind;
    };
    const replaced = aRecord({ run: { ...run, orders: ["0x01", run.taskId] } });
    deepEqual(
      [stepOf(aRecord({}), false), stepOf(aRecord({}), true), stepOf(replaced, false)],
      ["conclude", "vacate", "vacate"],
    );
    equal(stepOf(aRecord({ terms: { waits: true } }), false), "vacate");
  });

  it("asks a silent provider for a result that the chain has, for a limited time", () => {
    const end = { kind: "silent", words: "", at: NOW } as const;
    const facts = { taken: new Set<string>(), canDeliver: true };
    equal(planRun(aRecord({ end }), facts, NOW).kind, "close");
    const record = aRecord({ end: { ...end, askUntil: NOW + 600 } });
    const step = planRun(record, facts, NOW);
    equal(step.kind, "deliver");
    const error = storedError(new DekuperError("PEER_UNREACHABLE", "The node does not answer."));
    const isRepeated = (now: number) => planRetry(record, "deliver", step, error, now).againAt !== undefined;
    equal(planRetry(record, "deliver", step, { ...error, code: "BLOB_QUOTA" }, NOW).againAt, undefined);
    deepEqual([NOW + 599, NOW + 600].map(isRepeated), [true, false]);
  });
});

describe("a kept machine that never got its next run", () => {
  it("counts as lost, although the run before has succeeded", () => {
    const status = { phase: "over", result: { statement: { outcome: "Success" } } } as RunStatus;
    deepEqual(
      [1, 2].map((round) => endKindOf(statusOfRound(status, round))),
      ["succeeded", "lost"],
    );
  });
});

describe("a stopped run", () => {
  it("is active for as long as its order can be mined", () => {
    const stop: RunRequest = { id: "a", kind: "stop", why: { reason: "requested" }, now: false };
    const record = aRecord({ wishes: [stop], pending: { kind: "first", lease } });
    const isActive = (now: number) => overviewOf({ key: newSpendingKey(), tasks: [], record }, now).isActive;
    deepEqual([NOW, NOW + 600].map(isActive), [true, false]);
  });
});
