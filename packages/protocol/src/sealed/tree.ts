import { concatBytes } from "viem";
import { z } from "zod";
import { count, hex32 } from "../base/codecs.ts";
import type { Digest } from "../base/digest.ts";
import { DekuperError } from "../base/errors.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { newerThanThis } from "../wire/features.ts";
import { MAX_INDEX_PARTS, MAX_TREE_ENTRIES } from "./limits.ts";
import { parseLongJson } from "./long-json.ts";
import { pathProblem } from "./path.ts";
import { MAX_PART_BYTES, type TaskKey } from "./task-key.ts";

const bytes = count(2 ** 53 - 1);
const mode = count(0o777);
const path = z.string().refine((text) => pathProblem(text) === undefined, "expected a relative path");
/** In an output: the entry was in the working folder, and not in /output. */
const work = z.literal(true).optional();
/** In inputs: the only worker of the run that gets the entry. */
const rank = count(MAX_WORKERS - 1).optional();
/** In a volume: the stamp of the save that changed the entry last. */
const by = z.string().max(64).optional();

/** A file of a tree. */
const fileSchema = z.object({
  path,
  /** Permission bits. */
  mode,
  /** Unix time, milliseconds. */
  mtime: count(2 ** 53 - 1),
  size: bytes,
  /** Position of its content, in order: number of the part, offset in the plain part, length. */
  parts: z.array(z.tuple([count(2 ** 32), count(MAX_PART_BYTES), count(MAX_PART_BYTES)])),
  work,
  /** The file was open for writing when it was copied. */
  unfinished: z.literal(true).optional(),
  rank,
  by,
  /** In a volume: a checksum of the content, which does not depend on the key. */
  sum: z.string().max(64).optional(),
});
export type TreeFile = z.output<typeof fileSchema>;

/** Why a tree does not contain an entry of its folder. */
export const skipReasons = [
  "too-large",
  "name",
  "special",
  "unreadable",
  "link-outside",
  "unfinished",
] as const;

const entriesSchema = z.object({
  files: z.array(fileSchema),
  links: z.array(z.object({ path, target: z.string().min(1).max(4096), work, rank, by })),
  /** Empty folders, and those with a mode other than 0o755. The others follow from the files' paths. */
  folders: z.array(z.object({ path, mode, work, by })),
});
export type TreeEntries = z.output<typeof entriesSchema>;

/** The index of a folder. */
const indexSchema = z.object({
  version: z.literal(1),
  /** Names of the sealed parts with the files' contents. */
  parts: z.array(hex32),
  ...entriesSchema.shape,
  /** Entries of the working folder whose path /output has too. They are restored, but are not part of the result. */
  shadowed: entriesSchema.partial().optional(),
  /** Entries that are not delivered, at most 1,000. `unnamed` counts the rest. For reasons, see `skipReasons`; a newer agent may have more. */
  skipped: z.array(z.object({ path: z.string(), reason: z.string().regex(/^[a-z][a-z0-9-]{0,39}$/) })),
  unnamed: count(2 ** 53 - 1),
});
export type TreeIndex = z.output<typeof indexSchema>;

const rootSchema = z.object({
  version: z.literal(1),
  /** Sealed parts that hold the index. */
  index: z.array(hex32).min(1).max(MAX_INDEX_PARTS),
  /** Number of files, and their plain bytes. */
  files: count(2 ** 53 - 1),
  size: bytes,
});
export type TreeRoot = z.output<typeof rootSchema>;

/** Maximum number of parts of a worker's log: nodes keep 65 MiB of it. */
const MAX_LOG_PARTS = 16;

const bundleSchema = z.object({
  version: z.literal(1),
  /** One entry for each worker, by rank. A worker that wrote nothing has no tree. `log`: the parts of its log, in order. */
  workers: z
    .array(z.object({ tree: hex32.optional(), log: z.array(hex32).max(MAX_LOG_PARTS).optional() }))
    .max(MAX_WORKERS),
});
/** The data of all workers of a run: a result, the output so far, or a checkpoint. */
export type Bundle = z.output<typeof bundleSchema>;

