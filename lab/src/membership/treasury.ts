/**
 * Sends the founder's transactions. The server and the commands share that key, so they take turns under a file lock.
 *
 * A payment happens exactly once, wherever its process is killed: each transaction's hash is in the roster before it is
 * broadcast, and the next holder of the lock finds out what became of it before sending anything else.
 */

import { createMarket } from "@dekuper/client";
import { AS_STEP, findReceipt, senderOf, sendTransfer } from "@dekuper/client/internal/account";
import { chainError, type Market, walletClientOf } from "@dekuper/client/internal/market";
import { paymentFolder, withFileLock } from "@dekuper/client/node/internal/storage";
import { type Address, BaseError, keccak256, type LocalAccount } from "viem";
import type { Lab } from "../founder/lab-folder.ts";
import { recentRefills } from "./gas-policy.ts";
import { editRoster, locksFolder, type Payment, readRoster, requireEntry, unixNow } from "./roster.ts";

export class Treasury {
  readonly lab: Lab;
  /** Signs as the founder. Send with it only inside `exclusively`. */
  readonly market: Market;
  #paying: Omit<Payment, "hashes"> | undefined;

  constructor(lab: Lab) {
    const { ownNetwork: network, key, folder } = lab;
    const signTransaction: LocalAccount["signTransaction"] = async (transaction, options) => {
      const signed = await key.account.signTransaction(transaction, options);
      const paying = this.#paying;
      // Approvals, and the empty transactions that cancel stuck ones, pay nobody.
      const pays = transaction.to === network.deployment.paymentEscrow || Boolean(transaction.value);
      if (paying !== undefined && pays)
        await editRoster(folder, (roster) => {
          roster.payment = { ...paying, hashes: [...(roster.payment?.hashes ?? []), keccak256(signed)] };
        });
      return signed;
    };
    this.lab = lab;
    this.market = createMarket({
      network,
      wallet: walletClientOf(network, { ...key.account, signTransaction }),
      paymentStore: paymentFolder(locksFolder(folder)),
    });
  }

  /** Runs `work` while no other process uses the key, and none of its transactions is in flight. */
  exclusively<Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
    return withFileLock(locksFolder(this.lab.folder), "founder's key", signal, async () => {
      signal.throwIfAborted();
      await this.#recover();
      return work();
    }).catch((error: unknown) => {
      throw error instanceof BaseError
        ? chainError(error, "use the lab's chain", this.market.network)
        : error;
    });
  }

  /** Issues credits into a member's balance, and deducts them from what it is owed. */
  async payCredits(member: Address, credits: bigint): Promise<void> {
    const { address } = this.lab.key.account;
    const { tokens } = await this.market.funds(address);
    if (tokens < credits) await this.market.issue(credits - tokens, address);
    await this.#pay({ entry: member, credits: String(credits), orders: 0 }, () =>
      this.market.deposit(credits, { ...AS_STEP, to: member }),
    );
  }

  /** Sends `value` wei, and counts it against an entry's cap. */
  payGas(entry: Address, orders: number, transfer: { to: Address; value: bigint }): Promise<void> {
    return this.#pay({ entry, credits: "0", orders }, () =>
      sendTransfer(senderOf(this.market), "send gas", transfer),
    );
  }

  async #pay(payment: Omit<Payment, "hashes">, send: () => Promise<unknown>): Promise<void> {
    this.#paying = payment;
    try {
      await send();
    } finally {
      this.#paying = undefined;
    }
    await this.#settle(true);
  }

  async #recover(): Promise<void> {
    const { publicClient: client } = this.market;
    const { address } = this.lab.key.account;
    const { payment } = readRoster(this.lab.folder);
    const [mined, sent] = await Promise.all([
      client.getTransactionCount({ address }),
      client.getTransactionCount({ address, blockTag: "pending" }),
    ]);
    if (payment === undefined && sent <= mined) return;
    // This takes either the nonce of the doubtful transaction or a later one. Once it is mined, the outcome is final.
    await sendTransfer(senderOf(this.market), "settle an interrupted transaction", {
      to: address,
      value: 0n,
    });
    const receipts = await Promise.all((payment?.hashes ?? []).map((hash) => findReceipt(client, hash)));
    await this.#settle(receipts.some((receipt) => receipt?.status === "success"));
  }

  #settle(isPaid: boolean): Promise<void> {
    return editRoster(this.lab.folder, (roster) => {
      const { payment } = roster;
      roster.payment = undefined;
      if (payment === undefined || !isPaid) return;
      const [entry, at] = [requireEntry(roster, payment.entry), unixNow()];
      entry.owed = String(BigInt(entry.owed) - BigInt(payment.credits));
      if (payment.orders > 0)
        entry.refills = [...recentRefills(entry.refills, at), { at, orders: payment.orders }];
    });
  }
}
