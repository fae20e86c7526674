/** Enough parallel transfers to fill a high-latency connection, but few enough to keep memory use low. */
export const PARALLEL_TRANSFERS = 4;

/** Returns a loader that prefetches the next few items in `names`. `drop` is called for each item that is no longer needed. */
export function readAhead<Name, Item>(
  names: Iterable<Name>,
  load: (name: Name) => Promise<Item>,
  drop: (item: Item) => void = () => undefined,
): (name: Name) => Promise<Item> {
  const order = [...new Set(names)];
  const places = new Map(order.map((name, place) => [name, place]));
  const loading = new Map<Name, Promise<Item>>();
  const begin = (name: Name) => {
    const item = loading.get(name) ?? load(name);
    item.catch(() => undefined); // the reader gets the error when it reaches this item
    loading.set(name, item);
    return item;
  };
  return (name) => {
    const place = places.get(name) ?? 0;
    for (const [other, old] of loading) {
      if ((places.get(other) ?? 0) >= place) continue;
      loading.delete(other);
      old.then(drop, () => undefined);
    }
    const item = begin(name);
    for (const next of order.slice(place + 1, place + PARALLEL_TRANSFERS)) begin(next);
    return item;
  };
}
