import { type Deployment, paymentEscrowAbi } from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import type { ChainReader } from "../chain/reader.ts";
import type { LeaseJournal } from "../journal/leases.ts";
import type { ReadPolicy } from "../peer/peer.ts";
import type { DiskRoom } from "../store/disk-room.ts";

/** How long to cache a balance, in milliseconds, and the maximum number of cached balances. */
const FRESH_MS = 3_000;
const MAX_REMEMBERED = 1_024;

/** Reads consumers' balances in the escrow. */
export class Accounts {
  private readonly reader: Pick<ChainReader, "read">;
  private readonly deployment: Pick<Deployment, "paymentEscrow">;
  private readonly clock: { now(): number };
  private readonly balances = new Map<Address, { readonly at: number; readonly balance: Promise<bigint> }>();

  constructor(
    reader: Pick<ChainReader, "read">,
    deployment: Pick<Deployment, "paymentEscrow">,
    clock: { now(): number },
  ) {
    this.reader = reader;
    this.deployment = deployment;
    this.clock = clock;
  }

  /** An account's free balance, token base units. Throws `RPC_UNAVAILABLE`. */
  freeOf(consumer: Address): Promise<bigint> {
    const account = getAddress(consumer);
    const at = this.clock.now();
    const known = this.balances.get(account);
    if (known !== undefined && at - known.at < FRESH_MS) return known.balance;
    const balance = this.reader.read((client) =>
      client.readContract({
        address: this.deployment.paymentEscrow,
        abi: paymentEscrowAbi,
        functionName: "balanceOf",
        args: [account],
      }),
    );
    balance.catch(() => this.balances.delete(account));
    this.balances.delete(account);
    this.balances.set(account, { at, balance });
    const [oldest] = this.balances.keys();
    if (this.balances.size > MAX_REMEMBERED && oldest !== undefined) this.balances.delete(oldest);
    return balance;
  }
}

/** Decides what consumers may read, and who is a customer. */
export function readPolicyOf(
  journal: Pick<LeaseJournal, "find" | "ofConsumer">,
  accounts: Accounts,
  room: Pick<DiskRoom, "grant">,
): ReadPolicy {
  return {
    consumerOf: (lease) => journal.find(lease)?.consumer,
    isCustomer: async (consumer) =>
      journal.ofConsumer(consumer).some(({ hiredAt }) => hiredAt !== undefined) ||
      (await accounts.freeOf(consumer)) > 0n,
    grant: (...upload) => room.grant(...upload),
  };
}
