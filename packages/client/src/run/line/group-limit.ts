import type { Hex } from "viem";
import { type RunRecord, runOf } from "../record.ts";

interface Member {
  readonly id: Hex;
  readonly number: number;
}

/**
 * Decides which members of a group may launch within its `maxParallel`. It counts those that other processes supervise too.
 * Members start in the order of their numbers, so the processes agree without a lock.
 */
export class GroupLimit {
  readonly #revisions = new Map<Hex, number>();
  readonly #ordered = new Set<Hex>();
  #waiting = new Map<Hex, Member>();
  #highest = 0;
  #isSorted = true;

  /** Takes note of a member's state. Returns true if that may let another member launch. */
  note(record: RunRecord): boolean {
    const { id, revision, end, trial } = record;
    if (revision < (this.#revisions.get(id) ?? 0)) return false;
    this.#revisions.set(id, revision);
    if (end !== undefined) return [this.#ordered.delete(id), this.#waiting.delete(id)].includes(true);
    if (runOf(record) !== undefined) {
      this.#ordered.add(id);
      this.#waiting.delete(id);
    } else if (!this.#waiting.has(id)) {
      const number = trial?.number ?? 0;
      this.#ordered.delete(id);
      this.#waiting.set(id, { id, number });
      this.#isSorted &&= number >= this.#highest;
      this.#highest = Math.max(this.#highest, number);
    }
    return false;
  }

  /** Returns the waiting members that may launch beside those which are `launching` in this process, if they are `among` some. */
  admitted(maxParallel: number, launching: readonly Hex[], among?: ReadonlySet<Hex>): Set<Hex> {
    const own = launching.filter((id) => this.#waiting.has(id));
    const free = maxParallel - this.#ordered.size - own.length;
    const admitted = new Set<Hex>();
    for (const id of this.#inOrder()) {
      if (admitted.size >= free) break;
      if (!own.includes(id) && among?.has(id) !== false) admitted.add(id);
    }
    return admitted;
  }

  /** Returns the members whose end may free a slot. */
  holders(maxParallel: number): Hex[] {
    return [...this.#ordered, ...this.admitted(maxParallel, [])];
  }

  #inOrder(): Iterable<Hex> {
    if (!this.#isSorted)
      this.#waiting = new Map([...this.#waiting].sort(([, one], [, other]) => one.number - other.number));
    this.#isSorted = true;
    return this.#waiting.keys();
  }
}
