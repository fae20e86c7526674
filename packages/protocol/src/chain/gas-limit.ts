/**
 * Returns the gas limit for a call with this estimate. A call may pay or lock nothing in the estimated second, and write several
 * balances in the next. Unused gas costs nothing.
 */
export function gasLimitOf(estimate: bigint): bigint {
  return (estimate * 3n) / 2n + 20_000n;
}
