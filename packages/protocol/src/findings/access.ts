import type { FindingRules } from "./rule.ts";

/** Findings about who gets to see a run's data. */
export const ACCESS_FINDINGS = {
  "not-isolated": {
    consequence: "ask",
    about: "access",
    summary: "The local market has no isolation, so the task would run as you.",
  },
  "public-output": {
    consequence: "ask",
    about: "access",
    summary: "Everybody can read the place that `output.to` names.",
  },
} as const satisfies FindingRules;
