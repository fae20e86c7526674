/** Keeps a lab's keys supplied with gas. The founder's server does this unasked, so it also serves the app, daemons and controllers. */

import type { Market } from "@dekuper/client/internal/market";
import { ADVISED_ORDERS, type DekuperError, lacksCoin, paymentEscrowAbi, readMany } from "@dekuper/protocol";
import type { Address } from "viem";
import type { Lab } from "../founder/lab-folder.ts";
import { AllowanceTree } from "./allowance-tree.ts";
import { MIN_FOUNDER_ORDERS, planRefill, quotaOf, type Role } from "./gas-policy.ts";
import { type Entry, readRoster, requireEntry, unixNow } from "./roster.ts";
import { isAdmitted, readMembership } from "./status.ts";
import type { Treasury } from "./treasury.ts";

/** The cost of one order, and the founder's balance, in wei. */
export interface GasSupply {
  readonly perOrder: bigint;
  readonly coin: bigint;
}

export async function readGasSupply(market: Market, founder: Address): Promise<GasSupply> {
  const [cost, { coin }] = await Promise.all([market.coinFor(ADVISED_ORDERS), market.funds(founder)]);
  return { perOrder: cost / BigInt(ADVISED_ORDERS), coin };
}

/** The error that tells the founder how much to send to its own key. */
export function founderShortError(lab: Lab, { perOrder, coin }: GasSupply): DekuperError {
  const lack = { account: lab.key.account.address, has: coin, needs: BigInt(MIN_FOUNDER_ORDERS) * perOrder };
  return lacksCoin(lab.network, "supply the lab with gas", lack);
}

interface Recipient {
  readonly address: Address;
  readonly role: Role;
}

export class Refills {
  readonly #treasury: Treasury;
  readonly #allowances: AllowanceTree;

  constructor(treasury: Treasury) {
    this.#treasury = treasury;
    this.#allowances = new AllowanceTree(treasury.market);
  }

  supply(): Promise<GasSupply> {
    return readGasSupply(this.#treasury.market, this.#treasury.lab.key.account.address);
  }

  /** Refills a member and its allowances, or a node and its owner. Takes the founder's key only if one of them is low. */
  async topUp(entry: Entry, supply: GasSupply, signal: AbortSignal): Promise<void> {
    for (const recipient of await this.#recipientsOf(entry))
      if ((await this.#ordersFor(recipient, entry.address, supply)) > 0)
        await this.#treasury.exclusively(signal, () => this.#refill(recipient, entry.address));
  }

  /** Decides again, because a removal or another refill may have had the key first. */
  async #refill(recipient: Recipient, entry: Address): Promise<void> {
    const { lab, market } = this.#treasury;
    const [{ roster, endorsed }, supply] = await Promise.all([readMembership(lab, market), this.supply()]);
    if (!isAdmitted(requireEntry(roster, entry), endorsed)) return;
    const orders = await this.#ordersFor(recipient, entry, supply);
    const transfer = { to: recipient.address, value: BigInt(orders) * supply.perOrder };
    if (orders > 0) await this.#treasury.payGas(entry, orders, transfer);
  }

  async #ordersFor({ address, role }: Recipient, entry: Address, supply: GasSupply): Promise<number> {
    const { folder, isEmbedded } = this.#treasury.lab;
    const { publicClient: client } = this.#treasury.market;
    const { perOrder, coin } = supply;
    if (perOrder === 0n) return 0;
    const has = Number((await client.getBalance({ address })) / perOrder);
    const quota = quotaOf(requireEntry(readRoster(folder), entry), isEmbedded, unixNow());
    const plan = planRefill({ role, isEmbedded, has, founderHas: Number(coin / perOrder), quota });
    if (plan === "founder-short") throw founderShortError(this.#treasury.lab, supply);
    // Code on an account could burn the founder's gas, which the cap does not count.
    return typeof plan === "number" && (await client.getCode({ address })) === undefined ? plan : 0;
  }

  /** An allowance without credits is left out: it is being funded or emptied, and its parent handles the gas. */
  async #recipientsOf({ address, kind, owner }: Entry): Promise<Recipient[]> {
    const own = { address, role: kind };
    if (owner !== undefined) return [own, { address: owner, role: "owner" }];
    const { publicClient, network } = this.#treasury.market;
    const escrow = { address: network.deployment.paymentEscrow, abi: paymentEscrowAbi };
    const open = await this.#allowances.open(address);
    const balances = await readMany<bigint>(
      publicClient,
      open.map((account) => ({ ...escrow, functionName: "balanceOf", args: [account] })),
    );
    const funded = open.filter((_, at) => balances[at] !== 0n);
    return [own, ...funded.map((account): Recipient => ({ address: account, role: "allowance" }))];
  }
}
