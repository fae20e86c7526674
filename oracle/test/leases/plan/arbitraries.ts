import * as fc from "fast-check";
import type { ActiveLease, ChainLease } from "../../../src/chain/leases.ts";
import type { ClusterFacts, JournalFacts, LeaseFacts, NodeFacts } from "../../../src/leases/plan/facts.ts";
import type { LeaseMilestone, SignedResult } from "../../../src/storage/journal/leases.ts";
import { aCheckpoint, aKey, anEnd, aRecord, hired, T0 } from "./builders.ts";

/** Times lie close together, so that every order of the limits comes up. */
const time = fc.integer({ min: T0, max: T0 + 8_000 });
/** Mostly one way, so that what rests on several such facts comes up often. */
const mostly = <const T>(usual: T, rare: T) =>
  fc.oneof({ weight: 5, arbitrary: fc.constant(usual) }, { weight: 1, arbitrary: fc.constant(rare) });
const maybe = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined, freq: 2 });

const anyHired: fc.Arbitrary<ActiveLease> = fc
  .record({ paidUntil: time, fundedUntil: time, endsAt: time })
  .map((times) => hired(times));

const anyChain: fc.Arbitrary<ChainLease> = fc.oneof(
  { weight: 6, arbitrary: anyHired },
  { weight: 1, arbitrary: fc.constant<ChainLease>({ kind: "unknown" }) },
  { weight: 1, arbitrary: fc.constant<ChainLease>({ kind: "over" }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("absent" as const), at: time }) },
);

const anySteps: fc.Arbitrary<ReadonlySet<LeaseMilestone>> = fc
  .subarray<LeaseMilestone>(["started", "completed", "torn_down"])
  .map((taken) => new Set<LeaseMilestone>(["hired", ...taken]));

const anyRecord: fc.Arbitrary<JournalFacts> = fc
  .record({
    steps: anySteps,
    key: mostly(aKey, undefined),
    attempt: fc.constantFrom(1, 1, 1, 2),
    attemptAt: maybe(time),
    restartedAt: maybe(time),
    strikes: fc.constantFrom(0, 0, 0, 3),
    savedAttempt: fc.constantFrom(1, 1, undefined),
    stopCause: maybe(fc.constantFrom("consumer" as const, "money" as const, "time" as const)),
    stopSentAt: maybe(time),
    checkpoint: maybe(fc.constant(aCheckpoint())),
    resume: maybe(fc.constant(aCheckpoint().digest)),
    result: mostly(undefined, {} as SignedResult),
    left: mostly(undefined, { reason: "pod-lost" }),
  })
  .map((change) => aRecord(change));

const anyCluster: fc.Arbitrary<ClusterFacts> = fc.oneof(
  { weight: 1, arbitrary: fc.constant<ClusterFacts>({ isReachable: false }) },
  {
    weight: 5,
    arbitrary: fc.record({
      isReachable: fc.constant(true as const),
      missingFor: fc.nat(20),
      pendingFor: fc.nat(600),
      endedFor: fc.nat(4_000),
      lease: maybe(
        fc
          .record({
            stage: fc.constantFrom("pending", "ready", "running", "ended", "gone"),
            attempt: fc.constantFrom(0, 1, 1, 1, 2),
            exitCode: fc.constantFrom(0, 1),
            terminating: mostly(false, true),
          })
          .map(({ exitCode, ...seen }) => ({
            ...seen,
            workers: [],
            ...(seen.stage === "ended" ? { end: anEnd(exitCode) } : {}),
          })),
      ),
    }),
  },
);

const anyNode: fc.Arbitrary<NodeFacts> = fc.record({
  maySign: mostly(true, false),
  diskFull: mostly(false, true),
  keepFinishedPods: mostly(false, true),
  isLinked: mostly(true, false),
  isClaiming: mostly(false, true),
  isCompleting: mostly(false, true),
});

/** Any facts at all, the impossible ones included: what the planner promises holds for them too. */
const anyFacts: fc.Arbitrary<LeaseFacts> = fc
  .record({ chain: anyChain, known: maybe(anyHired), record: anyRecord, cluster: anyCluster, node: anyNode })
  .map(({ known, ...facts }) => ({ ...facts, terms: facts.chain.kind === "hired" ? facts.chain : known }));

const anyTime = fc.oneof(fc.integer({ min: T0 - 10, max: T0 + 60 }), time);

/** What the planner decides from. */
export interface Situation {
  readonly facts: LeaseFacts;
  readonly now: number;
}

export const anySituation: fc.Arbitrary<Situation> = fc.record({ facts: anyFacts, now: anyTime });

/** Gives one of an object's fields the value that it has in any other. */
function withOneChange<T extends object>(usual: T, other: T, pick: number): T {
  const fields = Object.keys({ ...usual, ...other }) as (keyof T)[];
  const field = fields[pick % fields.length] as keyof T;
  return { ...usual, [field]: other[field] };
}

type Change = (usual: Situation, other: Situation, pick: number) => Situation;

const ofFacts =
  (change: (usual: LeaseFacts, other: LeaseFacts, pick: number) => Partial<LeaseFacts>): Change =>
  ({ facts, now }, other, pick) => ({ facts: { ...facts, ...change(facts, other.facts, pick) }, now });

const changeRecord = ofFacts((usual, other, pick) => ({
  record: withOneChange(usual.record, other.record, pick),
}));

const changes: readonly Change[] = [
  ({ facts }, { now }) => ({ facts, now }),
  ofFacts((_, { chain, terms }) => ({ chain, terms })),
  ofFacts((_, { cluster }) => ({ cluster })),
  ofFacts(({ cluster }, { cluster: other }, pick) =>
    cluster.isReachable && cluster.lease && other.isReachable && other.lease
      ? { cluster: { ...cluster, lease: withOneChange(cluster.lease, other.lease, pick) } }
      : {},
  ),
  ofFacts((usual, other, pick) => ({ node: withOneChange(usual.node, other.node, pick) })),
  changeRecord,
  changeRecord, // it has the most fields
];

/** Situations that differ from this one in one to four facts. A rule that forgets a condition fails in one of them. */
export function near(usual: Situation): fc.Arbitrary<Situation> {
  const change = fc.tuple(fc.constantFrom(...changes), fc.nat(9_999));
  return fc
    .tuple(anySituation, fc.array(change, { minLength: 1, maxLength: 4 }))
    .map(([other, made]) => made.reduce((situation, [one, pick]) => one(situation, other, pick), usual));
}
