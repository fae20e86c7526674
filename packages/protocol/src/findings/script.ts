import type { FindingRules } from "./rule.ts";

/** Findings about a task's command, scripts and packages. */
export const SCRIPT_FINDINGS = {
  "sweep-not-read": {
    consequence: "refuse",
    about: "task",
    summary: "Nothing reads a value that the sweep varies, so its trials would be the same.",
  },
} as const satisfies FindingRules;
