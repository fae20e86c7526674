/**
 * Encrypts ("seals") a folder into a Merkle tree of chunks ("parts"), each named by the digest of its ciphertext.
 * Encryption is deterministic, so ciphertext need not be stored: a chunk is encrypted again whenever it is needed, and a
 * different digest reveals that a file has changed. tree.ts defines the format.
 */

import { sha256 } from "@noble/hashes/sha2.js";
import { type Address, bytesToHex, type Hex, hexToBytes } from "viem";
import { type Digest, digestOf } from "../base/digest.ts";
import { DekuperError } from "../base/errors.ts";
import { inParallel } from "../base/in-parallel.ts";
import { stringifyInPieces } from "./long-json.ts";
import { LARGE_FILE_BYTES, type Piece, packIntoChunks, type SourceFile } from "./packing.ts";
import { OVERHEAD_BYTES } from "./part-format.ts";
import { PartMemory, type SharedBytes } from "./part-memory.ts";
import { byPath } from "./path.ts";
import { MAX_PART_BYTES, type SealedPart, type TaskKey } from "./task-key.ts";
import { encoded, joined, type TreeFile, type TreeIndex } from "./tree.ts";

export type { Piece, SourceFile };

/** The number of chunks that are read and encrypted concurrently. */
const MAX_CONCURRENT_CHUNKS = 4;
/** The file system block size that disk usage estimates assume. */
const DISK_BLOCK_BYTES = 4096;

/** The contents of a folder that is to be encrypted. */
export interface SourceFolder {
  readonly files: readonly SourceFile[];
  readonly links?: TreeIndex["links"];
  readonly folders?: TreeIndex["folders"];
  /** @internal */
  readonly metadata?: FolderMetadata | undefined;
}

/**
 * Small generated files that describe a folder, such as its git commit. They are unpacked with the folder, but count
 * neither among its `files` nor towards its `content` digest. This is plain JSON, so it can be stored with a file listing.
 */
export interface FolderMetadata {
  readonly files: readonly (Pick<SourceFile, "path" | "mode" | "mtime"> & { readonly data: Hex })[];
  readonly folders: TreeIndex["folders"];
}

/** An encrypted chunk whose digest is known, ready to upload. */
export interface TreePart {
  readonly name: Digest;
  /** The encrypted size, in bytes. */
  readonly size: number;
  /** True if the chunk may be larger than `size`. The exact size is known only after calling `seal`. */
  readonly isEstimate?: boolean;
  /**
   * Returns the encrypted bytes. Throws `INPUT_CHANGED` if a file has changed.
   * @param memory An optional buffer that may be used for the result.
   */
  seal(memory?: SharedBytes): Promise<Uint8Array>;
  /**
   * A node that stores this chunk in an earlier run's output, and the root digest of that output. Other nodes can copy it
   * from there.
   */
  readonly at?: { readonly node: Address; readonly tree: Digest };
  /** The only worker of the lease that needs this chunk before starting. If unset, all workers need it. */
  readonly rank?: number | undefined;
  /** Presigns a URL for the bucket object that contains this chunk, so that nodes can download it from there. */
  readonly link?: () => Promise<{ readonly url: string; readonly offset: number; readonly size: number }>;
}

/** A chunk whose name (its digest) is not known until it is first encrypted. */
export interface UnnamedPart {
  /** The encrypted size, in bytes. */
  readonly size: number;
  /** The chunk's digest, if it is known without reading any file. */
  readonly knownName?: Digest | undefined;
  /** The only worker of the run that receives this chunk's files. If unset, all workers do. */
  readonly rank?: number | undefined;
  /**
   * Encrypts the chunk, unless its digest is already known. `memory` may receive the ciphertext, so do not reuse it until
   * that is sent.
   */
  named(memory?: SharedBytes): Promise<TreePart>;
}

export interface SealedTree {
  readonly root: Digest;
  /** All chunks, in order: file contents, then the index, then the root. */
  readonly parts: readonly TreePart[];
  /** The metadata chunks at the end of `parts`: the index and the root. */
  readonly ends: readonly TreePart[];
  /** The total encrypted size of all chunks, in bytes. */
  readonly size: number;
  /** A digest of the files' contents. It does not depend on the key or the files' dates. */
  readonly content: Digest;
}

/** Reads file ranges and encrypts them as one chunk, optionally into `memory`. Throws `INPUT_CHANGED` if a file has shrunk. */
export type SealPieces = (pieces: readonly Piece[], memory?: SharedBytes) => Promise<SealedPart>;

