import { DekuperError, type Digest, type LeaseRef } from "@dekuper/protocol";
import type { Address } from "viem";
import type { BlobStore } from "../store/blob-store.ts";
import type { ReadPolicy } from "./peer.ts";

/** Decides which parts a consumer may upload and download, over TLS and libp2p. */
export class PartDesk {
  private readonly store: BlobStore;
  readonly policy: ReadPolicy;

  constructor(store: BlobStore, policy: ReadPolicy) {
    this.store = store;
    this.policy = policy;
  }

  /** Throws `INSUFFICIENT_FUNDS` for a consumer who has no money here. */
  async requireCustomer(consumer: Address | undefined): Promise<Address> {
    if (consumer !== undefined && (await this.policy.isCustomer(consumer))) return consumer;
    throw new DekuperError(
      "INSUFFICIENT_FUNDS",
      `The node stores nothing for ${consumer}: it has no free balance.`,
    );
  }

  /** Assigns an existing part to a lease. Returns false if the node lacks it, so that the client must send it. */
  async offer(consumer: Address, lease: LeaseRef, name: Digest): Promise<boolean> {
    if (!(await this.store.has(name))) return false;
    this.given(consumer, lease, name);
    return true;
  }

  /** Records that a lease's part is on disk. Throws `NOT_FOUND` if the lease belongs to another consumer. */
  given(consumer: Address, lease: LeaseRef, name: Digest): void {
    this.policy.onPart(lease, name, consumer);
  }

  /** Checks that a part belongs to an output that another node may read. Throws `BLOB_NOT_FOUND`. */
  requireOutput(tree: Digest, name: Digest): void {
    if (!this.policy.isOutput(tree, name))
      throw new DekuperError("BLOB_NOT_FOUND", `This node has no part ${name} of the output ${tree}.`);
  }

  /** Checks that a consumer may read a part. Throws `BLOB_NOT_FOUND` for other consumers' parts, as if they did not exist. */
  requireReader(consumer: Address | undefined, name: Digest): Address {
    if (consumer !== undefined && this.policy.readerOf(name) === consumer) return consumer;
    throw new DekuperError("BLOB_NOT_FOUND", `This node has no part ${name} of this consumer's.`);
  }
}
