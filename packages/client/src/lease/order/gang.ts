/**
 * Gang scheduling across orders. Each launch prepares its own provider, and none is ordered until all are prepared and have a
 * quote. The lead is ordered last: the others end by themselves if it never comes, while it would go on without them.
 */

import { DekuperError } from "@dekuper/protocol";
import type { GangMember } from "./start-options.ts";

type Stage = "preparing" | "prepared" | "quoted" | "ordered";

export class Gang {
  readonly #stages: Stage[];
  readonly #signal: AbortSignal;
  readonly #waiters = new Set<() => void>();
  #isReleased = false;

  /** Member 0 is the lead. Abort the signal when any launch fails. */
  constructor(size: number, signal: AbortSignal) {
    this.#stages = Array.from({ length: size }, () => "preparing");
    this.#signal = signal;
    signal.addEventListener("abort", () => this.#wake(), { once: true });
  }

  member(at: number): GangMember {
    return {
      preparing: () => {
        // The others are billed by now, and another provider could take many minutes.
        if (this.#isReleased)
          throw new DekuperError("TRANSACTION_REVERTED", "Its order failed.", { retryable: true });
        this.#set(at, "preparing");
      },
      prepared: async () => {
        this.#set(at, "prepared");
        await this.#until(() => !this.#stages.includes("preparing"));
      },
      quoted: async () => {
        this.#set(at, "quoted");
        this.#isReleased ||= this.#stages.every((stage) => stage === "quoted");
        await this.#until(() => this.#isReleased || this.#stages.includes("preparing"));
        if (!this.#isReleased) return false;
        if (at === 0) await this.#until(() => this.#stages.slice(1).every((stage) => stage === "ordered"));
        return true;
      },
    };
  }

  /** Notes that a member's order is mined. */
  ordered(at: number): void {
    this.#set(at, "ordered");
  }

  #set(at: number, stage: Stage): void {
    this.#stages[at] = stage;
    this.#wake();
  }

  #wake(): void {
    for (const wake of this.#waiters) wake();
    this.#waiters.clear();
  }

  async #until(isTrue: () => boolean): Promise<void> {
    while (!this.#signal.aborted && !isTrue()) await new Promise<void>((wake) => this.#waiters.add(wake));
    this.#signal.throwIfAborted();
  }
}
