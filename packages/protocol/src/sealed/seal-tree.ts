import { sha256 } from "@noble/hashes/sha2.js";
import { type Address, bytesToHex } from "viem";
import { type Digest, digestOf } from "../base/digest.ts";
import { DekuperError } from "../base/errors.ts";
import { inParallel } from "../base/in-parallel.ts";
import { jsonPieces } from "./long-json.ts";
import { OWN_PARTS_BYTES, type Piece, packed, type SourceFile } from "./packing.ts";
import { OVERHEAD_BYTES } from "./part-format.ts";
import { PartMemory, type SharedBytes } from "./part-memory.ts";
import { byPath } from "./path.ts";
import { MAX_PART_BYTES, type SealedPart, type TaskKey } from "./task-key.ts";
import { encoded, joined, type TreeFile, type TreeIndex } from "./tree.ts";

export type { Piece, SourceFile };

/** Number of parts that are read and sealed at the same time. */
const AT_ONCE = 4;
/** File systems give files space in blocks of this size, in bytes. */
const BLOCK_BYTES = 4096;

/** A folder that becomes a tree. */
export interface SourceFolder {
  readonly files: readonly SourceFile[];
  readonly links?: TreeIndex["links"];
  readonly folders?: TreeIndex["folders"];
}

/** A sealed part that can be sent. */
export interface TreePart {
  readonly name: Digest;
  /** Sealed bytes. */
  readonly size: number;
  /** True if the part may have more bytes than `size`. Only `seal` tells. */
  readonly isEstimate?: boolean;
  /**
   * Returns the sealed bytes. Throws `INPUT_CHANGED` if a file has changed.
   * @param memory may hold the result
   */
  seal(memory?: SharedBytes): Promise<Uint8Array>;
  /** A node that has the part in the output of an earlier run, and that output's tree. Other nodes can get it there. */
  readonly at?: { readonly node: Address; readonly tree: Digest };
  /** The only worker of its lease that needs it before it starts. Default: all. */
  readonly rank?: number | undefined;
  /** Signs a link to the file of a bucket that has the part. Nodes can get it there. */
  readonly link?: () => Promise<{ readonly url: string; readonly offset: number; readonly size: number }>;
}

/** A part that gets its name when it is sealed for the first time. */
export interface UnnamedPart {
  /** Sealed bytes. */
  readonly size: number;
  /** Its name, if that is known without reading a file. */
  readonly knownName?: Digest | undefined;
  /** The only worker of the run that gets its files. Default: all. */
  readonly rank?: number | undefined;
  /** Seals the part, unless it has a name. `memory` may hold the bytes, and must stay as it is until they are sent. */
  named(memory?: SharedBytes): Promise<TreePart>;
}

export interface SealedTree {
  readonly root: Digest;
  /** All parts: first the contents, then the index, and last the root. */
  readonly parts: readonly TreePart[];
  /** The last of `parts`: index and root. */
  readonly ends: readonly TreePart[];
  /** Sealed bytes of all parts. */
  readonly size: number;
  /** A digest of the files' contents. It does not depend on the key or the files' dates. */
  readonly content: Digest;
}

/** Reads pieces of files and seals them as one part, for which `memory` has room. Throws `INPUT_CHANGED` if a file is shorter than it was. */
export type SealPieces = (pieces: readonly Piece[], memory?: SharedBytes) => Promise<SealedPart>;

/** What identifies a sealed part, and its content. */
export type PartNames = Pick<SealedPart, "name" | "plain">;

export interface TreeOptions {
  /** See `packed`. Default: false. */
  readonly isSteady?: boolean | undefined;
  /** The names that parts got earlier under the same key, so that unchanged files are not read again. */
  readonly memo?:
    | {
        get(pieces: readonly Piece[]): PartNames | undefined;
        set(pieces: readonly Piece[], names: PartNames): void;
      }
    | undefined;
}

/**
 * A folder that becomes a tree while it is sent: each part is sealed when its turn comes, and only a few are in memory. The same
 * folder gives the same tree. It takes no memory until it is used.
 */
export class FolderTree {
  /** Disk space that the files, links and empty folders take in the worker with the largest share, in bytes. */
  readonly room: number;
  /** What that share has of it. */
  readonly shareRoom: number;
  private readonly key: TaskKey;
  readonly folder: SourceFolder;
  private readonly pack: () => readonly Content[];
  private sorted: readonly SourceFile[] | undefined;
  private packed: readonly Content[] | undefined;
  private partsByFile: Map<SourceFile | undefined, Content[]> | undefined;
  private tree: Promise<SealedTree> | undefined;

