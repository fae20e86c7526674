/** Divides a group's budget among its members at the launch, so that each can keep to its share without asking the others. */

export interface BudgetClaim {
  readonly isRequired: boolean;
  /** What the member may cost at its best provider, and at the dearest that it may need. In token base units. */
  readonly least: bigint;
  readonly most: bigint;
}

/**
 * Returns each member's share, or undefined for a further replica that the budget does not cover. The claims are in the order of
 * the seats, so the lead comes first. What is left over pays for moves and replacements, and is divided by cost.
 * The budget must cover the `least` of all required members.
 */
export function divideBudget(budget: bigint, claims: readonly BudgetClaim[]): (bigint | undefined)[] {
  let left = budget - leastBudgetOf(claims);
  const take = (wanted: bigint): bigint => {
    const taken = wanted < left ? wanted : left;
    left -= taken;
    return taken;
  };
  const required = claims.map(({ isRequired, least, most }) => isRequired && least + take(most - least));
  const shares = claims.map(({ isRequired, least, most }, at) =>
    isRequired ? (required[at] as bigint) : least <= left ? take(most) : undefined,
  );
  const given = budget - left;
  const [, ...others] = shares.map((share) => share && share + (left * share) / given);
  // The lead also gets what rounding has left.
  return [others.reduce<bigint>((rest, share = 0n) => rest - share, budget), ...others];
}

export const leastBudgetOf = (claims: readonly BudgetClaim[]): bigint =>
  claims.reduce((sum, { isRequired, least }) => sum + (isRequired ? least : 0n), 0n);
