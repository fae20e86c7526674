import type { LoadedSubmission } from "../groups/match-trials.ts";
import type { ProposedRun, ProposedRuns } from "../proposed-runs.ts";
import type { StartingPoint } from "../starting-point.ts";
import type { Submission } from "../submission.ts";

export type ReplicaEntry = LoadedSubmission & {
  readonly submission: { readonly [Key in "replica" | "trial"]: NonNullable<Submission[Key]> };
};

/** The lead comes first. */
export type ReplicaEntries = readonly [ReplicaEntry, ...ReplicaEntry[]];

export const areReplicas = (entries: readonly LoadedSubmission[]): entries is ReplicaEntries =>
  entries[0]?.submission.replica !== undefined;

export interface MemberStart extends StartingPoint {
  readonly entry: ReplicaEntry;
}

/** Its task has its share of the budget, and its proposal its own price. */
export interface ProposedMember extends ProposedRun {
  readonly entry: ReplicaEntry;
}

export interface ProposedGroup extends ProposedRuns {
  readonly members: readonly ProposedMember[];
}