  /** `seal` seals the files' contents. Default: this thread. */
  constructor(
    key: TaskKey,
    folder: SourceFolder,
    seal: SealPieces = sealerOf(key),
    options: TreeOptions = {},
  ) {
    const { files, links = [], folders = [] } = folder;
    const { isSteady = false, memo } = options;
    const holes = new Map<number, PartNames>();
    this.key = key;
    this.folder = folder;
    this.pack = () =>
      Array.from(packed(this.files, isSteady), (pieces) => new Content(pieces, seal, holes, memo));
    const blocks = new Map<number | undefined, number>([[undefined, folders.length]]);
    const add = (rank: number | undefined, more: number) => blocks.set(rank, (blocks.get(rank) ?? 0) + more);
    for (const { rank, size, room = size } of files) add(rank, 1 + Math.ceil(room / BLOCK_BYTES));
    for (const { rank } of links) add(rank, 1);
    const [common = 0, ...shares] = blocks.values();
    this.shareRoom = Math.max(0, ...shares) * BLOCK_BYTES;
    this.room = common * BLOCK_BYTES + this.shareRoom;
  }

  /** Sorted by path. */
  get files(): readonly SourceFile[] {
    this.sorted ??= byPath(this.folder.files);
    return this.sorted;
  }

  /** The files' contents, which are sent first. */
  get contents(): readonly UnnamedPart[] {
    return this.parts;
  }

  private get parts(): readonly Content[] {
    this.packed ??= this.pack();
    return this.packed;
  }

  /** Names the whole tree. Reads only files whose contents were not sealed before. */
  sealed(signal?: AbortSignal): Promise<SealedTree> {
    this.tree ??= this.seal(signal).catch((error: unknown) => {
      this.tree = undefined; // the next call goes on where this one stopped
      throw error;
    });
    return this.tree;
  }

  /** Tells whether a file shares no part with others. Then `digestOf` does not read it again. */
  hasOwnParts(file: SourceFile): boolean {
    return file.size >= OWN_PARTS_BYTES;
  }

  /** Returns a digest of one file's content. It does not depend on the key, or on the other files. */
  async digestOf(file: SourceFile): Promise<Digest> {
    if (!this.hasOwnParts(file)) return digestOf(await file.read(0, file.size));
    await this.sealed();
    this.partsByFile ??= Map.groupBy(this.parts, ({ pieces }) => pieces[0]?.file);
    const plain = (this.partsByFile.get(file) ?? []).map(({ names }) => names?.plain);
    return digestOf(new TextEncoder().encode(plain.join()));
  }

  private async seal(signal: AbortSignal | undefined): Promise<SealedTree> {
    const memory = new PartMemory();
    await inParallel(this.parts, AT_ONCE, async (part) => {
      signal?.throwIfAborted();
      if (part.names === undefined) await memory.lend((room) => part.named(room));
    });
    for (const file of this.files)
      if (file.size > MAX_PART_BYTES && (await file.isRewritten?.())) throw inputChanged([{ file }]);
    const numbers = new Map<Digest, number>();
    const plain: Digest[] = [];
    const contents: TreePart[] = [];
    const found = new Map<SourceFile, TreeFile["parts"]>();
    for (const part of this.parts) {
      const names = part.names as PartNames;
      const number = numbers.get(names.name) ?? contents.length;
      if (number === contents.length) {
        numbers.set(names.name, number);
        plain.push(names.plain);
        contents.push(await part.named());
      }
      let at = 0;
      for (const { file, length } of part.pieces) {
        const before = found.get(file);
        if (before === undefined) found.set(file, [[number, at, length]]);
        else before.push([number, at, length]);
        at += length;
      }
    }
    const index: TreeIndex = {
      version: 1,
      parts: contents.map(({ name }) => name),
      files: this.files.map((file) => ({
        path: file.path,
        mode: file.mode,
        mtime: file.mtime,
        size: file.size,
        parts: found.get(file) ?? [],
        ...(file.work && { work: file.work }),
        ...(file.unfinished && { unfinished: file.unfinished }),
        ...(file.rank !== undefined && { rank: file.rank }),
      })),
      links: byPath(this.folder.links ?? []),
      folders: byPath(this.folder.folders ?? []),
      skipped: [],
      unnamed: 0,
    };
    const sealed = await sealIndex(this.key, index);
    const ends = sealed.parts.map(partOf);
    const parts = [...contents, ...ends];
    for (const file of index.files) file.mtime = 0;
    const undated = sha256.create();
    for (const piece of bytesOf({ ...index, parts: plain })) undated.update(piece);
    return {
      root: sealed.root,
      parts,
      ends,
      size: parts.reduce((sum, part) => sum + part.size, 0),
      content: bytesToHex(undated.digest()),
    };
  }
}

/** Seals a folder at once: see `FolderTree`. */
export function sealTree(key: TaskKey, folder: SourceFolder, seal?: SealPieces): Promise<SealedTree> {
  return new FolderTree(key, folder, seal).sealed();
}

