/** Stands in for transfers of coin: see `injectModelledAllowances`. */
import type { Address } from "viem";
import type { SpendingKey } from "../../../src/model/keys.ts";

interface Payer {
  readonly wallet: { sendCoin(to: Address): Promise<unknown> };
}

export const sendTransfer = ({ wallet }: Payer, _what: string, { to }: { readonly to: Address }) =>
  wallet.sendCoin(to);

export const prepareKey = ({ wallet }: Payer, { account }: SpendingKey) => wallet.sendCoin(account.address);
