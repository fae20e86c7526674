import { DekuperError, type Deployment, endorsementRegistryAbi } from "@dekuper/protocol";
import { type Address, type PublicClient, zeroAddress } from "viem";
import { type RpcSet, readAgreed } from "./agreement.ts";

/** `Status.Active` in the contract. */
const ACTIVE = 1;
const PAGE_ROWS = 200n;

/** Whom a lab's founder endorses. */
export interface Roster {
  /** Includes the founder. */
  readonly members: readonly Address[];
  readonly formerMembers: readonly Address[];
  readonly nodes: readonly Address[];
}

/** Reads a lab's members and nodes from the chain. While that is down, `latest` keeps the last answer. */
export class LabRoster {
  latest: Roster = { members: [], formerMembers: [], nodes: [] };
  private readonly rpcs: RpcSet;
  private readonly registry: Address;
  private readonly founder: Address;
  private reading: Promise<Roster> | undefined;

  /** Throws `CONFIG_INVALID`. */
  constructor(
    rpcs: RpcSet,
    { endorsementRegistry }: Pick<Deployment, "endorsementRegistry">,
    founder: Address,
  ) {
    if (endorsementRegistry === undefined)
      throw new DekuperError("CONFIG_INVALID", "network: a lab needs deployment.endorsementRegistry.");
    this.rpcs = rpcs;
    this.registry = endorsementRegistry;
    this.founder = founder;
  }

  /** Concurrent callers share one read. Throws `RPC_UNAVAILABLE`. */
  async read(): Promise<Roster> {
    this.reading ??= readAgreed(this.rpcs, {
      what: "who belongs to the lab",
      read: (client) => this.readFrom(client),
    }).finally(() => {
      this.reading = undefined;
    });
    this.latest = await this.reading;
    return this.latest;
  }

  private async readFrom(client: PublicClient): Promise<Roster> {
    const roster: Record<keyof Roster, Address[]> = { members: [this.founder], formerMembers: [], nodes: [] };
    for (let first = 0n; ; first += PAGE_ROWS) {
      const [rows, total] = await client.readContract({
        address: this.registry,
        abi: endorsementRegistryAbi,
        functionName: "listByEndorser",
        args: [this.founder, first, PAGE_ROWS],
      });
      for (const { subject, status, entry } of rows) {
        if (entry.owner === zeroAddress)
          roster[status === ACTIVE ? "members" : "formerMembers"].push(subject);
        else if (status === ACTIVE) roster.nodes.push(subject);
      }
      if (first + PAGE_ROWS >= total) return roster;
    }
  }
}
