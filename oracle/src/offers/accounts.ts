import {
  allowanceRegistryAbi,
  type Deployment,
  isOpenAllowance,
  MAX_ALLOWANCE_DEPTH,
  paymentEscrowAbi,
  type Refusal,
} from "@dekuper/protocol";
import { type Address, getAddress, zeroAddress } from "viem";
import { type RpcSet, readAgreed } from "../chain/agreement.ts";
import type { LabRoster } from "../chain/lab-roster.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { AccessPolicy } from "../peers/peer.ts";
import type { DiskAllocator } from "../storage/disk/disk-capacity.ts";
import type { LeaseJournal } from "../storage/journal/leases.ts";

/** How long account data from the chain is cached. */
const CACHE_TTL_MS = 3_000;
const MAX_CACHE_ENTRIES = 1_024;

type ContractAddresses = Pick<Deployment, "paymentEscrow" | "taskRegistry" | "token" | "allowanceRegistry">;

/** Reads consumers' escrow balances, and decides which accounts may order. */
export class Accounts {
  private readonly reader: Pick<ChainReader, "read"> & RpcSet;
  private readonly deployment: ContractAddresses;
  private readonly clock: { now(): number };
  private readonly roster: Pick<LabRoster, "read"> | undefined;
  private readonly answers = new Map<string, { readonly at: number; readonly answer: Promise<unknown> }>();

  constructor(
    reader: Pick<ChainReader, "read"> & RpcSet,
    deployment: ContractAddresses,
    clock: { now(): number },
    roster?: Pick<LabRoster, "read">,
  ) {
    this.reader = reader;
    this.deployment = deployment;
    this.clock = clock;
    this.roster = roster;
  }

  /** Returns an account's available escrow balance, in token base units. Throws `RPC_UNAVAILABLE`. */
  freeOf(consumer: Address): Promise<bigint> {
    const account = getAddress(consumer);
    return this.cached(account, () =>
      this.reader.read((client) =>
        client.readContract({
          address: this.deployment.paymentEscrow,
          abi: paymentEscrowAbi,
          functionName: "balanceOf",
          args: [account],
        }),
      ),
    );
  }

  /**
   * Returns why an account may not order or extend. Both take the node's signature, so nobody can bypass this on the chain. In a
   * lab, `consumers` narrows the members down. Throws `RPC_UNAVAILABLE`.
   */
  async refusalOf(
    consumer: Address,
    consumers: readonly Address[] | undefined,
  ): Promise<Refusal | undefined> {
    if (!(await this.isMember(consumer))) return { reason: "not-member" };
    return (await this.isServed(consumer, consumers)) ? undefined : { reason: "not-served" };
  }

  /**
   * Tells whether an account is on the `consumers` allowlist, or descends from such an account through open allowances. Without an
   * allowlist, every account is served. Throws `RPC_UNAVAILABLE`.
   */
  async isServed(consumer: Address, consumers: readonly Address[] | undefined): Promise<boolean> {
    if (consumers === undefined || consumers.includes(consumer)) return true;
    return this.cached(`served ${consumer}`, () => this.isAllowanceOf(consumer, consumers));
  }

  /**
   * Returns the member of the lab, or else the account among `consumers`, from which an allowance descends. Any other account
   * stands for itself. Throws `RPC_UNAVAILABLE`.
   */
  async memberOf(consumer: Address, consumers: readonly Address[] | undefined): Promise<Address> {
    const members = this.roster ? (await this.roster.read()).members : (consumers ?? []);
    const { allowanceRegistry: address } = this.deployment;
    let account = getAddress(consumer);
    for (let depth = 0; address && depth < MAX_ALLOWANCE_DEPTH && !members.includes(account); depth++) {
      const [parent] = await this.reader.read((client) =>
        client.readContract({ address, abi: allowanceRegistryAbi, functionName: "records", args: [account] }),
      );
      if (parent === zeroAddress) break;
      account = parent;
    }
    if (members.includes(account)) return account;
    // The voucher of an early allowance can only be checked against a given parent.
    for (const member of members) if (await this.isAllowanceOf(account, [member])) return member;
    return consumer;
  }

  private async isMember(consumer: Address): Promise<boolean> {
    const { roster } = this;
    if (roster === undefined) return true;
    const account = getAddress(consumer);
    return this.cached(`member ${account}`, async () => {
      const { members, formerMembers } = await roster.read();
      return (
        members.includes(account) ||
        (!formerMembers.includes(account) && this.isAllowanceOf(account, members))
      );
    });
  }

  private isAllowanceOf(account: Address, parents: readonly Address[]): Promise<boolean> {
    return readAgreed(this.reader, {
      what: "whose allowance this account is",
      read: (client) => isOpenAllowance(client, this.deployment, account, parents),
    });
  }

  private cached<Answer>(name: string, read: () => Promise<Answer>): Promise<Answer> {
    const at = this.clock.now();
    const known = this.answers.get(name);
    if (known !== undefined && at - known.at < CACHE_TTL_MS) return known.answer as Promise<Answer>;
    const answer = read();
    answer.catch(() => this.answers.delete(name));
    this.answers.delete(name);
    this.answers.set(name, { at, answer });
    const [oldest] = this.answers.keys();
    if (this.answers.size > MAX_CACHE_ENTRIES && oldest !== undefined) this.answers.delete(oldest);
    return answer;
  }
}

/** Creates the policy for what consumers may read and upload. A customer is a consumer with a lease here or an escrow balance. */
export function createAccessPolicy(
  journal: Pick<LeaseJournal, "find" | "hasOrdered">,
  accounts: Accounts,
  allocator: Pick<DiskAllocator, "grant">,
): AccessPolicy {
  return {
    consumerOf: (lease) => journal.find(lease)?.consumer,
    isCustomer: async (consumer) => journal.hasOrdered(consumer) || (await accounts.freeOf(consumer)) > 0n,
    grant: (...upload) => allocator.grant(...upload),
  };
}
