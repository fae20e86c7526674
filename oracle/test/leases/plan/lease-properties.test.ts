import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import type { LeaseFacts } from "../../../src/leases/plan/facts.ts";
import { planLease } from "../../../src/leases/plan/lease.ts";
import { isClaimDue } from "../../../src/leases/plan/money.ts";
import type { LeaseAction, Plan } from "../../../src/leases/plan/plan.ts";
import { MAX_FAILED_RESTARTS } from "../../../src/leases/plan/run.ts";
import type { SignedResult } from "../../../src/storage/journal/leases.ts";
import { anySituation, near, type Situation } from "./arbitraries.ts";
import {
  aCheckpoint,
  anEnd,
  aRun,
  facts as factsOf,
  PREPAID,
  steps,
  T0,
  unreachable,
  workers,
} from "./builders.ts";

const actionOf = (plan: Plan) => (plan.kind === "act" ? plan.action.kind : undefined);

const at = (seconds: number, change: Partial<LeaseFacts> = {}): Situation => ({
  facts: factsOf(change),
  now: T0 + seconds,
});
const result = {} as SignedResult;

const justHired = at(5);
const ready = at(5, { cluster: workers("ready") });
const running = at(2_000, { record: aRun(), cluster: workers("running") });
const unpaid = { ...running, now: T0 + PREPAID + 100 };
const blind = at(500, { chain: { kind: "unknown" }, record: aRun(), cluster: unreachable });
const replaced = at(500, { record: aRun(), cluster: workers("ready", { attempt: 1 }) });
const failed = at(500, {
  record: aRun({ checkpoint: aCheckpoint(), savedAttempt: 1 }),
  cluster: workers("ended", { end: anEnd(1) }),
});
const sealed = at(500, { record: aRun({ result }), cluster: workers("ended", { end: anEnd() }) });
const paid: Situation = { ...sealed, facts: { ...sealed.facts, chain: { kind: "over" } } };
const cleared = at(500, {
  chain: { kind: "over" },
  record: aRun({ result, steps: steps("hired", "started", "completed", "torn_down") }),
});

const RUNS = 2_000;

/**
 * Checks a promise in any situation, and in many near a typical one that it is about. Most changes of a single fact leave
 * the premise true, so a third or more of those meet it.
 */
async function always(
  typical: Situation,
  promise: (facts: LeaseFacts, plan: Plan, now: number) => boolean | undefined,
): Promise<void> {
  const check = ({ facts, now }: Situation) => promise(facts, planLease(facts, now), now);
  assert.equal(check(typical), true, "the typical situation meets the premise");
  let met = 0;
  const holds = (situation: Situation) => {
    const answer = check(situation);
    if (answer === true) met++;
    return answer !== false;
  };
  for (const situations of [near(typical), anySituation])
    await fc.assert(fc.property(situations, holds), { numRuns: RUNS });
  assert.ok(met > RUNS / 10, `the promise was put to the test only ${met} times`);
}

/** Undefined where the promise has nothing to say. */
const when = (isAbout: boolean, holds: boolean) => (isAbout ? holds : undefined);
const of = (plan: Plan, ...kinds: LeaseAction["kind"][]) => kinds.some((kind) => kind === actionOf(plan));
const seenIn = ({ cluster }: LeaseFacts) => (cluster.isReachable ? cluster.lease : undefined);

