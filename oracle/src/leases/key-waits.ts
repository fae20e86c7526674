import type { LeaseRef } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";

/**
 * Tracks when there was last a reason to expect an ordered lease's key: when this process first saw the order, or when the
 * consumer said that it is still waiting for its own RPC to show it. A restart of the daemon thus gives the consumer time to
 * reconnect. Once the key is here, each request for the status counts, because that consumer would replace a missing provider.
 */
export class KeyWaits {
  readonly #clock: Pick<Clock, "now">;
  readonly #expectedAt = new Map<string, number>();

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
  }

  /** Notes that the consumer is going to send the key. */
  renew(lease: LeaseRef): void {
    if (this.#expectedAt.has(leaseName(lease))) this.#expectedAt.set(leaseName(lease), this.#clock.now());
  }

  /** Returns the seconds since the lease's first call of this method, or since its last renewal. */
  silentFor(lease: LeaseRef): number {
    const now = this.#clock.now();
    const since = this.#expectedAt.get(leaseName(lease)) ?? now;
    this.#expectedAt.set(leaseName(lease), since);
    return (now - since) / 1000;
  }

  forget(lease: LeaseRef): void {
    this.#expectedAt.delete(leaseName(lease));
  }
}
