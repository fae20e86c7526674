import type { Patch } from "../patches.ts";

/** The guards against races in a managed run, taken out of today's source. Some history must fail without each. */
export const MISSING_GUARDS: Readonly<Record<string, Patch>> = {
  "a restarted controller does not read the chain": {
    file: "client/src/run/managed/catch-up.ts",
    from: "return mined.filter(({ taskId }) => !known.includes(taskId));",
    to: "return [];",
  },
  "a stop counts before the controller's node has copied it": {
    file: "client/src/run/managed/controllers.ts",
    from: "isStopping ? await copied() : undefined",
    to: "told",
  },
  "a block counts before the controller's node has copied it": {
    file: "client/src/run/managed/controllers.ts",
    from: "saved?.trust !== undefined && saved.trust === this.#encodedTrust()",
    to: "true",
  },
  "a machine that takes over does not look for another machine's stop": {
    file: "client/src/run/managed/catch-up.ts",
    from: "if (!signs.includes(true)) return false;",
    to: "return false;",
  },
  "a stop trusts a block that the chain may drop": {
    file: "client/src/chain/confirmation.ts",
    from: "market.network?.local !== false",
    to: "true",
  },
  "a stop depends on the allowance's own gas": {
    file: "client/src/run/managed/gas.ts",
    from: "addressOf(holder) === addressOf(sponsor)",
    to: "true",
  },
  "a controller repeats an extension that it has forgotten": {
    file: "client/src/run/steps/requests.ts",
    from: "request.upTo !== undefined &&",
    to: "false &&",
  },
  "a repeated extension pays its raise again": {
    file: "client/src/run/managed/extension.ts",
    from: "await readSurplus(account, record)",
    to: "0n",
  },
  "a controller hires after its own lease was stopped": {
    file: "client/src/run/managed/catch-up.ts",
    from: "isHere && lease && requireControllerLease",
    to: "false && requireControllerLease",
  },
};
