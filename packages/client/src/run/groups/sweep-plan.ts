import type { TrialValues } from "../../task/trials.ts";

export interface PlannedTrial {
  readonly name: string;
  /** Secrets are masked. */
  readonly values: TrialValues;
  /** Only `launch` and `resume` are paid for. */
  readonly action: "keep" | "follow" | "launch" | "resume";
  /** Why a trial that has run before is launched again. */
  readonly reason?: "unfinished" | "changed" | "result-gone" | "rerun" | undefined;
  /** True if it starts over, although `resume` would continue from its save. */
  readonly canResume?: boolean | undefined;
  /** True if it has succeeded with other code, so that `onlyFailed` would keep it. */
  readonly canKeep?: boolean | undefined;
}

/** What a submission does with each trial of a sweep. */
export interface SweepPlan {
  readonly trials: readonly PlannedTrial[];
  /** The files that were added or edited since the first trial that counts as `changed` ran. */
  readonly changedInputs: readonly string[];
  /** What the kept trials have read, and what may have changed unnoticed. Empty if none is kept. */
  readonly unseenInputs: readonly string[];
  /** The names of the sweep's active trials that the submission does not list, and leaves running. */
  readonly stillRunning: readonly string[];
}
