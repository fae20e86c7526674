/**
 * The storage format of task data. A folder is a Merkle tree of encrypted chunks ("parts"), each named by its digest: the
 * root lists the chunks of the index, and the index maps each file to ranges of content chunks. A bundle lists the tree
 * and the log of every worker, so a single digest commits to a whole result or checkpoint.
 */

import { concatBytes } from "viem";
import { z } from "zod";
import { count, hex32 } from "../base/codecs.ts";
import type { Digest } from "../base/digest.ts";
import { DekuperError } from "../base/errors.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { MAX_LEASES } from "../chain/order.ts";
import { newerThanThis } from "../wire/version-errors.ts";
import { incidentsSchema } from "./incidents.ts";
import { inventorySchema } from "./inventory.ts";
import { MAX_INDEX_CHUNKS, MAX_TREE_ENTRIES } from "./limits.ts";
import { parseLongJson } from "./long-json.ts";
import { pathProblem } from "./path.ts";
import { MAX_PART_BYTES, type TaskKey } from "./task-key.ts";

const byteCountSchema = count(2 ** 53 - 1);
const fileModeSchema = count(0o777);
const relativePathSchema = z
  .string()
  .refine((text) => pathProblem(text) === undefined, "expected a relative path");
/** Marks an output entry that came from the task's working folder rather than from /output. */
const fromWorkdirSchema = z.literal(true).optional();
/** For an input entry, the rank of the only worker that receives it. */
const workerRankSchema = count(MAX_WORKERS - 1).optional();
/** For a volume entry, the version stamp of the snapshot that last changed it. */
const changedBySchema = z.string().max(64).optional();

/** The attributes of an entry that only a restore into a pod needs. */
const exactFields = {
  /** Nanoseconds to add to `mtime`. A date before 1970 makes them negative, and possibly no safe integer. */
  nanos: z.number().optional(),
  /** Unix time, microseconds. Default: the modification time. */
  ctime: z.int().optional(),
  /** The whole `st_mode`, if `mode` has other bits. */
  statMode: count(0xffff).optional(),
};

/** A file's entry in a tree's index. */
const fileSchema = z.object({
  path: relativePathSchema,
  /** Permission bits. */
  mode: fileModeSchema,
  /** Unix time, milliseconds. */
  mtime: count(2 ** 53 - 1),
  size: byteCountSchema,
  /** Where the content is stored, as an ordered list of [chunk index, offset in the plaintext, length]. */
  parts: z.array(z.tuple([count(2 ** 32), count(MAX_PART_BYTES), count(MAX_PART_BYTES)])),
  ...exactFields,
  /** The same number for all names of a hard-linked file. */
  hardLink: count(2 ** 32).optional(),
  work: fromWorkdirSchema,
  /** The file was open for writing when it was copied. */
  unfinished: z.literal(true).optional(),
  /** The setup script wrote the file, and the command has not changed it. */
  bySetup: z.literal(true).optional(),
  rank: workerRankSchema,
  by: changedBySchema,
  /** For a file in a volume, a content checksum that does not depend on the encryption key. */
  sum: z.string().max(64).optional(),
});
export type TreeFile = z.output<typeof fileSchema>;

/** The reasons why a file or folder can be left out of a tree. */
export const skipReasons = [
  "too-large",
  "name",
  "special",
  "unreadable",
  "link-outside",
  "unfinished",
] as const;

const linkSchema = z.object({
  path: relativePathSchema,
  target: z.string().min(1).max(4096),
  work: fromWorkdirSchema,
  rank: workerRankSchema,
  by: changedBySchema,
  mtime: fileSchema.shape.mtime.optional(),
  ...exactFields,
});

const folderSchema = z.object({
  path: relativePathSchema,
  mode: fileModeSchema,
  work: fromWorkdirSchema,
  by: changedBySchema,
  mtime: fileSchema.shape.mtime.optional(),
  ...exactFields,
});

const entriesSchema = z.object({
  files: z.array(fileSchema),
  links: z.array(linkSchema),
  /** Empty folders, and folders with a mode other than 0o755. All other folders are implied by the file paths. */
  folders: z.array(folderSchema),
});

