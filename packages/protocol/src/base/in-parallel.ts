/** Runs `work` on each item, with up to `most` calls in flight. After a failure it starts no more, and throws the first error. */
export async function inParallel<Item>(
  items: Iterable<Item>,
  most: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const left = toGenerator(items); // a failing loop closes this iterator, which ends the other loops
  const lane = async () => {
    for (const item of left) await work(item);
  };
  const lanes = await Promise.allSettled(Array.from({ length: most }, lane));
  const failure = lanes.find((result) => result.status === "rejected");
  if (failure !== undefined) throw failure.reason;
}

function* toGenerator<Item>(items: Iterable<Item>): Generator<Item> {
  yield* items;
}
