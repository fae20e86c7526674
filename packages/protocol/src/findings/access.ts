import type { FindingRules } from "./rule.ts";

/** Findings about who gets to see a run's data. */
export const ACCESS_FINDINGS = {} as const satisfies FindingRules;
