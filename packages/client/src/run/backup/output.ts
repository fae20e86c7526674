import { type Digest, isDekuperError, MAX_PART_BYTES, type SourceFile } from "@dekuper/protocol";
import { bytesToString, concatBytes, type Hex, stringToBytes } from "viem";
import { outputCopyOf, type ResultFile, type ResultSink } from "../../data/sink.ts";
import { type Backup, loadedOnce, readChunk } from "./storage.ts";

/** The entry that lists the chunks of the manifest, which can be larger than one chunk. */
const ROOT_NAME = "output";
const CHUNK_PREFIX = "output ";

/** A range of a file. One without a chunk is a hole. */
interface Extent {
  readonly chunk?: Digest;
  readonly length: number;
}

interface StoredFile extends ResultFile {
  readonly extents: readonly Extent[];
}

interface Version {
  readonly salt?: Hex | undefined;
  readonly files: Map<string, StoredFile>;
}

/** Stores the newest version of a run's output, encrypted. Like `memorySink`, it ignores symlinks and empty folders. */
export function backedUpOutput(backup: Backup): ResultSink {
  const { storage } = backup;
  const load = loadedOnce(() => readVersion(backup));
  let next: Version = { files: new Map() };
  const discardUncommitted = async (): Promise<void> => {
    next = { salt: next.salt, files: new Map() };
    const { version, root } = await load();
    const extents = [...root, ...[...version.files.values()].flatMap((file) => file.extents)];
    const used = new Set(extents.map(({ chunk }) => CHUNK_PREFIX + chunk));
    await storage.delete((await storage.namesStartingWith(CHUNK_PREFIX)).filter((name) => !used.has(name)));
  };
  return {
    begin: async (salt) => {
      next = { salt, files: new Map() };
    },
    has: async (file) => {
      const held = (await load()).version.files.get(file.path);
      if (held?.content !== file.content) return false;
      next.files.set(file.path, storedFileOf(file, held.extents));
      return true;
    },
    file: async (file) => {
      const extents: Extent[] = [];
      return {
        write: async (bytes) => void extents.push(...(await writeExtents(backup, bytes))),
        hole: (length) => void extents.push({ length }),
        close: async () => void next.files.set(file.path, storedFileOf(file, extents)),
        abort: async () => undefined,
      };
    },
    link: () => undefined,
    makeFolder: () => undefined,
    commit: async () => {
      const [state, version] = [await load(), next];
      const manifest = JSON.stringify({ salt: version.salt, files: [...version.files.values()] });
      const root = await writeExtents(backup, stringToBytes(manifest));
      await storage.write(ROOT_NAME, stringToBytes(JSON.stringify(root)));
      Object.assign(state, { version, root });
      await discardUncommitted();
    },
    copy: async () => {
      const { salt, files } = (await load()).version;
      const open = chunkOpener(backup);
      return salt && outputCopyOf(salt, [...files.values()], ({ extents }) => contentOf(extents, open));
    },
    abort: discardUncommitted,
  };
}

/** A download's files have more fields, which are not worth storing. */
const storedFileOf = (
  { path, mode, mtime, content, origin }: ResultFile,
  extents: readonly Extent[],
): StoredFile => ({ path, mode, mtime, content, origin, extents });

async function readVersion(backup: Backup): Promise<{ version: Version; root: readonly Extent[] }> {
  const none = { version: { files: new Map() }, root: [] };
  const stored = await backup.storage.read(ROOT_NAME);
  if (stored === undefined) return none;
  const root: Extent[] = JSON.parse(bytesToString(stored));
  try {
    const manifest = contentOf(root, chunkOpener(backup));
    const { salt, files } = JSON.parse(bytesToString(await manifest.read(0, manifest.size)));
    return { version: { salt, files: new Map(files.map((file: StoredFile) => [file.path, file])) }, root };
  } catch (error) {
    // The account has replaced its key since, so the output has to be copied again.
    if (isDekuperError(error, "BLOB_CORRUPT")) return none;
    throw error;
  }
}

async function writeExtents({ storage, key }: Backup, bytes: Uint8Array): Promise<Extent[]> {
  const extents: Extent[] = [];
  for (let offset = 0; offset < bytes.length; offset += MAX_PART_BYTES) {
    const plain = bytes.subarray(offset, offset + MAX_PART_BYTES);
    const sealed = await key.seal(plain);
    await storage.write(CHUNK_PREFIX + sealed.name, sealed.bytes);
    extents.push({ chunk: sealed.name, length: plain.length });
  }
  return extents;
}

type OpenChunk = (chunk: Digest) => Promise<Uint8Array>;

/** Decrypts chunks. It caches the last one, in which the next read usually begins. */
function chunkOpener({ storage, key }: Backup): OpenChunk {
  let last: { readonly chunk: Digest; readonly plain: Uint8Array } | undefined;
  return async (chunk) => {
    if (last?.chunk === chunk) return last.plain;
    const plain = await key.open(await readChunk(storage, CHUNK_PREFIX + chunk));
    last = { chunk, plain };
    return plain;
  };
}

function contentOf(extents: readonly Extent[], open: OpenChunk): Pick<SourceFile, "size" | "read"> {
  return {
    size: extents.reduce((sum, { length }) => sum + length, 0),
    read: async (offset, wanted) => {
      const pieces: Uint8Array[] = [];
      let start = 0;
      for (const { chunk, length } of extents) {
        const [from, to] = [Math.max(0, offset - start), Math.min(length, offset + wanted - start)];
        if (from < to)
          pieces.push(chunk ? (await open(chunk)).subarray(from, to) : new Uint8Array(to - from));
        start += length;
      }
      return concatBytes(pieces);
    },
  };
}
