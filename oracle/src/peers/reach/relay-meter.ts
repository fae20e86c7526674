import { FREE_RELAY_BYTES } from "@dekuper/protocol";
import type { Stream } from "@libp2p/interface";
import { TokenBuckets } from "../limits/token-buckets.ts";
import type { IncrementPeerCounter } from "../options.ts";

const FREE_QUOTA_REFILL_SECONDS = 600;
const DAY_SECONDS = 86_400;
const SHARED_QUOTA_KEY = "";

/** Limits relayed traffic. Each host gets a small free quota, and customers also share a daily quota that the provider sets. */
export class RelayMeter {
  private readonly free = new TokenBuckets({
    burst: FREE_RELAY_BYTES,
    perSecond: FREE_RELAY_BYTES / FREE_QUOTA_REFILL_SECONDS,
  });
  private readonly offered: TokenBuckets;
  private readonly count: IncrementPeerCounter;

  constructor(bytesPerDay: number, count: IncrementPeerCounter) {
    this.offered = new TokenBuckets({ burst: bytesPerDay, perSecond: bytesPerDay / DAY_SECONDS });
    this.count = count;
  }

  bytesLeft(host: string, isCustomer: boolean): number {
    return Math.floor(this.free.level(host) + (isCustomer ? this.offered.level(SHARED_QUOTA_KEY) : 0));
  }

  /** Counts a relayed connection's traffic in both directions, and closes it when the caller's quota runs out. */
  watch(circuit: Stream, host: string, isCustomer: () => boolean): void {
    const charge = (bytes: number) => {
      // Charge the shared daily quota first, so that file transfers leave the free quota for orders and logs.
      const wait =
        (isCustomer() ? this.offered.take(SHARED_QUOTA_KEY, bytes) : undefined) ??
        this.free.take(host, bytes);
      if (wait !== undefined) return this.count("relayed_bytes", bytes);
      this.count("circuits_cut");
      circuit.abort(new Error("The relay's allowance is used up."));
    };
    const send = circuit.send.bind(circuit);
    circuit.send = (data) => {
      charge(data.byteLength);
      return send(data);
    };
    circuit.addEventListener("message", ({ data }) => charge(data.byteLength));
  }
}
