import type { LoadedSubmission } from "./groups/match-trials.ts";
import type { Proposal } from "./proposal.ts";
import type { StartingPoint } from "./starting-point.ts";

/** A run that will be recorded, with the proposal whose price it may pay. */
export interface ProposedRun extends StartingPoint {
  readonly entry: LoadedSubmission;
  readonly proposal: Proposal;
}

/** The new runs of one submission, and the one proposal that the user confirms for them all. */
export interface ProposedRuns {
  readonly proposal: Proposal;
  readonly members: readonly ProposedRun[];
}
