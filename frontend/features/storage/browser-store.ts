import type { DekuperError } from "@dekuper/protocol";
import { type Layout, openDatabase } from "./open-database.ts";
import { reportProblem } from "./storage-problems.ts";

const stores = ["drafts", "records", "runs", "endings", "histories", "results"] as const;
const toBackupOnly = () => undefined;

/** An added field needs no new version. Raise it for a new store, or if an older app would misread the values. */
const LAYOUT: Layout = {
  name: "dekuper",
  // Version 3 adds `records`: see released-records.ts. It also ends the work of older tabs, which would hire beside a supervisor.
  version: 3,
  stores,
  migrations: {
    // Version 1 is older than release 0.1.0. No node can serve its runs.
    2: { drafts: toBackupOnly, runs: toBackupOnly, endings: toBackupOnly, results: toBackupOnly },
  },
};
/** Version of the stored data. */
export const VERSION = LAYOUT.version;

/**
 * Opens a store in IndexedDB, whose values may hold files, bytes and big numbers. Data that the browser refuses to
 * store is kept until the page is closed.
 */
export function browserStore<Value>(name: (typeof stores)[number]) {
  const held = new Map<string, Value>();
  const ask = async <Result>(
    mode: IDBTransactionMode,
    request: (store: IDBObjectStore) => IDBRequest<Result>,
  ): Promise<Result> => resultOf(request((await open()).transaction(name, mode).objectStore(name)));
  return {
    get: async (key: string): Promise<Value | undefined> =>
      held.get(key) ?? (await ask("readonly", (store) => store.get(key)).catch(() => undefined)),
    all: async (): Promise<Value[]> => [
      ...held.values(),
      ...(await ask("readonly", (store) => store.getAll()).catch(() => [])),
    ],
    startingWith: async (prefix: string): Promise<Value[]> => [
      ...(await ask("readonly", (store) => store.getAll(rangeOf(prefix))).catch(() => [])),
      ...[...held].flatMap(([key, value]) => (key.startsWith(prefix) ? [value] : [])),
    ],
    keysStartingWith: async (prefix: string): Promise<string[]> =>
      (await ask("readonly", (store) => store.getAllKeys(rangeOf(prefix))).catch(() => [])).map(String),
    delete: async (key: string): Promise<void> => {
      held.delete(key);
      await ask("readwrite", (store) => store.delete(key)).catch(() => undefined); // a blocked store holds nothing
    },
    put: async (key: string, value: Value) => {
      await ask("readwrite", (store) => store.put(value, key)).then(
        () => held.delete(key),
        () => held.set(key, value), // blocked or full
      );
    },
  };
}

const rangeOf = (prefix: string): IDBKeyRange => IDBKeyRange.bound(prefix, `${prefix}\uffff`);

let database: Promise<IDBDatabase> | undefined;
let problem: DekuperError | undefined;

function open(): Promise<IDBDatabase> {
  database ??= openDatabase(LAYOUT, (found) => {
    problem = found;
    reportProblem("database", found);
  });
  return database;
}

/** Opens the database. Returns why this app must not use the stored data, or undefined. */
export async function databaseProblem(): Promise<DekuperError | undefined> {
  await open().catch(() => undefined); // a browser that stores nothing is no problem
  return problem;
}

/** Waits for the commit, because a full disk or a reload can still undo a request that has succeeded. */
function resultOf<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const { transaction } = request;
    transaction?.addEventListener("complete", () => resolve(request.result));
    transaction?.addEventListener("abort", () => reject(transaction.error));
  });
}
