import { envelopeOf } from "@dekuper/protocol";
import type { ActiveLease } from "../../../src/chain/leases.ts";
import type { LeaseStage, WorkerFileState } from "../../../src/cluster/driver.ts";
import type {
  ClusterFacts,
  JournalFacts,
  LeaseFacts,
  NodeFacts,
  ObservedLease,
} from "../../../src/leases/plan/facts.ts";
import type { LeaseMilestone, LeaseSecrets, StoredBundle } from "../../../src/storage/journal/leases.ts";
import { aTaskSpec } from "../../task-spec.ts";

/** Chain time of the order's block; every other time counts from it. */
export const T0 = 1_000_000;
/** Most seconds of the lease, and seconds that are prepaid. */
export const DURATION = 7_200;
export const PREPAID = 3_600;

const digest = (fill: string) => `0x${fill.repeat(32)}` as const;

/** Hired at T0, one hour prepaid of at most two. */
export function hired(change: Partial<ActiveLease> = {}): ActiveLease {
  return {
    kind: "hired",
    consumer: `0x${"c0".repeat(20)}`,
    startedAt: T0,
    paidUntil: T0,
    fundedUntil: T0 + PREPAID,
    endsAt: T0 + DURATION,
    ratePerHour: 3_600n,
    ...change,
  };
}

export const aKey: LeaseSecrets = { seed: digest("5e"), salt: digest("5a"), spec: digest("5c") };

export const aCheckpoint = (fill = "cc"): StoredBundle => ({
  digest: digest(fill),
  size: 1_000,
  takenAt: T0 + 300,
  trees: [{ root: digest(fill), size: 900 }],
});

export const steps = (...taken: LeaseMilestone[]): ReadonlySet<LeaseMilestone> => new Set(taken);

/** Facts of a record to change; undefined takes one away. */
export type RecordChange = { readonly [Field in keyof JournalFacts]?: JournalFacts[Field] | undefined };

/** A hired lease whose key is here. */
export function aRecord(change: RecordChange = {}): JournalFacts {
  const usual: JournalFacts = {
    order: { specDigest: digest("5d"), label: digest("00"), duration: DURATION, prepaid: PREPAID },
    envelope: envelopeOf(aTaskSpec()),
    steps: steps("hired"),
    quote: { ratePerHour: 3_600n, expiry: T0 + 30, nonce: 0n },
    key: aKey,
    hiredAt: T0,
    attempt: 1,
    strikes: 0,
  };
  return { ...usual, ...change } as JournalFacts;
}

/** Its first attempt has begun. */
export const aRun = (change: RecordChange = {}): JournalFacts =>
  aRecord({ steps: steps("hired", "started"), attemptAt: T0, ...change });

export const aNode = (change: Partial<NodeFacts> = {}): NodeFacts => ({
  maySign: true,
  diskFull: false,
  keepFinishedPods: false,
  isLinked: true,
  isClaiming: false,
  isCompleting: false,
  ...change,
});

/** A lease's workers; the first attempt has begun, unless they wait for it. */
export const workers = (
  stage: LeaseStage,
  {
    endedFor = 0,
    pendingFor = 0,
    ...change
  }: Partial<ObservedLease> & { readonly endedFor?: number; readonly pendingFor?: number } = {},
): ClusterFacts => {
  const attempt = stage === "running" || stage === "ended" ? 1 : 0;
  return {
    isReachable: true,
    missingFor: 0,
    pendingFor,
    endedFor,
    lease: { stage, attempt, workers: [], terminating: false, ...change },
  };
};
/** How an attempt ended. */
export const anEnd = (exitCode = 0, change: Partial<ObservedLease["end"]> = {}) => ({
  exitCode,
  finishedAt: T0 + 400,
  outOfMemory: false,
  timeLimit: false,
  rank: 0,
  ...change,
});
export const noWorkers = (missingFor = 0): ClusterFacts => ({
  isReachable: true,
  missingFor,
  pendingFor: 0,
  endedFor: 0,
});
export const unreachable: ClusterFacts = { isReachable: false };

/** A lease that was just hired, with nothing of it in the cluster. */
export function facts(change: Partial<LeaseFacts> = {}): LeaseFacts {
  const { chain = hired() } = change;
  return {
    chain,
    terms: chain.kind === "hired" ? chain : undefined,
    record: aRecord(),
    cluster: noWorkers(),
    node: aNode(),
    ...change,
  };
}

/** A worker's checkpoint folder after its first save. */
export const aMoment = (change: Partial<WorkerFileState> = {}): WorkerFileState => ({
  ...{ state: "", isEmpty: false, output: { state: "", isEmpty: false }, scratchBytes: 0, pausedMs: 0 },
  ...{ hasEnded: false, isCommitting: false, saves: { "shard-N": 1 } },
  ...inPhase("calm"),
  ...change,
});

export const inPhase = (
  phase: string,
  more: Partial<WorkerFileState["activity"]> = {},
): Pick<WorkerFileState, "activity"> => ({
  activity: { phase, quietMs: 0, isLarge: false, events: 0, ...more },
});
