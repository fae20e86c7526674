/** A test, or `{ after }` for a whole suite or file. */
export interface Ends {
  after(work: () => unknown): void;
}

/**
 * Returns a store or database, keeps it open until the test ends, and then closes it. The garbage collector would close it
 * at any moment, and SQLite would then remove its `-wal` and `-shm` files under the test.
 */
export function closeAfter<Store extends { close(): unknown }>(t: Ends, store: Store): Store {
  t.after(() => store.close());
  return store;
}