describe("from any facts, the planner", () => {
  it("starts commands only for a hire that the chain shows, with the key, and never after a stop", () =>
    always(ready, (facts, plan) => {
      if (!of(plan, "run")) return undefined;
      const { chain, record } = facts;
      const isThere = seenIn(facts) !== undefined;
      return chain.kind === "hired" && record.key !== undefined && record.stopCause === undefined && isThere;
    }));

  it("starts no attempt at workers of which some have begun it: all begin together", () =>
    always(ready, (facts, plan) => {
      const seen = seenIn(facts);
      return when(of(plan, "run") && seen?.stage === "ready", (seen?.attempt ?? 0) < facts.record.attempt);
    }));

  it("starts no attempt a second time", () =>
    always(ready, ({ record }, plan) => when(of(plan, "run", "prepare"), !record.steps.has("started"))));

  it("makes pods only if there are none", () =>
    always(justHired, ({ cluster }, plan) =>
      when(of(plan, "prepare"), cluster.isReachable && cluster.lease === undefined),
    ));

  it("counts another attempt only if the last ones led somewhere and the run was not stopped", () =>
    always(replaced, ({ record }, plan) =>
      when(of(plan, "restart"), record.stopCause === undefined && record.strikes < MAX_FAILED_RESTARTS),
    ));

  it("starts commands again that have failed only after progress, and with their last checkpoint", () =>
    always(failed, (facts, plan) => {
      const { record } = facts;
      const seen = seenIn(facts);
      if (!of(plan, "restart") || seen?.stage !== "ended" || seen.attempt < record.attempt) return undefined;
      const hasProgress = record.checkpoint !== undefined && record.checkpoint.digest !== record.resume;
      return seen.end?.exitCode !== 0 && hasProgress && record.savedAttempt === record.attempt;
    }));

  it("deletes no pods from which a result is still wanted", () =>
    always(paid, (facts, plan) => {
      const { record } = facts;
      if (!of(plan, "tearDown", "release")) return undefined;
      if (record.result !== undefined || record.left !== undefined) return true;
      return !record.steps.has("started") && (seenIn(facts)?.stage === "gone" || record.key === undefined);
    }));

  it("keeps the output of commands that have ended, whatever the chain says of money", () =>
    always(failed, (facts, plan) => {
      const { chain, record, cluster } = facts;
      const seen = seenIn(facts);
      const hasEnded = seen?.stage === "ended" && seen.attempt >= record.attempt;
      const isReadable = cluster.isReachable && cluster.endedFor < 3_600;
      const isOpen = record.result === undefined && record.left === undefined && record.steps.has("started");
      return when(
        hasEnded && isReadable && isOpen && (chain.kind === "hired" || chain.kind === "unknown"),
        of(plan, "seal", "save", "restart") || (plan.kind === "wait" && plan.reason === "disk-full"),
      );
    }));

  it("leaves no running commands because the chain or the cluster cannot be reached", () =>
    always(blind, ({ chain, record, cluster }, plan) => {
      const isBlind = chain.kind === "unknown" && !cluster.isReachable && record.steps.has("started");
      return when(isBlind, !of(plan, "leave", "restart", "tearDown"));
    }));

  it("touches no cluster that cannot be reached", () =>
    always(blind, ({ cluster }, plan) =>
      when(!cluster.isReachable, actionOf(plan) === undefined || of(plan, "complete", "leave")),
    ));

  it("completes only with a result or a reason, once, and only if it may sign", () =>
    always(sealed, ({ record, chain, node }, plan) =>
      when(
        of(plan, "complete"),
        chain.kind === "hired" &&
          (record.result !== undefined || record.left !== undefined) &&
          node.maySign &&
          !node.isCompleting,
      ),
    ));

  it("lets no commands run on once the lease is over or the money has ended", () =>
    always(unpaid, (facts, plan, now) => {
      const { chain, record } = facts;
      const seen = seenIn(facts);
      const isRunning = seen?.stage === "running" && !seen.terminating && seen.attempt >= record.attempt;
      if (!isRunning || chain.kind !== "hired" || !record.steps.has("started")) return undefined;
      if (record.result !== undefined || record.left !== undefined) return undefined;
      if (now < Math.min(chain.fundedUntil, chain.endsAt)) return undefined;
      return of(plan, "stop") || (plan.kind === "wait" && plan.reason === "workers");
    }));

  it("finds nothing left to do only after the end", () =>
    always(cleared, ({ chain, record }, plan) =>
      when(
        plan.kind === "done",
        chain.kind !== "hired" && chain.kind !== "unknown" && (record.result ?? record.left) !== undefined,
      ),
    ));

  it("claims only for a lease that is live, and not past its end", () =>
    always(running, (facts, _, now) => {
      const { chain, record } = facts;
      if (!isClaimDue(facts, now)) return undefined;
      return (
        chain.kind === "hired" && chain.paidUntil < chain.endsAt && record.left === undefined && now > T0
      );
    }));
});
