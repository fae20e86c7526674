/** How much gas the founder sends to whom. Amounts are counted in orders: what placing and stopping one run costs now. */

import type { Entry, Refill } from "./roster.ts";

export type Role = "member" | "allowance" | "node" | "owner";

/**
 * A key that falls below `low` is filled up to `full`. On an existing chain, gas is the founder's money: a member's `low` pays for a
 * small sweep, and a node's for the claims of a 30-day lease. On the embedded chain, gas only protects the disk.
 */
const LEVELS = {
  existing: {
    member: { low: 50, full: 100 },
    allowance: { low: 10, full: 20 },
    node: { low: 400, full: 600 },
    owner: { low: 5, full: 10 },
  },
  embedded: {
    member: { low: 2_000, full: 4_000 },
    allowance: { low: 200, full: 400 },
    node: { low: 10_000, full: 12_000 },
    owner: { low: 50, full: 100 },
  },
} as const satisfies Record<string, Record<Role, object>>;

const CAP_PERIOD_SECONDS = 30 * 86_400;
/** In that period, a member and its allowances, or a node and its owner, get this many times their `full`. */
const FILLS_PER_PERIOD = 6;
/** No key is filled beyond this fraction of the founder's gas, however high the fees rise. */
const FOUNDER_SHARE_DIVISOR = 10;
/** With less, that fraction could not register a node. The rest is kept for removals. */
export const MIN_FOUNDER_ORDERS = 150;

const levelsOf = (isEmbedded: boolean) => LEVELS[isEmbedded ? "embedded" : "existing"];

export const recentRefills = (refills: readonly Refill[], now: number): Refill[] =>
  refills.filter(({ at }) => at > now - CAP_PERIOD_SECONDS);

export interface GasQuota {
  readonly used: number;
  readonly cap: number;
}

export function quotaOf(
  { kind, refills }: Pick<Entry, "kind" | "refills">,
  isEmbedded: boolean,
  now: number,
): GasQuota {
  const used = recentRefills(refills, now).reduce((sum, { orders }) => sum + orders, 0);
  return { used, cap: FILLS_PER_PERIOD * levelsOf(isEmbedded)[kind].full };
}

export interface GasFacts {
  readonly role: Role;
  readonly isEmbedded: boolean;
  readonly has: number;
  readonly founderHas: number;
  readonly quota: GasQuota;
}

/** Returns how many orders' gas to send, or why none is sent. */
export function planRefill(facts: GasFacts): number | "enough" | "capped" | "founder-short" {
  const { role, isEmbedded, has, founderHas, quota } = facts;
  const { low, full } = levelsOf(isEmbedded)[role];
  const target = Math.min(full, Math.floor(Math.max(MIN_FOUNDER_ORDERS, founderHas) / FOUNDER_SHARE_DIVISOR));
  if (has >= (low * target) / full) return "enough";
  if (quota.used >= quota.cap) return "capped";
  if (founderHas < MIN_FOUNDER_ORDERS) return "founder-short";
  return Math.min(target - has, quota.cap - quota.used);
}
