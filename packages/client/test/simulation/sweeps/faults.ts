import type { Patch } from "../patches.ts";

/** Faults to put into the matching of trials, each of which some history must expose. */
export const SWEEP_FAULTS: Readonly<Record<string, Patch>> = {
  "a longer time limit counts as other work": {
    file: "client/src/run/groups/trial-work.ts",
    from: "...{ name, duration, grace,",
    to: "...{ name, grace,",
  },
  "all secret values look alike": {
    file: "client/src/run/groups/trial-work.ts",
    from: "if (own !== MASKED_VALUE) return own === value ||",
    to: "return own === MASKED_VALUE || own === value ||",
  },
};
