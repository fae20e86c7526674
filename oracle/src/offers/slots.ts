import { type Deployment, type Envelope, type LeaseRef, taskRegistryAbi } from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../base/lease-name.ts";
import type { ChainReader } from "../chain/reader.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { ResourceDemand } from "./plan/demand.ts";
import { chooseNonceSlot, type LiveQuote, type OfferContext } from "./plan/quote.ts";

/** A quote's nonce has a counter in this many low bits, and its slot in the bits above. */
const NONCE_COUNTER_BITS = 64n;
/** How long a quote counts as usable after its expiry, in seconds, because blocks may be late. */
const QUOTE_EXPIRY_GRACE_SECONDS = 60;

export interface QuoteNonceAllocatorDeps {
  readonly reader: Pick<ChainReader, "read" | "now">;
  readonly deployment: Pick<Deployment, "taskRegistry">;
  readonly node: Address;
  readonly journal: Pick<LeaseJournal, "live">;
}

/**
 * Assigns each quote a nonce, which consists of a slot and that slot's counter. The first order to use a nonce invalidates
 * all other quotes that share it.
 */
export class QuoteNonceAllocator {
  private readonly deps: QuoteNonceAllocatorDeps;
  /** Quotes that have a slot, but whose nonce is still being read from the chain. */
  private readonly choosing = new Map<string, LiveQuote>();

  constructor(deps: QuoteNonceAllocatorDeps) {
    this.deps = deps;
  }

  /**
   * Chooses a nonce and passes it to `record`, which must save the quote to the state database synchronously. Throws
   * `RPC_UNAVAILABLE` if the slot's counter cannot be read.
   */
  async choose<Result>(
    lease: LeaseRef &
      Pick<ResourceDemand, "pools"> & { readonly envelope: ResourceDemand & Pick<Envelope, "group"> },
    room: Pick<OfferContext, "free" | "owed">,
    record: (nonce: bigint) => Result,
  ): Promise<Result> {
    const { resources, workers, group } = lease.envelope;
    const name = leaseName(lease);
    const need = { resources, workers, pools: lease.pools, groupId: group?.id };
    const slot = chooseNonceSlot(need, room, this.liveBut(name));
    this.choosing.set(name, { slot, ...need });
    try {
      // The contract returns the complete nonce, with the slot and its counter combined.
      const nonce = await this.deps.reader.read((client) =>
        client.readContract({
          address: this.deps.deployment.taskRegistry,
          abi: taskRegistryAbi,
          functionName: "nonces",
          args: [this.deps.node, slot],
        }),
      );
      return record(nonce);
    } finally {
      this.choosing.delete(name);
    }
  }

  /** Returns the quotes that can still be used, except the one for the lease `name`. */
  private liveBut(name: string): LiveQuote[] {
    const now = this.deps.reader.now();
    const isLive = ({ steps, quote }: LeaseRecord) =>
      !steps.has("hired") && quote !== undefined && quote.expiry + QUOTE_EXPIRY_GRACE_SECONDS >= now;
    const quotes = new Map(this.choosing);
    for (const record of this.deps.journal.live())
      if (isLive(record) && !quotes.has(leaseName(record)))
        quotes.set(leaseName(record), {
          slot: (record.quote?.nonce ?? 0n) >> NONCE_COUNTER_BITS,
          resources: record.envelope.resources,
          workers: record.envelope.workers,
          pools: record.pools,
          groupId: record.envelope.group?.id,
        });
    quotes.delete(name);
    return [...quotes.values()];
  }
}