/** See docs/internals/data.md. Only the agent checks these paths, so a client must never use them on its disk. */
const podOnlySchema = z.object({
  links: z.array(linkSchema.extend({ path: z.string(), target: z.string() })),
  folders: z.array(folderSchema.extend({ path: z.string(), implied: z.literal(true).optional() })),
  deleted: z.array(z.object({ path: z.string(), work: fromWorkdirSchema })),
  aliases: z.array(z.object({ alias: z.string(), path: z.string() })),
  /** Files outside the saved folders that an earlier pod wrote, and that this tree lacks. */
  missing: z.array(z.string()),
});

/** A worker lists only this many of its volumes' files: those with the smallest keys. */
export const MAX_VOLUME_KEYS = 50_000;

/** Short hashes of the paths of files in volumes, in ascending order. */
const volumeKeysSchema = z.array(count(2 ** 32 - 1)).max(MAX_VOLUME_KEYS);

/** A tree's index, which lists every entry of the folder and where its content is stored. */
const indexSchema = z.object({
  version: z.literal(1),
  /** The digests of the encrypted chunks that hold the file contents. */
  parts: z.array(hex32),
  ...entriesSchema.shape,
  /** Working folder entries whose path also exists in /output. They are restored, but are not part of the result. */
  shadowed: entriesSchema.partial().optional(),
  /** Entries that are restored into pods, but never written to the user's disk. */
  podOnly: podOnlySchema.partial().optional(),
  /** The first worker lists its volumes' files in `saved`. The others list their new ones in `unsaved`, by path in `skipped`. */
  volumePaths: z
    .object({ saved: volumeKeysSchema, unsaved: z.record(z.string(), volumeKeysSchema) })
    .partial()
    .optional(),
  /**
   * Up to 1,000 entries that were left out; `unnamed` counts the rest. A newer agent may give reasons that are not in
   * `skipReasons`.
   */
  skipped: z.array(z.object({ path: z.string(), reason: z.string().regex(/^[a-z][a-z0-9-]{0,39}$/) })),
  unnamed: count(2 ** 53 - 1),
});
export type TreeIndex = z.output<typeof indexSchema>;

const rootSchema = z.object({
  version: z.literal(1),
  /** The digests of the encrypted chunks that hold the index. */
  index: z.array(hex32).min(1).max(MAX_INDEX_CHUNKS),
  /** The number of files. `size` is their total plaintext size in bytes. */
  files: count(2 ** 53 - 1),
  size: byteCountSchema,
  /** For an output, what a receipt needs: see `openManifest`. Restoring the tree does not need the chunks of `digests`. */
  manifest: z.object({ root: hex32, seed: hex32, digests: z.array(hex32).max(MAX_INDEX_CHUNKS) }).optional(),
});
export type TreeRoot = z.output<typeof rootSchema>;

/** Maximum number of chunks in a worker's log, of which nodes retain 65 MiB. */
const MAX_LOG_CHUNKS = 16;

/** A provider's position among those of its run. */
export const resultShareSchema = z.object({ site: count(MAX_LEASES - 1), providers: count(MAX_LEASES) });

const bundleSchema = z.object({
  version: z.literal(1),
  /** One entry per worker, by rank. A worker that wrote no files has no `tree`. `log` lists the chunks of its log in order. */
  workers: z
    .array(
      z.object({
        tree: hex32.optional(),
        log: z.array(hex32).max(MAX_LOG_CHUNKS).optional(),
        incidents: incidentsSchema.optional(),
        inventory: inventorySchema.optional().catch(undefined),
      }),
    )
    .max(MAX_WORKERS),
  /** Set for a result that commits to its workers' manifests: see `sealBundleWithRoot`. */
  share: resultShareSchema.optional(),
});
/** The data of all workers of a run: a result, the output so far, or a checkpoint. */
export type Bundle = z.output<typeof bundleSchema>;

/** Fetches an encrypted chunk by digest and verifies it. `memory` is an optional output buffer that fits any chunk. */
export type ReadPart = (name: Digest, memory?: Uint8Array) => Promise<Uint8Array>;

/** The time allowed for a node to copy this many bytes into a pod or decrypt them there, in seconds. It assumes 10 MiB/s. */
export const loadingSeconds = (size: number): number => size / (10 * 2 ** 20);

