import { createMarket } from "@dekuper/client";
import { type SignInResult, type SpendingKey, spendingKeyOf } from "@dekuper/client/internal/account";
import { type Market, walletClientOf } from "@dekuper/client/internal/market";
import { formatMoney } from "@dekuper/protocol";
import { type Hex, parseEther } from "viem";
import { deriveKeyFromWallet } from "../key/wallet-key.ts";
import type { DepositRequest } from "./deposit-request.ts";

/** Play money comes in multiples of this many tokens. */
const TOKENS_PER_GRANT = 100n;
/** The gas that a key holds afterwards, beyond what the page has asked for, in wei. */
const SPARE_GAS = parseEther("0.05");

/**
 * Has a local market's test account pay tokens and gas to a key, and returns the sum as text. A visitor without a key gets
 * the one that the test account signs in to: it needs no backup, and a light market admits no other.
 */
export async function grantPlayMoney(
  market: Market,
  burnerKey: Hex,
  current: SpendingKey | undefined,
  { missing = 0n, minGas = 0n }: DepositRequest,
): Promise<{ readonly account: Pick<SignInResult, "key" | "former">; readonly sum: string }> {
  const { network, publicClient } = market;
  const wallet = walletClientOf(network, spendingKeyOf(burnerKey).account);
  const account = current ? { key: current, former: [] } : await deriveKeyFromWallet(market, wallet);
  const to = account.key.account.address;
  const token = await market.token();
  const grant = TOKENS_PER_GRANT * 10n ** BigInt(token.decimals);
  const amount = (missing / grant + 1n) * grant;
  // Two deposits at once would spend the same minted tokens, and the same permit.
  await navigator.locks.request("dekuper.play-money", async () => {
    const shortage = minGas + SPARE_GAS - (await market.funds(to)).coin;
    const coin = shortage > 0n ? shortage : 0n;
    await createMarket({ network, publicClient, wallet }).deposit(amount, { to, coin, mints: true });
  });
  return { account, sum: formatMoney(amount, token) };
}
