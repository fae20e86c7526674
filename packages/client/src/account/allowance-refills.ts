/**
 * Replaces the gas that allowances have spent on their orders.
 *
 * A holder can send gas elsewhere, so refilling whatever is missing would let a leaked key drain its giver. Each order on
 * the chain is therefore reimbursed at most once. The machine remembers how many it has reimbursed, and one that has
 * forgotten repeats at most that sum.
 */
import { ADVISED_ORDERS, tryParseJson } from "@dekuper/protocol";
import type { Address } from "viem";
import type { LogStore } from "../chain/log-cache.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import { type Allowance, isManagedName, withDescendants } from "./allowance.ts";
import { defaultGasOf, isLowOnGas, prepareKey } from "./allowance-gas.ts";

/** The giver keeps this much for its own runs, and for closing the allowance. */
const KEPT_ORDERS = 6n;

/** The gas that an allowance has got, in wei. */
export interface Refill extends Pick<Allowance, "name" | "address"> {
  readonly coin: bigint;
}

/** Tells whether the account supplies this allowance with gas. A managed run's gets all of its own at the launch. */
export const isSupplied = ({ isClosed, isOfFormerKey, name }: Allowance): boolean =>
  !isClosed && !isOfFormerKey && !isManagedName(name);

/** Refills those of the giver's allowances that have money and are low on gas. The caller holds the account's lock. */
export async function refillAllowances(
  giver: Signer,
  allowances: readonly Allowance[],
  store: LogStore,
): Promise<Refill[]> {
  const { market } = giver;
  const supplied = allowances.filter(isSupplied);
  const name = `refills-${addressOf(giver).toLowerCase()}`;
  const reimbursed = tryParseJson<Record<Address, number>>((await store.load(name)) ?? "") ?? {};
  const owed = supplied.flatMap((one) => {
    const placed = withDescendants([one]).reduce((sum, { runs }) => sum + runs.length, 0);
    const orders = placed - (reimbursed[one.address] ?? 0);
    return one.left > 0n && orders > 0 ? { one, orders } : [];
  });
  if (owed.length === 0) return [];

  const [advised, balances] = await Promise.all([
    market.coinFor(ADVISED_ORDERS),
    Promise.all(owed.map(({ one }) => market.funds(one.address))),
  ]);
  const perOrder = advised / BigInt(ADVISED_ORDERS);
  if (perOrder === 0n) return [];
  let { coin: parent } = await market.funds(addressOf(giver));
  const refills: Refill[] = [];
  for (const [at, { one, orders }] of owed.entries()) {
    const held = balances[at]?.coin ?? 0n;
    const facts = { parent, held, advised, money: one.left, siblings: supplied.length - 1 };
    const sent = Math.min(
      orders,
      Number((defaultGasOf(facts) + perOrder - 1n) / perOrder),
      Number(parent / perOrder - KEPT_ORDERS),
    );
    if (!isLowOnGas(facts) || sent <= 0) continue;
    const coin = BigInt(sent) * perOrder;
    // Stored first, so that a full disk or a crash never pays twice.
    reimbursed[one.address] = (reimbursed[one.address] ?? 0) + sent;
    await store.save(name, JSON.stringify(reimbursed));
    await prepareKey(market, one.key, held + coin);
    parent -= coin;
    refills.push({ name: one.name, address: one.address, coin });
  }
  return refills;
}