/** Reads a tree's root. Throws `BLOB_CORRUPT`. */
export async function openRoot(key: TaskKey, root: Digest, read: ReadPart): Promise<TreeRoot> {
  return parseOrThrow(rootSchema, tryParseLongJson(await key.open(await read(root))), "root of a tree");
}

/** Reads and decrypts a tree's index. Throws `BLOB_CORRUPT` if it is invalid or refers to a chunk that is not in the tree. */
export async function openIndex(key: TaskKey, root: TreeRoot, read: ReadPart): Promise<TreeIndex> {
  const pieces: Uint8Array[] = [];
  for (const name of root.index) pieces.push(await key.open(await read(name)));
  const index = parseIndex(tryParseLongJson(joined(pieces.splice(0))));
  for (const file of [...index.files, ...(index.shadowed?.files ?? [])]) {
    const size = file.parts.reduce((sum, [, , length]) => sum + length, 0);
    if (size !== file.size || file.parts.some(([part]) => part >= index.parts.length))
      throw corruptDataError(`index of a tree: the parts of ${JSON.stringify(file.path)} do not add up`);
  }
  return index;
}

/** Parses the plaintext of an index. Throws `BLOB_CORRUPT`. */
export const decodeIndex = (bytes: Uint8Array): TreeIndex => parseIndex(tryParseLongJson(bytes));

/** Validates an index. File entries are validated in place, so that a list of millions is not held in memory twice. */
function parseIndex(value: unknown): TreeIndex {
  const { files } = (value ?? {}) as { readonly files?: unknown };
  if (!Array.isArray(files)) return parseOrThrow(indexSchema, value, "index of a tree");
  const index = parseOrThrow(indexSchema, { ...(value as object), files: [] }, "index of a tree");
  for (const [at, file] of files.entries())
    files[at] = parseOrThrow(fileSchema, file, "index of a tree", ["files", at]);
  return { ...index, files };
}

/** Returns the digests of all of a tree's chunks: root, index and contents. Throws `BLOB_CORRUPT`. */
export async function partsOf(key: TaskKey, root: Digest, read: ReadPart): Promise<readonly Digest[]> {
  const opened = await openRoot(key, root, read);
  const { parts } = await openIndex(key, opened, read);
  return [root, ...opened.index, ...parts];
}

/** Encrypts a bundle as a single chunk, whose digest commits to all of the bundle's data. */
export function sealBundle(key: TaskKey, workers: Bundle["workers"]) {
  return key.seal(encoded({ version: 1, workers } satisfies Bundle));
}

/** Reads a bundle. Throws `BLOB_CORRUPT`. */
export async function openBundle(key: TaskKey, sealed: Uint8Array): Promise<Bundle> {
  return parseOrThrow(bundleSchema, tryParseLongJson(await key.open(sealed)), "bundle");
}

/** Encodes roots, indexes and bundles as JSON. */
export function encoded(value: TreeRoot | TreeIndex | Bundle): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}

function parseOrThrow<Schema extends z.ZodType>(
  schema: Schema,
  value: unknown,
  what: string,
  place: readonly PropertyKey[] = [],
): z.output<Schema> {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  if (z.object({ version: z.int().min(2) }).safeParse(value).success) throw newerThanThis(`The ${what}`);
  const issue = result.error.issues[0];
  throw corruptDataError(`${what}: ${[...place, ...(issue?.path ?? [])].join(".")}: ${issue?.message}`);
}

/** Returns undefined if the bytes are not JSON. The array limit is doubled because a tree may have more chunks than entries. */
function tryParseLongJson(bytes: Uint8Array): unknown {
  try {
    return parseLongJson(bytes, 2 * MAX_TREE_ENTRIES);
  } catch {
    return undefined;
  }
}

/** Concatenates byte arrays, without copying if there is only one. */
export function joined(pieces: readonly Uint8Array[]): Uint8Array {
  return pieces.length === 1 && pieces[0] !== undefined ? pieces[0] : concatBytes(pieces);
}

function corruptDataError(why: string): DekuperError {
  return new DekuperError("BLOB_CORRUPT", `The task's data cannot be used: ${why}.`);
}
