/** Describes the deposit that a page asks the user to make. */
export interface DepositRequest {
  /** How much more the balance needs to pay for a run, in token base units. */
  readonly missing?: bigint | undefined;
  /** True to suggest `missing` without rounding it to whole tokens, because a button has already shown that amount. */
  readonly isExact?: boolean | undefined;
  /** True if the key needs only gas, and no tokens. */
  readonly isGasOnly?: boolean | undefined;
  /** The least gas that the key must hold afterwards, in wei. */
  readonly minGas?: bigint | undefined;
  /** Called once a wallet has paid, or play money has arrived. */
  readonly onAdded?: (() => void) | undefined;
}
