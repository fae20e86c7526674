import type { FindingRules } from "./rule.ts";

/** Findings of `dekuper tune` and `dekuper.torch`. */
export const TRAINING_FINDINGS = {} as const satisfies FindingRules;
