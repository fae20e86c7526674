import type { Deployment, LeaseRef } from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../base/lease-name.ts";
import { type ActiveLease, type ChainLease, readLeases } from "../chain/leases.ts";
import type { NewLeaseWatcher } from "../chain/new-leases.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { LeaseJournal } from "../storage/journal/leases.ts";

export interface ChainViewDeps {
  readonly deployment: Deployment;
  readonly revision: number;
  readonly node: Address;
  readonly reader: ChainReader;
  readonly newLeases: Pick<NewLeaseWatcher, "look">;
  readonly journal: Pick<LeaseJournal, "live" | "find">;
}

const UNKNOWN_LEASE_STATE: ChainLease = { kind: "unknown" };

/** Reads the on-chain state of every lease in the journal, and finds orders for this node that the journal lacks. */
export class ChainView {
  private readonly deps: ChainViewDeps;
  private leases: ReadonlyMap<string, ChainLease> = new Map();
  private readonly terms = new Map<string, ActiveLease>();
  private readonly strange = new Map<string, LeaseRef>();

  constructor(deps: ChainViewDeps) {
    this.deps = deps;
  }

  /** Refreshes the state of all leases from the chain. */
  async look(): Promise<void> {
    const { reader, deployment, revision, node, journal } = this.deps;
    const wanted = [...journal.live(), ...this.strange.values()];
    const isReadable = await reader.look();
    const found =
      isReadable && wanted.length > 0 ? await readLeases(reader, deployment, node, wanted, revision) : [];
    this.leases = new Map(
      wanted.map((lease, index) => [leaseName(lease), found[index] ?? UNKNOWN_LEASE_STATE]),
    );
    for (const [key, lease] of this.leases) if (lease.kind === "hired") this.terms.set(key, lease);
  }

  /** Tells whether there is no lease to read. */
  get isEmpty(): boolean {
    return this.strange.size === 0 && this.deps.journal.live().length === 0;
  }

  of(lease: LeaseRef): ChainLease {
    return this.leases.get(leaseName(lease)) ?? UNKNOWN_LEASE_STATE;
  }

  /** Returns the newest known terms of a lease, even while the chain cannot be read. */
  termsOf(lease: LeaseRef): ActiveLease | undefined {
    return this.terms.get(leaseName(lease));
  }

  /**
   * Returns the leases that are active on the chain but missing from the journal, because a stolen key signed them or the
   * state folder was lost. With `isSearching`, it also scans the chain for new ones. Throws RPC errors.
   */
  async strangers(isSearching: boolean): Promise<readonly LeaseRef[]> {
    const { journal, newLeases } = this.deps;
    for (const lease of isSearching ? await newLeases.look() : [])
      if (journal.find(lease) === undefined) this.strange.set(leaseName(lease), lease);
    for (const [key, lease] of this.strange) if (this.of(lease).kind === "over") this.strange.delete(key);
    return [...this.strange.values()].filter((lease) => this.of(lease).kind === "hired");
  }

  forget(lease: LeaseRef): void {
    this.terms.delete(leaseName(lease));
  }
}
