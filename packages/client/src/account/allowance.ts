import type { Address } from "viem";
import { costSoFarOf, isOver, lockedForRuns, type RunSummary } from "../chain/runs.ts";
import { runName, type SpendingKey } from "../model/keys.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import type { Ledger } from "./allowance-ledger.ts";

/** A sub-account with its own balance, whose key is derived from its parent's key. Amounts are in token base units. */
export interface Allowance {
  readonly name: string;
  readonly address: Address;
  /** The key to give to the allowance's holder. See `writeKeyFile`. */
  readonly key: SpendingKey;
  /** Closing is permanent, but the name can be reused for a new allowance with a new key. */
  readonly isClosed: boolean;
  /** True if it was created by a key that the account has since replaced. Such an allowance cannot be topped up. */
  readonly isOfFormerKey: boolean;
  /** The amount left to spend, including unused prepaid money, and money in the allowances that its holder has created. */
  readonly left: bigint;
  /** What its runs, and those of its holder's allowances, have cost so far. */
  readonly spent: bigint;
  /** The orders of its own key, newest first. */
  readonly runs: readonly RunSummary[];
  /** @internal True if the allowance is closed and empty, and all its runs have ended. */
  readonly isSettled: boolean;
  /** @internal The allowances that its holder has created, such as those of managed runs. */
  readonly children?: readonly Allowance[];
  /** @internal Where it is recorded. */
  readonly ledger?: Ledger["kind"];
}

/** Returns some allowances, each followed by all that are below it. */
export const withDescendants = (allowances: readonly Allowance[] = []): Allowance[] =>
  allowances.flatMap((one) => [one, ...withDescendants(one.children)]);

const allOrdersOf = ({ runs, children }: Pick<Allowance, "runs" | "children">): RunSummary[] => [
  ...runs,
  ...withDescendants(children).flatMap((child) => child.runs),
];

/** Returns how many of an allowance's orders are being billed, and their total price in token base units per hour. */
export function activeOrdersOf(allowance: Pick<Allowance, "runs" | "children">): {
  running: number;
  ratePerHour: bigint;
} {
  const leases = allOrdersOf(allowance)
    .flatMap((run) => run.leases)
    .filter(({ state }) => state === "running");
  return {
    running: new Set(leases.map(({ taskId }) => taskId)).size,
    ratePerHour: leases.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n),
  };
}

export const ALLOWANCE_NAME = /^[a-z0-9][a-z0-9._-]{0,31}$/;

/**
 * Matches the name shared by a managed run's allowance and its controller's order. Task names cannot contain the dot. The
 * allowance of a resumed run is named after that of the first run, with a suffix of its own.
 */
export const isManagedName = (name: string): boolean => /^managed(\.[0-9a-f]{8}){1,2}$/.test(name);

/** Returns the name of the managed allowance whose key encrypts the data of this one's runs. */
export const originNameOf = (name: string): string => name.split(".").slice(0, 2).join(".");

/** Gives the allowances of resumed runs their `dataKey`. The names are on the chain, so this works on every machine. */
export function withDataKeys(allowances: readonly Allowance[]): Allowance[] {
  return allowances.map((one) => {
    const { name, key, children } = one;
    const origin = isManagedName(name) ? originNameOf(name) : name;
    const dataKey = origin === name ? undefined : allowances.find((other) => other.name === origin)?.key;
    return {
      ...one,
      ...(dataKey && { key: { ...key, dataKey } }),
      ...(children && { children: withDataKeys(children) }),
    };
  });
}

/** Returns the controllers that a key has ordered for any of these allowances. */
export async function controllerOrdersOf(
  parent: Signer,
  allowances: readonly Allowance[],
): Promise<RunSummary[]> {
  const names = allowances.map(({ name }) => name).filter(isManagedName);
  if (names.length === 0) return [];
  const orders = await parent.market.runs(addressOf(parent));
  return orders.filter(({ order }) => names.includes(runName(parent.key, order)));
}

/** Adds up an allowance's money. `free` is what its own key holds unlocked, and `now` is the chain's time. */
export function allowanceOf(
  facts: Omit<Allowance, "left" | "spent" | "isSettled">,
  { free, now }: { readonly free: bigint; readonly now: number },
): Allowance {
  const { name, address, isClosed, runs, children = [] } = facts;
  const cost = runs.reduce((sum, run) => sum + costSoFarOf(run, now), 0n);
  const paid = runs.reduce((sum, run) => sum + run.paid, 0n);
  const left = children.reduce((sum, child) => sum + child.left, free + lockedForRuns(runs) + paid - cost);
  return {
    ...facts,
    // A holder, or anyone with a former key, can write any bytes as a name.
    name: ALLOWANCE_NAME.test(name) ? name : address.slice(0, 10).toLowerCase(),
    left,
    spent: children.reduce((sum, child) => sum + child.spent, cost),
    isSettled: isClosed && left === 0n && allOrdersOf(facts).every(isOver),
  };
}
