import type { Patch } from "./patches.ts";
import type { Invariant } from "./world.ts";

/** Faults that releases had, put back into today's source, and the invariant that each must break. */
export const OLD_FAULTS: Readonly<Record<string, Patch & { readonly breaks: Invariant }>> = {
  "a move loses an extension": {
    file: "client/src/chain/time-limit.ts",
    from: "lease.duration + leaseExtensionSecondsOf(run, lease, order)",
    to: "lease.duration",
    breaks: "an extension holds",
  },
  "a replacement may exceed the maximum that was shown": {
    file: "client/src/lease/order/successor.ts",
    from: "effectiveBudget(task.budget, run.budget) ?? impliedBudget(run, orders)",
    to: "task.budget && effectiveBudget(task.budget, run.budget)",
    breaks: "nothing is paid beyond the limits shown",
  },
  "resume takes only the newest run, although it saved nothing": {
    file: "client/src/run/saved-work.ts",
    from: "runs.slice(0, MAX_SEARCHED_RUNS)",
    to: "runs.slice(0, 1)",
    breaks: "the newest saved work is found",
  },
  "the final checkpoint of a success stays at the provider": {
    file: "client/src/run/steps/finish.ts",
    from: "await collectFinalCheckpoints(context, sites, unpacked.digests);",
    to: "",
    breaks: "nothing is acknowledged before it is here",
  },
  "background work discards its errors": {
    file: "client/src/lease/duties.ts",
    from: "if (!isWithdrawn()) this.failed(duty, error);",
    to: "await this.#clock.sleep(1_000);",
    breaks: "a fault of five minutes is visible",
  },
  "the cheapest node gets the run": {
    file: "client/src/model/trust.ts",
    from: "if (!policy.exists)",
    to: "",
    breaks: "a node outside the policy is not even asked for a price",
  },
  "only the search chooses who gets the key": {
    file: "client/src/transport/trust-gate.ts",
    from: "!OPEN_CHANNELS.has(kind)",
    to: 'kind !== "start" && !OPEN_CHANNELS.has(kind)',
    breaks: "a node outside the policy is not even asked for a price",
  },
  "only the runs of the current key are seen": {
    file: "client/src/run/account.ts",
    from: "this.signers.map(async (signer)",
    to: "this.signers.slice(0, 1).map(async (signer)",
    breaks: "nothing is paid twice",
  },
};
