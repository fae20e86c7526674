/** Remembers which orders of other machines need no further question, so that a listing asks only about what is live. */

import { tryParseJson } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { LogStore } from "../../chain/log-cache.ts";

/**
 * - `single`: it is over, and is one run without a group, which needs no record
 * - `recorded`: it is over, and all its jobs have their final records
 * - a number: its node did not answer, and is asked again at this Unix time
 */
export type AskedState = "single" | "recorded" | number;

/** A cache: if it is lost, the nodes are asked again. */
export class AskedOrders {
  readonly #store: LogStore | undefined;
  readonly #states = new Map<Address, Map<Hex, AskedState>>();

  constructor(store: LogStore | undefined) {
    this.#store = store;
  }

  /** Returns the states of a key's orders. Change them in place, and `save`. */
  async of(consumer: Address): Promise<Map<Hex, AskedState>> {
    const known = this.#states.get(consumer);
    if (known !== undefined) return known;
    const text = await this.#store?.load(nameOf(consumer)).catch(() => undefined); // the nodes are asked again
    const stored = tryParseJson<Record<Hex, AskedState>>(text ?? "") ?? {};
    const states = new Map(Object.entries(stored) as [Hex, AskedState][]);
    this.#states.set(consumer, states);
    return states;
  }

  async save(consumer: Address): Promise<void> {
    const text = JSON.stringify(Object.fromEntries(await this.of(consumer)));
    await this.#store?.save(nameOf(consumer), text).catch(() => undefined); // that only slows the next listing
  }
}

const nameOf = (consumer: Address): string => `asked-${consumer.toLowerCase()}`;
