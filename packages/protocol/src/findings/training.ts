import type { FindingRules } from "./rule.ts";

/** Findings of `dekuper tune` and `dekuper.torch`. */
export const TRAINING_FINDINGS = {
  "unused-column": {
    consequence: "ask",
    about: "task",
    summary: "`tune` would train without a column that seems to matter.",
  },
  "no-labels": {
    consequence: "ask",
    about: "task",
    summary: "`tune` would train a language model on a table that has only texts.",
  },
  "missing-labels": {
    consequence: "ask",
    about: "task",
    summary: "Over 1% of `tune`'s rows have a label such as `NULL`, which exports write for a missing value.",
  },
  "similar-labels": {
    consequence: "ask",
    about: "task",
    summary: "Over 1% of `tune`'s rows spell their label in another case or spacing than the other rows do.",
  },
  "conflicting-labels": {
    consequence: "ask",
    about: "task",
    summary: "Over 1% of `tune`'s rows have another label than other rows with the same input.",
  },
  "long-rows": {
    consequence: "ask",
    about: "task",
    summary: "Over 5% of `tune`'s rows are longer than the model will read.",
  },
  "schedule-not-passed": {
    consequence: "refuse",
    about: "task",
    isInPod: true,
    summary:
      "The optimizer has a schedule that `dekuper.torch.across` was not given. This ends the script at its start.",
  },
  "frozen-changed": {
    consequence: "refuse",
    about: "task",
    isInPod: true,
    summary:
      "`dekuper.torch` would resume on other frozen weights than it has trained on. This ends the script at its start.",
  },
} as const satisfies FindingRules;