/** A part with contents of files. */
class Content implements UnnamedPart {
  readonly pieces: readonly Piece[];
  readonly size: number;
  names: PartNames | undefined;
  private readonly sealPieces: SealPieces;
  /** Names of parts that hold only zeros, by length. A sparse file may have thousands of them, and all are the same. */
  private readonly holes: Map<number, PartNames>;
  private readonly memo: TreeOptions["memo"];

  constructor(
    pieces: readonly Piece[],
    seal: SealPieces,
    holes: Map<number, PartNames>,
    memo: TreeOptions["memo"],
  ) {
    this.pieces = pieces;
    this.size = OVERHEAD_BYTES + pieces.reduce((sum, { length }) => sum + length, 0);
    this.sealPieces = seal;
    this.holes = holes;
    this.memo = memo;
    this.names = memo?.get(pieces);
  }

  get knownName(): Digest | undefined {
    return this.names?.name;
  }

  get rank(): number | undefined {
    return this.pieces[0]?.file.rank;
  }

  async named(memory?: SharedBytes): Promise<TreePart> {
    const [first] = this.pieces;
    const isHole = this.names === undefined && (await first?.file.isHole?.(first.offset, first.length));
    if (isHole) this.names = this.holes.get(this.size);
    if (this.names !== undefined) {
      const { name } = this.names;
      return { name, size: this.size, seal: (again) => this.sealAgain(name, again) };
    }
    const sealed = await this.sealPieces(this.pieces, memory);
    this.names = { name: sealed.name, plain: sealed.plain };
    this.memo?.set(this.pieces, this.names);
    if (isHole) this.holes.set(this.size, this.names);
    return partOf(sealed);
  }

  private async sealAgain(name: Digest, memory: SharedBytes): Promise<Uint8Array> {
    const sealed = await this.sealPieces(this.pieces, memory);
    if (sealed.name !== name) throw inputChanged(this.pieces);
    return sealed.bytes;
  }
}

/** Seals the index of a tree whose contents are sealed already. `parts`: those of the index, and last the root. */
export async function sealIndex(
  key: TaskKey,
  index: TreeIndex,
): Promise<{ readonly root: Digest; readonly parts: readonly SealedPart[] }> {
  const parts = await sealJoined(key, bytesOf(index));
  const size = index.files.reduce((sum, file) => sum + file.size, 0);
  const names = parts.map(({ name }) => name);
  const root = await key.seal(encoded({ version: 1, index: names, files: index.files.length, size }));
  return { root: root.name, parts: [...parts, root] };
}

/** Seals bytes of any length as parts, in order. */
export function sealAll(key: TaskKey, plain: Uint8Array): Promise<readonly SealedPart[]> {
  return sealJoined(key, [plain]);
}

/** `sealAll` for bytes that come piece by piece. Other work gets its turn after each part. */
async function sealJoined(key: TaskKey, pieces: Iterable<Uint8Array>): Promise<readonly SealedPart[]> {
  const parts: SealedPart[] = [];
  let waiting: Uint8Array[] = [];
  let room = MAX_PART_BYTES;
  for (let rest of pieces) {
    while (rest.length > room) {
      parts.push(await key.seal(joined([...waiting, rest.subarray(0, room)])));
      [rest, waiting, room] = [rest.subarray(room), [], MAX_PART_BYTES];
    }
    waiting.push(rest);
    room -= rest.length;
  }
  return [...parts, await key.seal(joined(waiting))];
}

function* bytesOf(value: unknown): Generator<Uint8Array> {
  const text = new TextEncoder();
  for (const piece of jsonPieces(value)) yield text.encode(piece);
}

/** Seals in this thread, as browsers do. */
export const sealerOf =
  (key: TaskKey): SealPieces =>
  async (pieces) =>
    key.seal(await read(pieces));

async function read(pieces: readonly Piece[]): Promise<Uint8Array> {
  const bytes = async ({ file, offset, length }: Piece) => {
    const plain = await file.read(offset, length);
    if (plain.length < length) throw inputChanged([{ file }]);
    return plain;
  };
  const plain: Uint8Array[] = [];
  for (const piece of pieces) plain.push(await bytes(piece));
  return joined(plain);
}

/** Makes a part of bytes that are sealed already. */
export const partOf = ({ name, bytes }: SealedPart): TreePart => ({
  name,
  size: bytes.length,
  seal: async () => bytes,
});

/** The error for files that are not what they were when their part was named. */
export function inputChanged(pieces: readonly Pick<Piece, "file">[]): DekuperError {
  const paths = pieces.map(({ file }) => file.path).join(", ");
  return new DekuperError("INPUT_CHANGED", `${paths.slice(0, 200)} changed during its upload.`, {
    hint: "Run the command again.",
  });
}
