import type { Patch } from "../patches.ts";

/** Faults to put into the sharing of machines, each of which some history must expose. */
export const JOB_FAULTS: Readonly<Record<string, Patch>> = {
  "a job whose answer was lost counts as refused": {
    file: "client/src/lease/order/next-job.ts",
    from: "return handOver?.isTaken === true;",
    to: "return false;",
  },
  "a job pays for those before it": {
    file: "client/src/chain/job-costs.ts",
    from: "return total > before ? total - before : 0n;",
    to: "return total;",
  },
};
