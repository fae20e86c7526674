import { readFileSync, statSync } from "node:fs";
import { tryParseJson } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { RecordHead } from "../../run/record.ts";
import { replaceFile } from "../record-file.ts";

/** Records are of this release, in `records/`, or only of an earlier one. */
export type Shelf = "own" | "former";

/** A head, after the version of the file from which it was read. */
type Entry = readonly [version: string, head: RecordHead];
type Entries = Record<Shelf, Map<Hex, Entry>>;

/** The index is written when it lacks this many records. */
const SAVE_EVERY = 16;

/**
 * Remembers the heads of the records that are at rest. A head counts only while its file is the same, whichever release writes
 * that. So the index is a cache, and may be deleted.
 */
export class RecordIndex {
  readonly #folders: Readonly<Record<Shelf, string>>;
  readonly #path: string;
  /** This file is replaced when a closed record changes. Until then, the own files need to be compared only once. */
  readonly #mark: string;
  #comparedAt: string | undefined;
  #entries: Entries | undefined;
  #unsaved = 0;

  constructor(folder: string) {
    this.#folders = { own: `${folder}/records`, former: folder };
    this.#path = `${folder}/records/index`;
    this.#mark = `${folder}/records/changed`;
  }

  /** Calls `walk` with a function that gives a record's head. That calls `read` unless it knows the head. */
  use<Result>(
    walk: (
      headOf: (shelf: Shelf, id: Hex, read: () => RecordHead | undefined) => RecordHead | undefined,
    ) => Result,
  ): Result {
    this.#entries ??= load(this.#path);
    const [entries, mark] = [this.#entries, versionOf(this.#mark)];
    const isCompared = mark === this.#comparedAt;
    const result = walk((shelf, id, read) => {
      const known = entries[shelf].get(id);
      if (known !== undefined && isCompared && shelf === "own") return known[1];
      // The version comes first: a file that changes after it is read again.
      const version = versionOf(`${this.#folders[shelf]}/${id}.json`);
      if (known?.[0] === version) return known[1];
      entries[shelf].delete(id);
      const head = read();
      if (head?.isAtRest) {
        entries[shelf].set(id, [version, head]);
        this.#unsaved++;
      }
      return head;
    });
    this.#comparedAt = mark;
    if (this.#unsaved >= SAVE_EVERY) this.#save(entries);
    return result;
  }

  /** Call it after a closed record has been written again. */
  noteChange(): void {
    this.#comparedAt = undefined;
    tried(() => replaceFile(this.#mark, "", false));
  }

  #save({ own, former }: Entries): void {
    this.#unsaved = 0;
    const stored = { version: 1, own: [...own.values()], former: [...former.values()] };
    tried(() => replaceFile(this.#path, JSON.stringify(stored), false));
  }
}

function load(path: string): Entries {
  const parse = (): Entries | undefined => {
    const stored = tryParseJson<{ version: number } & Record<Shelf, Entry[]>>(readFileSync(path, "utf8"));
    const mapOf = (entries: Entry[]) => new Map(entries.map((entry) => [entry[1].id, entry]));
    return stored?.version === 1 ? { own: mapOf(stored.own), former: mapOf(stored.former) } : undefined;
  };
  return tried(parse) ?? { own: new Map(), former: new Map() };
}

/** Each write makes a new file. Empty if there is none. */
function versionOf(path: string): string {
  const facts = tried(() => statSync(path, { throwIfNoEntry: false }));
  return facts === undefined ? "" : `${facts.ino} ${facts.size} ${facts.ctimeMs}`;
}

/** A damaged index or a full disk costs only time. */
function tried<Value>(work: () => Value): Value | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}
