import type { FindingRules } from "./rule.ts";

/** Findings about the files, variables and volumes with which a run starts. */
export const INPUT_FINDINGS = {} as const satisfies FindingRules;