/** Returns a sealed part by its name, with verified bytes. `memory` has room for any part, and may hold the result. */
export type ReadPart = (name: Digest, memory?: Uint8Array) => Promise<Uint8Array>;

/** Time that a node may take to put so many bytes into a pod, or to open them there, in seconds. That is 10 MiB a second. */
export const loadingSeconds = (size: number): number => size / (10 * 2 ** 20);

/** Reads a tree's root. Throws `BLOB_CORRUPT`. */
export async function openRoot(key: TaskKey, root: Digest, read: ReadPart): Promise<TreeRoot> {
  return parsed(rootSchema, jsonOf(await key.open(await read(root))), "root of a tree");
}

/** Reads a tree's index. Throws `BLOB_CORRUPT`, also if a file refers to a part that the tree lacks. */
export async function openIndex(key: TaskKey, root: TreeRoot, read: ReadPart): Promise<TreeIndex> {
  const pieces: Uint8Array[] = [];
  for (const name of root.index) pieces.push(await key.open(await read(name)));
  const index = indexOf(jsonOf(joined(pieces.splice(0))));
  for (const file of [...index.files, ...(index.shadowed?.files ?? [])]) {
    const size = file.parts.reduce((sum, [, , length]) => sum + length, 0);
    if (size !== file.size || file.parts.some(([part]) => part >= index.parts.length))
      throw corrupt(`index of a tree: the parts of ${JSON.stringify(file.path)} do not add up`);
  }
  return index;
}

/** Checks the files one by one and in place, so that millions of them are in memory only once. */
function indexOf(value: unknown): TreeIndex {
  const { files } = (value ?? {}) as { readonly files?: unknown };
  if (!Array.isArray(files)) return parsed(indexSchema, value, "index of a tree");
  const index = parsed(indexSchema, { ...(value as object), files: [] }, "index of a tree");
  for (const [at, file] of files.entries())
    files[at] = parsed(fileSchema, file, "index of a tree", ["files", at]);
  return { ...index, files };
}

/** The names of all parts of a tree: root, index and contents. Throws `BLOB_CORRUPT`. */
export async function partsOf(key: TaskKey, root: Digest, read: ReadPart): Promise<readonly Digest[]> {
  const opened = await openRoot(key, root, read);
  const { parts } = await openIndex(key, opened, read);
  return [root, ...opened.index, ...parts];
}

/** Seals a bundle as one part, whose name identifies all its data. */
export function sealBundle(key: TaskKey, workers: Bundle["workers"]) {
  return key.seal(encoded({ version: 1, workers } satisfies Bundle));
}

/** Reads a bundle. Throws `BLOB_CORRUPT`. */
export async function openBundle(key: TaskKey, sealed: Uint8Array): Promise<Bundle> {
  return parsed(bundleSchema, jsonOf(await key.open(sealed)), "bundle");
}

/** Encodes roots, indexes and bundles as JSON. */
export function encoded(value: TreeRoot | TreeIndex | Bundle): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value));
}

function parsed<Schema extends z.ZodType>(
  schema: Schema,
  value: unknown,
  what: string,
  place: readonly PropertyKey[] = [],
): z.output<Schema> {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  if (z.object({ version: z.int().min(2) }).safeParse(value).success) throw newerThanThis(`The ${what}`);
  const issue = result.error.issues[0];
  throw corrupt(`${what}: ${[...place, ...(issue?.path ?? [])].join(".")}: ${issue?.message}`);
}

/** Returns undefined if the bytes are not JSON. A tree may have more parts than entries. */
function jsonOf(bytes: Uint8Array): unknown {
  try {
    return parseLongJson(bytes, 2 * MAX_TREE_ENTRIES);
  } catch {
    return undefined;
  }
}

/** Returns the bytes of all pieces. Copies nothing if there is only one. */
export function joined(pieces: readonly Uint8Array[]): Uint8Array {
  return pieces.length === 1 && pieces[0] !== undefined ? pieces[0] : concatBytes(pieces);
}

function corrupt(why: string): DekuperError {
  return new DekuperError("BLOB_CORRUPT", `The task's data cannot be used: ${why}.`);
}