/** The digests of a chunk's ciphertext (`name`) and plaintext (`plain`). */
export type PartNames = Pick<SealedPart, "name" | "plain">;

export interface TreeOptions {
  /** Use content-defined chunk boundaries, so that a changed file affects only nearby chunks. Default: false. */
  readonly isSteady?: boolean | undefined;
  /** A cache of chunk digests computed with the same key, so that unchanged files are not read again. */
  readonly memo?:
    | {
        get(pieces: readonly Piece[]): PartNames | undefined;
        set(pieces: readonly Piece[], names: PartNames): void;
      }
    | undefined;
}

/**
 * Encrypts a folder lazily while it is uploaded, so that only a few chunks are in memory at a time. The same folder always
 * yields the same tree. Nothing is allocated until first use.
 */
export class FolderTree {
  /** The disk space needed by the worker that receives the most data, in bytes. It includes symlinks and empty folders. */
  readonly room: number;
  /** How much of `room` is taken by files that go to only that worker. */
  readonly shareRoom: number;
  private readonly key: TaskKey;
  readonly folder: SourceFolder;
  private readonly metadataFiles: ReadonlySet<SourceFile>;
  private readonly pack: () => readonly ContentChunk[];
  private sorted: readonly SourceFile[] | undefined;
  private packed: readonly ContentChunk[] | undefined;
  private partsByFile: Map<SourceFile | undefined, ContentChunk[]> | undefined;
  private tree: Promise<SealedTree> | undefined;

  /** `seal` encrypts the file contents. By default, that happens on the calling thread. */
  constructor(
    key: TaskKey,
    folder: SourceFolder,
    seal: SealPieces = sealerOf(key),
    options: TreeOptions = {},
  ) {
    const { files, links = [], folders = [], metadata } = folder;
    const { isSteady = false, memo } = options;
    const holes = new Map<number, PartNames>();
    this.key = key;
    this.folder = folder;
    const generated = metadata?.files.map(decodeMetadataFile) ?? [];
    this.metadataFiles = new Set(generated);
    // Metadata gets its own chunks at the end, so that the other chunks and their numbers do not depend on it.
    this.pack = () =>
      Array.from(
        [...packIntoChunks(this.files, isSteady), ...packIntoChunks(generated, false)],
        (pieces) => new ContentChunk(pieces, seal, holes, memo),
      );
    const blocks = new Map<number | undefined, number>([[undefined, folders.length]]);
    const add = (rank: number | undefined, more: number) => blocks.set(rank, (blocks.get(rank) ?? 0) + more);
    for (const { rank, size, room = size } of files) add(rank, 1 + Math.ceil(room / DISK_BLOCK_BYTES));
    for (const { rank } of links) add(rank, 1);
    for (const { size } of generated) add(undefined, 1 + Math.ceil(size / DISK_BLOCK_BYTES));
    const [common = 0, ...shares] = blocks.values();
    this.shareRoom = Math.max(0, ...shares) * DISK_BLOCK_BYTES;
    this.room = common * DISK_BLOCK_BYTES + this.shareRoom;
  }

  /** The folder's files, sorted by path. */
  get files(): readonly SourceFile[] {
    this.sorted ??= byPath(this.folder.files);
    return this.sorted;
  }

  /** The chunks of file contents, which are uploaded before the index and the root. */
  get contents(): readonly UnnamedPart[] {
    return this.parts;
  }

  private get parts(): readonly ContentChunk[] {
    this.packed ??= this.pack();
    return this.packed;
  }

  /** Computes the digests of the whole tree. It reads only the files that have not been encrypted yet. */
  sealed(signal?: AbortSignal): Promise<SealedTree> {
    this.tree ??= this.seal(signal).catch((error: unknown) => {
      this.tree = undefined; // the next call resumes where this one stopped
      throw error;
    });
    return this.tree;
  }

