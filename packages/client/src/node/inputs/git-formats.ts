/** Encodes git's trees, packs and index files. See gitformat-pack(5) and gitformat-index(5). */

import { hash } from "node:crypto";
import { crc32, deflateSync } from "node:zlib";
import { byPath } from "@dekuper/protocol";

export interface TreeEntry {
  readonly path: string;
  /** In octal, such as `100644`. */
  readonly mode: string;
  readonly id: string;
}

export interface IndexEntry extends TreeEntry {
  /** Tells git neither to compare nor to overwrite the file, so that it never needs the file's blob. */
  readonly skipsWorktree: boolean;
}

type Algorithm = "sha1" | "sha256";

const OBJECT_TYPES = { commit: 1, tree: 2, blob: 3, tag: 4 } as const;
const PACK_INDEX_SIGNATURE = 0xff744f63;
const EXTENDED_FLAG = 0x4000;
const SKIP_WORKTREE_FLAG = 0x4000;

/** Collects objects, and encodes them as one pack. */
export class GitPack {
  readonly #algorithm: Algorithm;
  readonly #objects = new Map<string, Buffer>();

  constructor(algorithm: Algorithm) {
    this.#algorithm = algorithm;
  }

  /** Adds an object and returns its id. It is also stored under the id `alias`, if one is given. */
  add(type: keyof typeof OBJECT_TYPES, content: string | Buffer, alias?: string): string {
    const bytes = Buffer.from(content);
    const id = hash(this.#algorithm, concat([`${type} ${bytes.length}\0`, bytes]));
    const header = [(OBJECT_TYPES[type] << 4) | (bytes.length & 0xf)];
    for (let rest = bytes.length >> 4; rest > 0; rest >>= 7) header.push(rest & 0x7f);
    const varint = header.map((byte, at) => (at < header.length - 1 ? byte | 0x80 : byte));
    const packed = concat([Buffer.from(varint), deflateSync(bytes)]);
    this.#objects.set(id, packed).set(alias ?? id, packed);
    return id;
  }

  /** Adds the trees that hold these entries, and returns the id of their root. */
  addTree(entries: readonly TreeEntry[]): string {
    // Sorting whole paths gives git's order, in which a folder sorts as if its name ended with a slash.
    const children = Map.groupBy(byPath(entries), ({ path }) => path.split("/", 1).join());
    const rows = [...children].flatMap(([name, group]) => {
      const { mode, id } = group.find(({ path }) => path === name) ?? {
        mode: "40000",
        id: this.addTree(group.map((entry) => ({ ...entry, path: entry.path.slice(name.length + 1) }))),
      };
      return [`${mode} ${name}\0`, Buffer.from(id, "hex")];
    });
    return this.add("tree", concat(rows));
  }

  /** Returns the pack and its index, by their paths in `.git`. */
  files(): Record<string, Buffer> {
    const ids = [...this.#objects.keys()].sort();
    const objects = ids.map((id) => this.#objects.get(id) as Buffer);
    const body = concat(["PACK", uint32s([2, ids.length]), ...objects]);
    const checksum = hash(this.#algorithm, body, "buffer");
    const offsets = [12];
    for (const { length } of objects.slice(0, -1)) offsets.push((offsets.at(-1) ?? 0) + length);
    const firstBytes = ids.map((id) => Number.parseInt(id.slice(0, 2), 16));
    const fanOut = Array.from(
      { length: 256 },
      (_, byte) => firstBytes.findLastIndex((one) => one <= byte) + 1,
    );
    const name = `objects/pack/pack-${checksum.toString("hex")}`;
    return {
      [`${name}.pack`]: concat([body, checksum]),
      [`${name}.idx`]: withChecksum(this.#algorithm, [
        uint32s([PACK_INDEX_SIGNATURE, 2, ...fanOut]),
        Buffer.from(ids.join(""), "hex"),
        uint32s([...objects.map((object) => crc32(object)), ...offsets]),
        checksum,
      ]),
    };
  }
}

/** Encodes `.git/index` in version 3, without any file's dates, inode or size. */
export function encodeGitIndex(algorithm: Algorithm, entries: readonly IndexEntry[]): Buffer {
  const rows = byPath(entries).flatMap(({ path, mode, id, skipsWorktree }) => {
    const flags = Buffer.alloc(skipsWorktree ? 4 : 2);
    flags.writeUInt16BE(Buffer.byteLength(path) | (skipsWorktree ? EXTENDED_FLAG : 0));
    if (skipsWorktree) flags.writeUInt16BE(SKIP_WORKTREE_FLAG, 2);
    const stat = uint32s([0, 0, 0, 0, 0, 0, Number.parseInt(mode, 8), 0, 0, 0]);
    const row = concat([stat, Buffer.from(id, "hex"), flags, path]);
    return [row, Buffer.alloc(8 - (row.length % 8))];
  });
  return withChecksum(algorithm, ["DIRC", uint32s([3, entries.length]), ...rows]);
}

const concat = (pieces: readonly (string | Buffer)[]): Buffer =>
  Buffer.concat(pieces.map((piece) => (typeof piece === "string" ? Buffer.from(piece) : piece)));

function withChecksum(algorithm: Algorithm, pieces: readonly (string | Buffer)[]): Buffer {
  const body = concat(pieces);
  return concat([body, hash(algorithm, body, "buffer")]);
}

function uint32s(values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [at, value] of values.entries()) bytes.writeUInt32BE(value, 4 * at);
  return bytes;
}
