import { MIN_SECONDS } from "@dekuper/protocol";
import type { Pod } from "./pod.ts";
import type { Provider } from "./provider.ts";
import { short } from "./world.ts";

/** Checks that a lease without its key is billed only for its minimum, and for the time in which nobody could end it. */
export class IdleLeases {
  readonly #provider: Provider;
  readonly #idleSeconds = new Map<Pod, number>();
  #checkedAt = 0;

  constructor(provider: Provider) {
    this.#provider = provider;
  }

  check(): void {
    const { world, chain, pods } = this.#provider;
    for (const pod of pods.values()) {
      const { lease } = pod;
      if (lease === undefined || !chain.isPaid(lease) || pod.round !== undefined || this.#isExcused(pod))
        continue;
      const before = this.#idleSeconds.get(pod) ?? 0;
      // The clock moves in coarse steps, so this judges the time up to the previous check.
      if (before > MIN_SECONDS)
        world.fail("no lease idles", `Lease ${short(pod.taskId)} has waited ${before} s for its key.`);
      this.#idleSeconds.set(pod, before + world.now - Math.max(this.#checkedAt, lease.orderedAt));
    }
    this.#checkedAt = world.now;
  }

  /** Tells whether the process that sent the order is waiting for the chain, or whether it and the provider are both gone. */
  #isExcused({ taskId }: Pod): boolean {
    const { world, chain, state } = this.#provider;
    const sender = chain.senders.get(taskId);
    if (!sender?.isAlive || sender.interrupt.signal.aborted) return state !== "up";
    return world.now < Math.max(chain.outageUntil, sender.outageUntil, sender.delayedUntil);
  }
}
