/**
 * Key-value stores in the app's IndexedDB database. Their methods never throw: a failed read finds nothing, and a failed
 * write is held in memory. The app therefore works in a browser whose storage is blocked or full. Callers that must not
 * act on incomplete data check `databaseProblem` first.
 */

import type { DekuperError } from "@dekuper/protocol";
import { type DatabaseSchema, openDatabase } from "./open-database.ts";
import { reportProblem } from "./storage-problems.ts";

const STORE_NAMES = ["drafts", "records", "runs", "endings", "histories", "results"] as const;
const dropAfterBackup = () => undefined;

/** The database schema. Raise its version for a new store, or if an older app would misread values, but not for a new field. */
const DATABASE_SCHEMA: DatabaseSchema = {
  name: "dekuper",
  // Version 3 adds `records` (see older-formats/run-stores.ts). The upgrade also stops tabs with an older app, which would otherwise
  // place orders in parallel with a supervisor.
  version: 3,
  stores: STORE_NAMES,
  migrations: {
    // Version 1 predates Dekuper 0.1.0. No node can serve its runs, so its data is only backed up.
    2: { drafts: dropAfterBackup, runs: dropAfterBackup, endings: dropAfterBackup, results: dropAfterBackup },
  },
};

/**
 * Opens an IndexedDB store, whose values may contain files, bytes and bigints. Data that the browser refuses to store is
 * held in memory until the page is closed.
 */
export function browserStore<Value>(name: (typeof STORE_NAMES)[number]) {
  const held = new Map<string, Value>();
  const ask = async <Result>(
    mode: IDBTransactionMode,
    request: (store: IDBObjectStore) => IDBRequest<Result>,
  ): Promise<Result> => awaitCommit(request((await getDatabase()).transaction(name, mode).objectStore(name)));
  return {
    get: async (key: string): Promise<Value | undefined> =>
      held.get(key) ?? (await ask("readonly", (store) => store.get(key)).catch(() => undefined)),
    all: async (): Promise<Value[]> => [
      ...held.values(),
      ...(await ask("readonly", (store) => store.getAll()).catch(() => [])),
    ],
    startingWith: async (prefix: string): Promise<Value[]> => [
      ...(await ask("readonly", (store) => store.getAll(prefixRange(prefix))).catch(() => [])),
      ...[...held].flatMap(([key, value]) => (key.startsWith(prefix) ? [value] : [])),
    ],
    keysStartingWith: async (prefix: string): Promise<string[]> =>
      (await ask("readonly", (store) => store.getAllKeys(prefixRange(prefix))).catch(() => [])).map(String),
    delete: async (key: string): Promise<void> => {
      held.delete(key);
      await ask("readwrite", (store) => store.delete(key)).catch(() => undefined); // blocked storage has nothing to delete
    },
    put: async (key: string, value: Value) => {
      await ask("readwrite", (store) => store.put(value, key)).then(
        () => held.delete(key),
        () => held.set(key, value), // storage is blocked or full
      );
    },
  };
}

export const prefixRange = (prefix: string): IDBKeyRange => IDBKeyRange.bound(prefix, `${prefix}\uffff`);

let database: Promise<IDBDatabase> | undefined;
let currentDatabaseError: DekuperError | undefined;

function getDatabase(): Promise<IDBDatabase> {
  database ??= openDatabase(DATABASE_SCHEMA, (found) => {
    currentDatabaseError = found;
    reportProblem("database", found);
  });
  return database;
}

/** Opens the database, and returns the error that prevents this app version from using the stored data, if any. */
export async function databaseProblem(): Promise<DekuperError | undefined> {
  await getDatabase().catch(() => undefined); // the app also works if storage is blocked
  return currentDatabaseError;
}

/** Resolves with a request's result after its transaction commits, since a full disk or a reload can undo it until then. */
export function awaitCommit<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const { transaction } = request;
    transaction?.addEventListener("complete", () => resolve(request.result));
    transaction?.addEventListener("abort", () => reject(transaction.error));
  });
}
