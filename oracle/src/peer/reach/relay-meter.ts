import { FREE_RELAY_BYTES } from "@dekuper/protocol";
import type { Stream } from "@libp2p/interface";
import { TokenBuckets } from "../limits/token-buckets.ts";
import type { CountPeer } from "../options.ts";

const FREE_SECONDS = 600;
const DAY_SECONDS = 86_400;
const EVERYBODY = "";

/** Limits what this node relays: a little for each host, and beyond that the owner's daily amount, which all customers share. */
export class RelayMeter {
  private readonly free = new TokenBuckets({
    burst: FREE_RELAY_BYTES,
    perSecond: FREE_RELAY_BYTES / FREE_SECONDS,
  });
  private readonly offered: TokenBuckets;
  private readonly count: CountPeer;

  constructor(bytesPerDay: number, count: CountPeer) {
    this.offered = new TokenBuckets({ burst: bytesPerDay, perSecond: bytesPerDay / DAY_SECONDS });
    this.count = count;
  }

  bytesLeft(host: string, isCustomer: boolean): number {
    return Math.floor(this.free.level(host) + (isCustomer ? this.offered.level(EVERYBODY) : 0));
  }

  /** Counts both directions of a circuit, and ends it when nothing is left for its caller. */
  watch(circuit: Stream, host: string, isCustomer: () => boolean): void {
    const charge = (bytes: number) => {
      // The owner's amount goes first, so that files leave the free one to orders and logs.
      const wait =
        (isCustomer() ? this.offered.take(EVERYBODY, bytes) : undefined) ?? this.free.take(host, bytes);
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
