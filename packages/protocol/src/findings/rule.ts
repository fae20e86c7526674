/** What a kind of finding does to a launch. */
export interface FindingRule {
  /** `ask` puts a question to the user, and refuses if nobody can answer it. `end` ends a run that has started. */
  readonly consequence: "refuse" | "ask" | "end";
  /** A task file may override a finding about the `task`, but never one about `access` to the user's files, logins or trust. */
  readonly about: "task" | "access";
  /** Set if it is found only while the script runs. The pod and its provider hear of its override through `ALLOWED_FINDINGS`. */
  readonly isInPod?: true;
  /** What was found, as one sentence for the manual. */
  readonly summary: string;
}

export type FindingRules = Readonly<Record<string, FindingRule>>;
