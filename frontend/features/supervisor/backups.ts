/**
 * Stores the backups of runs in a database of their own, so that the app's main database keeps its version. Each tab that
 * follows a run makes its own backup, in a numbered slot on which it holds a Web Lock. A new tab takes the first free slot,
 * and with it the backup of a tab that has closed.
 */

import type { BackupStorage } from "@dekuper/client/internal/storage";
import { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { requestLock } from "../storage/browser-locks.ts";
import { awaitCommit, prefixRange } from "../storage/browser-store.ts";
import { openDatabase } from "../storage/open-database.ts";

/** `entries` has the keys `RUN/SLOT/NAME`. `slots` has the Unix time of the last write, in milliseconds, for each `RUN/SLOT/`. */
const SCHEMA = { name: "dekuper-backups", version: 1, stores: ["entries", "slots"], migrations: {} };
/** How long a backup stays if no tab has deleted it, although its run has a result. */
const RETENTION_MS = 7 * 24 * 3_600_000;

type Release = () => void;

const lockSlot = (slot: string): Promise<Release | undefined> =>
  requestLock(`backup ${slot}`, { ifAvailable: true });

/** Returns undefined if the browser's storage is blocked, or belongs to a newer app. `signal` frees this tab's slots. */
export const openBackups = (signal: AbortSignal): Promise<Backups | undefined> =>
  openDatabase(SCHEMA, () => undefined).then(
    (database) => new Backups(database, signal),
    () => undefined,
  );

export class Backups {
  readonly #database: IDBDatabase;
  /** The slot that this tab has taken for each run. */
  readonly #own = new Map<Hex, Promise<{ readonly slot: string; readonly release: Release }>>();
  #hasAskedToPersist = false;

  constructor(database: IDBDatabase, signal: AbortSignal) {
    this.#database = database;
    signal.addEventListener("abort", () => {
      for (const taken of this.#own.values()) void taken.then(({ release }) => release());
    });
  }

  storageOf(id: Hex): BackupStorage {
    const slotOf = async (): Promise<string> => {
      const taken = this.#own.get(id) ?? takeFreeSlot(id);
      this.#own.set(id, taken);
      return (await taken).slot;
    };
    return {
      namesStartingWith: async (prefix) => {
        const slot = await slotOf();
        const keys = await awaitCommit(this.#store("entries").getAllKeys(prefixRange(slot + prefix)));
        return keys.map((key) => String(key).slice(slot.length));
      },
      read: async (name) => {
        const slot = await slotOf();
        return awaitCommit(this.#store("entries").get(slot + name));
      },
      write: async (name, bytes) => this.#write(await slotOf(), name, bytes),
      delete: async (names) => {
        const slot = await slotOf();
        if (names.length === 0) return;
        const entries = this.#store("entries", "readwrite");
        await awaitCommit(names.map((name) => entries.delete(slot + name)).at(-1) as IDBRequest);
      },
    };
  }

  /** Deletes a run's backups, except those of other open tabs, which delete their own. */
  async delete(id: Hex): Promise<void> {
    const own = await this.#own.get(id);
    if (own) await this.#clear(own.slot);
    for (const slot of await awaitCommit(this.#store("slots").getAllKeys(prefixRange(`${id}/`))))
      await this.#clearIfFree(String(slot));
  }

  /** `isNeeded` tells whether a run is active, or has no result. Its backup may then be the only copy of its work. */
  async deleteExpired(isNeeded: (id: Hex) => Promise<boolean>, now = Date.now()): Promise<void> {
    for (const key of await awaitCommit(this.#store("slots").getAllKeys())) {
      const [slot, writtenAt] = [String(key), await awaitCommit<number>(this.#store("slots").get(key))];
      if (now - writtenAt > RETENTION_MS && !(await isNeeded(slot.split("/")[0] as Hex)))
        await this.#clearIfFree(slot);
    }
  }

  #store(name: "entries" | "slots", mode: IDBTransactionMode = "readonly"): IDBObjectStore {
    return this.#database.transaction(SCHEMA.stores, mode).objectStore(name);
  }

  async #write(slot: string, name: string, bytes: Uint8Array): Promise<void> {
    // Otherwise a browser that needs space would evict the whole site, with its keys.
    if (!this.#hasAskedToPersist) void navigator.storage?.persist?.().catch(() => undefined);
    this.#hasAskedToPersist = true;
    const entries = this.#store("entries", "readwrite");
    entries.transaction.objectStore("slots").put(Date.now(), slot);
    // IndexedDB would store the whole buffer of a view.
    const value = bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice();
    await awaitCommit(entries.put(value, slot + name)).catch((cause: unknown) => {
      if (!(cause instanceof DOMException && cause.name === "QuotaExceededError")) throw cause;
      const details = { path: SCHEMA.name };
      throw new DekuperError("DISK_FULL", "The browser's storage for this site is full.", { details, cause });
    });
  }

  async #clear(slot: string): Promise<void> {
    const entries = this.#store("entries", "readwrite");
    entries.transaction.objectStore("slots").delete(slot);
    await awaitCommit(entries.delete(prefixRange(slot)));
  }

  async #clearIfFree(slot: string): Promise<void> {
    const release = await lockSlot(slot);
    if (release) await this.#clear(slot).finally(release);
  }
}

async function takeFreeSlot(id: Hex): Promise<{ readonly slot: string; readonly release: Release }> {
  for (let number = 0; ; number++) {
    const slot = `${id}/${number}/`;
    const release = await lockSlot(slot);
    if (release) return { slot, release };
  }
}
