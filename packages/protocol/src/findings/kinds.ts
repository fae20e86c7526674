/** The kinds of finding that stop a launch or a run. Every other kind is only a warning. `docs/reference/findings.md` is generated from them. */

import { ACCESS_FINDINGS } from "./access.ts";
import { INPUT_FINDINGS } from "./inputs.ts";
import type { FindingRule, FindingRules } from "./rule.ts";
import { SCRIPT_FINDINGS } from "./script.ts";
import { TRAINING_FINDINGS } from "./training.ts";
import { WASTE_FINDINGS } from "./waste.ts";

export const FINDING_RULES: FindingRules = {
  ...ACCESS_FINDINGS,
  ...INPUT_FINDINGS,
  ...SCRIPT_FINDINGS,
  ...TRAINING_FINDINGS,
  ...WASTE_FINDINGS,
};

export const findingRuleOf = (kind: string): FindingRule | undefined =>
  Object.hasOwn(FINDING_RULES, kind) ? FINDING_RULES[kind] : undefined;