  /** Tells whether a file has chunks of its own, in which case `digestOf` need not read it again. */
  hasOwnParts(file: SourceFile): boolean {
    return file.size >= LARGE_FILE_BYTES;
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
    await inParallel(this.parts, MAX_CONCURRENT_CHUNKS, async (part) => {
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
        if (!part.pieces.some(({ file }) => this.metadataFiles.has(file))) plain.push(names.plain);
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
    const entryOf = (file: SourceFile): TreeFile => ({
      path: file.path,
      mode: file.mode,
      mtime: file.mtime,
      size: file.size,
      parts: found.get(file) ?? [],
      ...(file.work && { work: file.work }),
      ...(file.unfinished && { unfinished: file.unfinished }),
      ...(file.rank !== undefined && { rank: file.rank }),
    });
    const index: TreeIndex = {
      version: 1,
      parts: contents.map(({ name }) => name),
      files: this.files.map(entryOf),
      links: byPath(this.folder.links ?? []),
      folders: byPath(this.folder.folders ?? []),
      skipped: [],
      unnamed: 0,
    };
    const { metadata } = this.folder;
    const sealed = await sealIndex(this.key, {
      ...index,
      ...(metadata && {
        files: byPath([...index.files, ...Array.from(this.metadataFiles, entryOf)]),
        folders: byPath([...index.folders, ...metadata.folders]),
      }),
    });
    const ends = sealed.parts.map(partOf);
    const parts = [...contents, ...ends];
    for (const file of index.files) file.mtime = 0;
    const undated = sha256.create();
    for (const piece of streamJsonBytes({ ...index, parts: plain })) undated.update(piece);
    return {
      root: sealed.root,
      parts,
      ends,
      size: parts.reduce((sum, part) => sum + part.size, 0),
      content: bytesToHex(undated.digest()),
    };
  }
}

function decodeMetadataFile({ data, ...file }: FolderMetadata["files"][number]): SourceFile {
  const bytes = hexToBytes(data);
  return { ...file, size: bytes.length, read: (offset, length) => bytes.subarray(offset, offset + length) };
}

/** Encrypts a whole folder in one call. See `FolderTree`. */
export function sealTree(key: TaskKey, folder: SourceFolder, seal?: SealPieces): Promise<SealedTree> {
  return new FolderTree(key, folder, seal).sealed();
}

/** A chunk that holds file contents, as opposed to the tree's index or root. */
class ContentChunk implements UnnamedPart {
  readonly pieces: readonly Piece[];
  readonly size: number;
  names: PartNames | undefined;
  private readonly sealPieces: SealPieces;
  /** The digests of all-zero chunks, by size. A sparse file may have thousands of these identical chunks. */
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

/** Encrypts the index of a tree whose contents are already encrypted. Returns the index chunks, followed by the root chunk. */
export async function sealIndex(
  key: TaskKey,
  index: TreeIndex,
): Promise<{ readonly root: Digest; readonly parts: readonly SealedPart[] }> {
  const parts = await encryptStream(key, streamJsonBytes(index));
  const size = index.files.reduce((sum, file) => sum + file.size, 0);
  const names = parts.map(({ name }) => name);
  const root = await key.seal(encoded({ version: 1, index: names, files: index.files.length, size }));
  return { root: root.name, parts: [...parts, root] };
}

/** Encrypts data of any length as a sequence of chunks. */
export function sealAll(key: TaskKey, plain: Uint8Array): Promise<readonly SealedPart[]> {
  return encryptStream(key, [plain]);
}

/** Like `sealAll`, for data that arrives in pieces. It yields to the event loop after each chunk. */
async function encryptStream(key: TaskKey, pieces: Iterable<Uint8Array>): Promise<readonly SealedPart[]> {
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

export function* streamJsonBytes(value: unknown): Generator<Uint8Array> {
  const text = new TextEncoder();
  for (const piece of stringifyInPieces(value)) yield text.encode(piece);
}

/** Returns a chunk encryptor that runs on the calling thread, which is what browsers use. */
export const sealerOf =
  (key: TaskKey): SealPieces =>
  async (pieces) =>
    key.seal(await readFileRanges(pieces));

async function readFileRanges(pieces: readonly Piece[]): Promise<Uint8Array> {
  const bytes = async ({ file, offset, length }: Piece) => {
    const plain = await file.read(offset, length);
    if (plain.length < length) throw inputChanged([{ file }]);
    return plain;
  };
  const plain: Uint8Array[] = [];
  for (const piece of pieces) plain.push(await bytes(piece));
  return joined(plain);
}

/** Wraps an already encrypted chunk as a `TreePart`. */
export const partOf = ({ name, bytes }: SealedPart): TreePart => ({
  name,
  size: bytes.length,
  seal: async () => bytes,
});

/** Creates the error for files that changed after their chunk's digest was computed. */
export function inputChanged(pieces: readonly Pick<Piece, "file">[]): DekuperError {
  const paths = pieces.map(({ file }) => file.path).join(", ");
  return new DekuperError("INPUT_CHANGED", `${paths.slice(0, 200)} changed during its upload.`, {
    hint: "Run the command again.",
  });
}
