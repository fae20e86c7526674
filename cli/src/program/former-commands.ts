/**
 * Compatibility with the commands and flags of the preview before Dekuper 0.1.0. Each either maps to its current
 * equivalent, or fails with the reason for its removal and what to use instead. translate-former.ts applies these tables
 * before the command line is parsed.
 */

/** A feature that has been removed: why, and what to use instead. */
export interface RemovedFeature {
  readonly because: string;
  readonly hint: string;
}

/**
 * How a legacy flag is translated: into another flag, into an environment variable, into nothing because it requests the
 * default behaviour, or into an error.
 */
export type FormerFlag = { readonly hasValue?: true } & (
  | { readonly flag: string }
  | { readonly variable: string }
  | { readonly isDefault: true }
  | (RemovedFeature & {
      /** The one value that is still accepted, because it is the default. */ readonly except?: string;
    })
);

type FormerFlagRules = Readonly<Record<string, FormerFlag>>;

/** A legacy command that has a current equivalent. Flags that are not listed in `flags` pass through unchanged. */
export interface CommandAlias {
  /** The current command to run, such as `run --detach`. Defaults to the legacy command's own name. */
  readonly runs?: string;
  readonly flags?: FormerFlagRules;
  /** Translates the positional arguments. `given` holds the names of the long flags on the command line. */
  readonly operands?: (operands: readonly string[], given: ReadonlySet<string>) => readonly string[];
}

const removedFeature = (because: string, hint: string): RemovedFeature => ({ because, hint });
const removedFlagWithValue = (mechanism: RemovedFeature): FormerFlag => ({ ...mechanism, hasValue: true });

const removedOpenOrders = removedFeature(
  "every order names its provider",
  "Leave it out: the run goes to the cheapest provider.",
);
const removedTopUps = removedFeature(
  "a run draws on your balance by itself",
  "`dekuper account deposit AMOUNT` adds to it. `budget` in the task file limits a run.",
);
const removedFailovers = removedFeature(
  "nodes do not take over each other's leases",
  "`dekuper run FILE` replaces a lost provider while it follows the run.",
);
const removedSettlement = removedFeature(
  "providers are paid by the second, without a waiting time",
  "`dekuper show RUN` lists the payments.",
);
const removedDisputes = removedFeature(
  "the market has no attesters, bonds or disputes",
  "`dekuper stop RUN --now` stops paying. `dekuper fetch RUN` checks a result against its signature.",
);
const removedStaking = removedFeature(
  "nodes have no stake",
  "`dekuper node withdraw all` pays out what your nodes have earned.",
);
const removedAttesterBids = removedFeature(
  "the market has no attesters",
  "`dekuper node start` is all that a node needs.",
);
const removedTransactionRelays = removedFeature(
  "the spending key sends its own transactions",
  "`dekuper account deposit AMOUNT --from WALLET_KEY_FILE` also gives it coin for gas.",
);
const removedHelperImageFlag: FormerFlagRules = {
  "--helper-image": removedFlagWithValue(
    removedFeature("pods use Dekuper's agent, not busybox", "Name its image with --agent-image."),
  ),
};
const removedOpenOrderFlags: FormerFlagRules = {
  "--open": removedOpenOrders,
  "--fallback-open": removedOpenOrders,
};

/** Legacy flags that every command in `formerCommands` accepts. */
export const formerGlobalFlags: FormerFlagRules = {
  "--key-file": { hasValue: true, flag: "--key" },
  "--keystore": { hasValue: true, flag: "--key" },
  "--password-file": { hasValue: true, variable: "DEKUPER_PASSWORD_FILE" },
  "--as": {
    ...removedFlagWithValue(
      removedFeature(
        "accounts have no names",
        "Give --key FILE. `dekuper up --json` names the owners' key files.",
      ),
    ),
    except: "consumer",
  },
  "--age-key": removedFlagWithValue(
    removedFeature("the spending key opens results", "Leave it out, or give that key with --key."),
  ),
  "--relay": removedFlagWithValue(removedTransactionRelays),
  "--max-relay-fee": removedFlagWithValue(removedTransactionRelays),
};

