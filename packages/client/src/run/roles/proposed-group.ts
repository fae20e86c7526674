import type { LoadedSubmission } from "../groups/match-trials.ts";
import type { Proposal } from "../proposal.ts";
import type { StartingPoint } from "../starting-point.ts";
import type { Submission } from "../submission.ts";

export type ReplicaEntry = LoadedSubmission & {
  readonly submission: { readonly [Key in "replica" | "trial"]: NonNullable<Submission[Key]> };
};

export interface MemberStart extends StartingPoint {
  readonly entry: ReplicaEntry;
}

/** A replica that will be recorded. Its task has its share of the budget, and its proposal its own price. */
export interface ProposedMember extends MemberStart {
  readonly proposal: Proposal;
}

export interface ProposedGroup {
  readonly proposal: Proposal;
  readonly members: readonly ProposedMember[];
}
