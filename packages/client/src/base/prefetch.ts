/** Works ahead on a list of chunks, as far as a transfer's window allows. This is what bounds a transfer's memory. */

import { type TransferWindow, weightOf } from "./transfer-window.ts";

export interface Lookahead<Item> {
  readonly window: Pick<TransferWindow, "aheadBytes">;
  readonly sizeOf: (item: Item) => number;
}

/**
 * Starts `work` for the items in their order, and waits for all of them. After a failure it starts no more, aborts the
 * signal that it gave to the others, and throws once they have ended.
 */
export async function workAhead<Item>(
  items: Iterable<Item>,
  { window, sizeOf }: Lookahead<Item>,
  work: (item: Item, failed: AbortSignal) => Promise<void>,
): Promise<void> {
  const running = new Set<AbortController>();
  let failure: { readonly error: unknown } | undefined;
  let held = 0;
  let wake = (): void => undefined;
  const nextEnd = (): Promise<void> =>
    new Promise((resolve) => {
      wake = resolve;
    });
  for (const item of items) {
    const weight = weightOf(sizeOf(item));
    while (running.size > 0 && held + weight > window.aheadBytes) await nextEnd();
    if (failure !== undefined) break;
    const own = new AbortController();
    running.add(own);
    held += weight;
    void work(item, own.signal)
      .catch((error: unknown) => {
        failure ??= { error };
        for (const other of running) other.abort(failure.error);
      })
      .finally(() => {
        running.delete(own);
        held -= weight;
        wake();
      });
  }
  while (running.size > 0) await nextEnd();
  if (failure !== undefined) throw failure.error;
}

/** Prefetches items that are read in a known order. The reader may skip some, and an item may occur several times. */
export class ReadAhead<Name, Item> {
  readonly #order: readonly Name[];
  readonly #lookahead: Lookahead<Name>;
  readonly #load: (name: Name, dropped: AbortSignal) => Promise<Item>;
  readonly #drop: (item: Item) => void;
  /** `last` is the item's last position in the part of the order that is loaded. */
  readonly #loading = new Map<Name, { item: Promise<Item>; dropped: AbortController; last: number }>();
  #position = 0;
  #loadedUntil = 0;
  #held = 0;

  /** `drop` is called for each item that is no longer needed. */
  constructor(
    names: readonly Name[],
    lookahead: Lookahead<Name>,
    load: (name: Name, dropped: AbortSignal) => Promise<Item>,
    drop: (item: Item) => void,
  ) {
    this.#order = names.filter((name, at) => name !== names[at - 1]);
    this.#lookahead = lookahead;
    this.#load = load;
    this.#drop = drop;
  }

  /** Returns the current item or a later one, and drops those before it. */
  get(name: Name): Promise<Item> {
    const position = this.#order.indexOf(name, this.#position);
    if (position === -1) throw new RangeError("An item was read out of order.");
    if (position > this.#position)
      for (const [other, { last }] of this.#loading)
        if (last < position && other !== name) this.#forget(other);
    this.#position = position;
    const item = this.#begin(position);
    const { window, sizeOf } = this.#lookahead;
    for (let at = Math.max(this.#loadedUntil, position + 1); at < this.#order.length; at++) {
      const next = this.#order[at] as Name;
      if (!this.#loading.has(next) && this.#held + weightOf(sizeOf(next)) > window.aheadBytes) break;
      void this.#begin(at);
      this.#loadedUntil = at + 1;
    }
    return item;
  }

  /** Drops all items, and cancels those that have not begun. */
  close(): void {
    for (const name of this.#loading.keys()) this.#forget(name);
  }

  #begin(position: number): Promise<Item> {
    const name = this.#order[position] as Name;
    const known = this.#loading.get(name);
    if (known !== undefined) {
      known.last = Math.max(known.last, position);
      return known.item;
    }
    const dropped = new AbortController();
    const item = this.#load(name, dropped.signal);
    item.catch(() => undefined); // the reader gets the error when it reaches this item
    this.#loading.set(name, { item, dropped, last: position });
    this.#held += weightOf(this.#lookahead.sizeOf(name));
    return item;
  }

  #forget(name: Name): void {
    const known = this.#loading.get(name);
    this.#loading.delete(name);
    this.#held -= weightOf(this.#lookahead.sizeOf(name));
    known?.dropped.abort();
    known?.item.then(this.#drop, () => undefined);
  }
}
