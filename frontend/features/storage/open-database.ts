/**
 * Opens and migrates an IndexedDB database that tabs with different app versions may share. An upgrade is atomic and backs
 * up every value that it changes, and the data of a newer version is left untouched. Each problem is reported with a hint
 * that tells the user what to do.
 */

import { DekuperError } from "@dekuper/protocol";

/** One schema migration, with a converter for each store whose values change. Returning undefined deletes the value. */
export type Migration = Readonly<Record<string, (value: unknown) => unknown>>;

/** The schema of an IndexedDB database. */
export interface DatabaseSchema {
  readonly name: string;
  readonly version: number;
  /** The names of the object stores. An upgrade creates missing stores, and never deletes any. */
  readonly stores: readonly string[];
  /** The migrations, keyed by the version that they upgrade to. A version that only adds stores needs none. */
  readonly migrations: Readonly<Record<number, Migration>>;
}

/** The store that holds each value as it was before a migration, under the key `[version, store, key]`. */
export const BACKUP_STORE = "backups";

/**
 * Opens a database, migrating it in a single transaction so that a failure leaves it unchanged. Waits while another tab
 * blocks the upgrade, and closes the database when a newer app version needs to upgrade it.
 * @param onProblem called with an error to show to the user, and with undefined once a blocked upgrade proceeds
 */
export function openDatabase(
  layout: DatabaseSchema,
  onProblem: (problem: DekuperError | undefined) => void,
): Promise<IDBDatabase> {
  return new Promise((resolve, reject) => {
    const request = indexedDB.open(layout.name, layout.version);
    let isUpgrading = false;
    let failure: unknown;
    request.onblocked = () => onProblem(upgradeBlockedError());
    request.onupgradeneeded = ({ oldVersion }) => {
      const transaction = request.transaction as IDBTransaction;
      isUpgrading = oldVersion > 0;
      onProblem(undefined);
      transaction.onabort = () => {
        failure ??= transaction.error;
      };
      upgrade(transaction, layout, oldVersion).catch((error: unknown) => {
        failure ??= error;
        if (transaction.error === null) transaction.abort();
      });
    };
    request.onsuccess = () => {
      const database = request.result;
      database.onversionchange = ({ newVersion }) => {
        database.close();
        if (newVersion !== null) onProblem(newerAppError());
      };
      onProblem(undefined);
      resolve(database);
    };
    request.onerror = (event) => {
      event.preventDefault();
      if (request.error?.name === "VersionError") onProblem(newerAppError());
      else if (isUpgrading) onProblem(migrationFailedError(failure ?? request.error));
      reject(request.error);
    };
  });
}

/** Runs the migrations. It must await only requests of `transaction`, since the browser commits once none is pending. */
async function upgrade(transaction: IDBTransaction, layout: DatabaseSchema, from: number): Promise<void> {
  const storeOf = (name: string) =>
    transaction.db.objectStoreNames.contains(name)
      ? transaction.objectStore(name)
      : transaction.db.createObjectStore(name);
  for (const name of layout.stores) storeOf(name);
  for (let version = from; from > 0 && version < layout.version; version++) {
    for (const [name, migrate] of Object.entries(layout.migrations[version + 1] ?? {})) {
      const store = storeOf(name);
      for (const key of await awaitRequest(store.getAllKeys())) {
        const value: unknown = await awaitRequest(store.get(key));
        await awaitRequest(storeOf(BACKUP_STORE).put(value, [version, name, key]));
        const migrated = migrate(value);
        await (migrated === undefined
          ? awaitRequest(store.delete(key))
          : awaitRequest(store.put(migrated, key)));
      }
    }
  }
}

function awaitRequest<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

function newerAppError(): DekuperError {
  return new DekuperError("VERSION_UNSUPPORTED", "A newer Dekuper app has stored its data in this browser.", {
    hint: "Reload the page to get that app. Until then the data stays as it is: you can save your key and stop runs, but start none.",
  });
}

function upgradeBlockedError(): DekuperError {
  return new DekuperError(
    "STATE_LOCKED",
    "Another tab with an older Dekuper app is using this browser's data.",
    {
      hint: "Close or reload the other tabs of this site. This page then upgrades the data and continues.",
    },
  );
}

function migrationFailedError(cause: unknown): DekuperError {
  const isFull = cause instanceof DOMException && cause.name === "QuotaExceededError";
  const next = isFull ? "Free some disk space and reload the page." : "Please report this.";
  return new DekuperError(isFull ? "DISK_FULL" : "INTERNAL", "This browser's data could not be upgraded.", {
    cause,
    hint: `${next} The data stays as it is: you can save your key and stop runs, but start none.`,
  });
}
