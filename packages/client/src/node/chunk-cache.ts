import { hash } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Digest, PartNames, Piece, TaskKey, TreeOptions } from "@dekuper/protocol";

const ENTRY_PATTERN = /^([\w-]{43}) (0x[0-9a-f]{64}) (0x[0-9a-f]{64})$/;
/**
 * Maximum number of cache entries that the current upload does not use. Beyond that, only the newest half of this number
 * stay.
 */
const MAX_UNUSED_ENTRIES = 200_000;

/**
 * Caches on disk the chunk digests that each file version produces under a task key. Losing the cache is harmless: the
 * files are just read again.
 */
export function chunkCache(folder: string, { salt }: TaskKey): TreeOptions["memo"] {
  const file = join(folder, salt.slice(2, 34));
  const unused = parseEntries(tryOrUndefined(() => readFileSync(file)) ?? Buffer.alloc(0));
  const used = new Map<string | undefined, PartNames>();
  const append = (id: string | undefined, { name, plain }: PartNames) =>
    id && tryOrUndefined(() => appendFileSync(file, `${id} ${name} ${plain}\n`, { mode: 0o600 }));
  tryOrUndefined(() => mkdirSync(folder, { recursive: true, mode: 0o700 }));
  return {
    get: (pieces) => {
      const id = cacheKeyOf(pieces);
      const names = unused.get(id);
      if (names !== undefined && unused.delete(id)) used.set(id, names);
      return used.get(id);
    },
    // All chunks are looked up before the first is encrypted, so `used` is complete by the time this is called.
    set: (pieces, names) => {
      if (unused.size > MAX_UNUSED_ENTRIES) {
        tryOrUndefined(() => writeFileSync(file, ""));
        for (const line of [...[...unused].slice(-MAX_UNUSED_ENTRIES / 2), ...used]) append(...line);
        unused.clear();
      }
      append(cacheKeyOf(pieces), names);
    },
  };
}

function parseEntries(bytes: Buffer): Map<string | undefined, PartNames> {
  const lines = new Map<string | undefined, PartNames>();
  for (let from = 0, to = bytes.indexOf(10); to >= 0; from = to + 1, to = bytes.indexOf(10, from)) {
    const [, id, name, plain] = ENTRY_PATTERN.exec(bytes.toString("latin1", from, to)) ?? [];
    if (id !== undefined) lines.set(id, { name: name as Digest, plain: plain as Digest });
  }
  return lines;
}

function cacheKeyOf(pieces: readonly Piece[]): string | undefined {
  if (pieces.some(({ file }) => file.version === undefined)) return undefined;
  const text = pieces.map(({ file, offset, length }) => `${file.version} ${offset} ${length}`).join("\n");
  return hash("sha256", text, "base64url");
}

function tryOrUndefined<Value>(work: () => Value): Value | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}
