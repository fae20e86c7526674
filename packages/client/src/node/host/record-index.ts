import { readFileSync, rmSync, statSync } from "node:fs";
import { tryParseJson } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { RecordHead } from "../../run/record.ts";
import { replaceFile } from "../record-file.ts";

/** The version of a record file, and the summary that was read from it. */
type Entry = readonly [version: string, head: RecordHead];
type Entries = Map<Hex, Entry>;

/**
 * The index is saved once a call has added this many entries. A supervisor adds them one by one, and waits until they make up
 * an eighth, so that it does not rewrite thousands for every few runs.
 */
const MAX_UNSAVED_ENTRIES = 16;

/**
 * Caches the summaries (`RecordHead`) of finished runs, so that a listing need not parse every record. An entry is valid
 * only while its file is unchanged. The index can therefore be deleted at any time.
 */
export class RecordIndex {
  readonly #folder: string;
  readonly #path: string;
  /**
   * A marker file that is replaced whenever a closed record changes. Until then, the files in `records/` are checked only
   * once.
   */
  readonly #mark: string;
  #comparedAt: string | undefined;
  #entries: Entries | undefined;
  #unsaved = 0;

  constructor(folder: string) {
    this.#folder = `${folder}/records`;
    this.#path = `${folder}/records/index`;
    this.#mark = `${folder}/records/changed`;
  }

  /** Returns the summaries of these records, and calls `read` for those that are not cached. */
  headsOf(ids: readonly Hex[], read: (id: Hex) => RecordHead | undefined): RecordHead[] {
    this.#entries ??= load(this.#path);
    const [entries, mark] = [this.#entries, fileVersionOf(this.#mark)];
    const isCompared = mark === this.#comparedAt;
    const before = this.#unsaved;
    const heads = ids.flatMap((id) => {
      const known = entries.get(id);
      if (known !== undefined && isCompared) return known[1];
      // Take the version before reading, so that a file that changes in between is read again next time.
      const version = fileVersionOf(`${this.#folder}/${id}.json`);
      if (known?.[0] === version) return known[1];
      entries.delete(id);
      const head = read(id);
      if (head?.isAtRest) {
        entries.set(id, [version, head]);
        this.#unsaved++;
      }
      return head ?? [];
    });
    this.#comparedAt = mark;
    const limit = Math.max(MAX_UNSAVED_ENTRIES, entries.size / 8);
    if (this.#unsaved - before >= MAX_UNSAVED_ENTRIES || this.#unsaved >= limit) this.#save(entries);
    return heads;
  }

  /** Must be called after a closed record has been rewritten. */
  noteChange(): void {
    this.#comparedAt = undefined;
    tryOrUndefined(() => replaceFile(this.#mark, "", false));
  }

  /** Deletes the stored index, whose outdated summaries include command lines. */
  discard(): void {
    rmSync(this.#path, { force: true });
  }

  #save(entries: Entries): void {
    this.#unsaved = 0;
    const stored = { version: 5, own: [...entries.values()] };
    tryOrUndefined(() => replaceFile(this.#path, JSON.stringify(stored), false));
  }
}

function load(path: string): Entries {
  const parse = (): Entries | undefined => {
    const stored = tryParseJson<{ version: number; own: Entry[] }>(readFileSync(path, "utf8"));
    return stored?.version === 5 ? new Map(stored.own.map((entry) => [entry[1].id, entry])) : undefined;
  };
  return tryOrUndefined(parse) ?? new Map();
}

/** Returns a fingerprint that changes with every write, since each write creates a new file. Empty if the file is missing. */
export function fileVersionOf(path: string): string {
  const facts = tryOrUndefined(() => statSync(path, { throwIfNoEntry: false }));
  return facts === undefined ? "" : `${facts.ino} ${facts.size} ${facts.ctimeMs}`;
}

/** Ignores errors, because a damaged index or a full disk only makes listing slower. */
function tryOrUndefined<Value>(work: () => Value): Value | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}