/** Legacy names for the `DEKUPER_KEY` variable, read only by legacy commands that map to another name. The first one set wins. */
export const formerKeyVariables: readonly string[] = ["DEKUPER_PRIVATE_KEY", "DEKUPER_KEYSTORE"];

/** Every command of the preview before release 0.1.0 (commit a6651d0). Neither the help nor the manual shows them. */
export const formerCommands: Readonly<Record<string, CommandAlias | RemovedFeature>> = {
  "task plan": { runs: "plan", flags: removedOpenOrderFlags },
  "task submit": { runs: "run --detach", flags: removedOpenOrderFlags },
  "task list": {
    runs: "list",
    flags: {
      "--consumer": removedFlagWithValue(
        removedFeature(
          "the list shows your own runs",
          "`dekuper account statement ADDRESS` lists any account's payments.",
        ),
      ),
      "--node": removedFlagWithValue(
        removedFeature(
          "the list shows your own runs",
          "`dekuper node status NODE` shows what a node has earned.",
        ),
      ),
    },
  },
  "task show": { runs: "show" },
  "task logs": { runs: "logs", flags: { "--member": { hasValue: true, flag: "--worker" } } },
  "task fetch": {
    runs: "fetch",
    flags: {
      "--no-receipt": { isDefault: true },
      "--force": removedFeature(
        "a download never deletes other files",
        "Delete the folder, or give another with --to.",
      ),
      "--member": removedFlagWithValue(
        removedFeature("one result holds the files of all workers", "Leave it out."),
      ),
    },
  },
  "task cancel": { runs: "stop" },
  "task top-up": removedTopUps,
  "task watch": removedTopUps,
  "task hand-key": removedFailovers,
  "task failover": removedFailovers,
  "task approve": removedSettlement,
  "task settle": removedSettlement,
  "task expire": removedFeature(
    "leases have no deadlines to enforce",
    "`dekuper stop RUN --now` stops paying at once.",
  ),
  "task claim": removedDisputes,
  "task lapse-claim": removedDisputes,
  "task tally": removedDisputes,
  "task report-equivocation": removedDisputes,
  "account show": {},
  "account deposit": {
    flags: {
      "--no-permit": removedFeature("a deposit uses a permit only if the token has them", "Leave it out."),
    },
  },
  "account withdraw": {},
  "account statement": {},
  "node status": {
    flags: { "--offline": { isDefault: true } },
    operands: (operands, given) => (given.has("--offline") && operands.length === 0 ? ["all"] : operands),
  },
  "node doctor": { flags: removedHelperImageFlag },
  "node init": { flags: removedHelperImageFlag },
  "node withdraw": {
    // The legacy form takes an optional node address and withdraws everything. With `--to`, the user means the current form
    // and has forgotten the amount.
    operands: (operands, given) =>
      !given.has("--to") && /^(0x[0-9a-f]{40})?$/i.test(operands.join(" ")) ? ["all"] : operands,
  },
  "node revoke": { runs: "node retire" },
  "node register": removedFeature("the daemon registers its node by itself", "Run `dekuper node start`."),
  "node stake": removedStaking,
  "node unstake": removedStaking,
  "node migrate": removedStaking,
  "node bid": removedAttesterBids,
  "node withdraw-bid": removedAttesterBids,
  "node cancel-quotes": removedFeature(
    "a quote is for one order, and expires by itself",
    "`dekuper node price` changes the price of new quotes.",
  ),
  "oracle run": {
    runs: "node start",
    flags: {
      "--adopt": removedFeature(
        "a lease needs the state folder that accepted it",
        "Start with that `stateDir`.",
      ),
    },
  },
  relay: removedTransactionRelays,
  status: {},
  up: { flags: { ...removedHelperImageFlag, "--torch": { isDefault: true } } },
  down: {},
  demo: { flags: { ...removedHelperImageFlag, "--quoted": { isDefault: true } } },
  start: { flags: removedHelperImageFlag },
};
