/**
 * The worker thread that downloads remote inputs, which keeps hashing and encryption off the daemon's main thread. For
 * each input it lists the files, downloads those that are not cached, and builds a Merkle tree of encrypted chunks. The
 * main thread owns the cache and the chunk store, and receives the chunks as files in an inbox folder.
 */

import { randomUUID } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import {
  type Digest,
  type InputLinks,
  type SealedPart,
  type Selection,
  sealIndex,
  TaskKey,
  type TreeIndex,
} from "@dekuper/protocol";
import type { HubFileAccess } from "@dekuper/protocol/internal";
import { type Hex, hexToBytes } from "viem";
import { connectRemoteCalls } from "../chunks/calls.ts";
import { retryUntilSuccess } from "./content.ts";
import {
  type AllowedPrivateHosts,
  createFileFetcher,
  type FileFetcher,
  PermanentDownloadError,
} from "./get.ts";
import { type ChunkRanges, downloadFiles, type StoredFile } from "./intake.ts";
import { LinkedRepository } from "./linked-repository.ts";
import { filesFromPresignedUrls, listRemoteFiles, type RemoteFile } from "./listing.ts";

export interface WorkerOptions {
  /** The folder where chunks are written before they are moved into the store. */
  readonly inbox: string;
}

export interface FetchInputRequest {
  readonly id: number;
  /** The URL of the remote input. */
  readonly from: string;
  readonly to: string;
  readonly select?: Selection | undefined;
  /** The consumer's token for Hugging Face, if the input needs one. */
  readonly token: string | undefined;
  /** True if the client supplies the links to a private repository instead. */
  readonly isLinked: boolean;
  readonly allowedHosts: readonly string[] | undefined;
  /** The seed of the key that encrypts the input. */
  readonly seed: Hex;
  readonly salt: Hex;
  /** Prefix for the cache keys of the input's files. */
  readonly scope: string;
  /** The modification time to give the files, in Unix milliseconds. */
  readonly mtime: number;
  /** The provider's own addresses, which tasks must not reach. */
  readonly ownAddresses: readonly string[];
  readonly opened: AllowedPrivateHosts | undefined;
}

/** A downloaded input, stored as a Merkle tree of encrypted chunks. */
export interface FetchedTree {
  readonly root: Digest;
  /** Every chunk of the tree, including its root and index. */
  readonly parts: readonly Digest[];
  /** Total unencrypted size of the files, in bytes. */
  readonly size: number;
}

/** The functions that the download thread can call on the main thread. */
export type MainThreadApi = {
  /** Returns the files among `keys` that are already cached. */
  find(request: { readonly keys: readonly string[] }): Promise<readonly StoredFile[]>;
  /** Moves an encrypted chunk from the inbox folder into the store. */
  keep(request: {
    readonly id: number;
    readonly name: Digest;
    readonly file: string;
    readonly size: number;
  }): Promise<void>;
  /** Adds fully downloaded files to the cache. */
  stored(request: { readonly id: number; readonly files: readonly StoredFile[] }): Promise<void>;
  /** Waits for presigned URLs from the consumer's client. */
  links(request: { readonly id: number; readonly first: number }, signal: AbortSignal): Promise<InputLinks>;
  /** Waits for the client to supply a file of a private repository, or its listing. */
  hubLink(
    request: { readonly id: number; readonly file: number | undefined; readonly maxBytes: number },
    signal: AbortSignal,
  ): Promise<HubFileAccess>;
  /** Reports the bytes downloaded, the total known so far, and the current error, if any. */
  progress(request: DownloadProgress & { readonly id: number }): Promise<void>;
};

export interface DownloadProgress {
  readonly done: number;
  readonly total: number;
  readonly problem?: string | undefined;
}

/** The functions that the main thread can call on the download thread. */
export type DownloadThreadApi = {
  /** Downloads an input. On a permanent failure, it returns the reason in `unfit`. */
  fetch(order: FetchInputRequest, signal: AbortSignal): Promise<FetchedTree | { readonly unfit: string }>;
};

const PROGRESS_INTERVAL_MS = 500;
/** Number of files in one cache lookup. */
const CACHE_LOOKUP_BATCH_SIZE = 1_000;

const { inbox } = workerData as WorkerOptions;
/** The provider's own addresses and subnets, which are blocked. None is ever removed, because it may have open connections. */
const providerAddresses = new Set<string>();
const mainThread = connectRemoteCalls<MainThreadApi>(parentPort as NonNullable<typeof parentPort>, {
  fetch: async (order, signal) => {
    try {
      return await fetchInput(order, signal);
    } catch (error) {
      if (error instanceof PermanentDownloadError) return { unfit: error.message };
      throw error;
    }
  },
} satisfies DownloadThreadApi);

async function fetchInput(order: FetchInputRequest, signal: AbortSignal): Promise<FetchedTree> {
  const { id, from, to, token, scope, mtime } = order;
  for (const address of order.ownAddresses) providerAddresses.add(address);
  const getPublic = createFileFetcher(providerAddresses, order.opened);
  const linked = order.isLinked
    ? new LinkedRepository({
        ask: (file, maxBytes, until) => mainThread.hubLink({ id, file, maxBytes }, until),
        get: getPublic,
        allowedHosts: order.allowedHosts,
      })
    : undefined;
  const get: FileFetcher = linked?.get ?? ((wanted) => getPublic({ ...wanted, token }));
  const key = new TaskKey(hexToBytes(order.seed), order.salt);
  const now = { done: 0, total: 0, problem: undefined as string | undefined };
  const timer = setInterval(() => void mainThread.progress({ id, ...now }), PROGRESS_INTERVAL_MS);
  try {
    const onProblem = (problem: string | undefined) => {
      now.problem = problem;
    };
    const [source = ""] = from.split("#");
    const links = (first: number) => mainThread.links({ id, first }, signal);
    const files = await retryUntilSuccess(
      source,
      { onProblem, signal },
      () =>
        linked?.list(from, order.select, signal) ??
        listRemoteFiles(from, { get, signal, links }, order.select),
    );
    const keyOf = (file: RemoteFile) => `${scope}${file.key}`;
    const stored = new Map<string, StoredFile>();
    for (let at = 0; at < files.length; at += CACHE_LOOKUP_BATCH_SIZE) {
      const keys = files.slice(at, at + CACHE_LOOKUP_BATCH_SIZE).map(keyOf);
      for (const file of await mainThread.find({ keys })) stored.set(file.key, file);
    }
    now.total = files.reduce((sum, { size = 0 }) => sum + size, 0);
    now.done = [...stored.values()].reduce((sum, { size }) => sum + size, 0);
    await mainThread.progress({ id, ...now });
    const keep = async (plain: Uint8Array): Promise<Digest> => {
      const part = await key.seal(plain);
      await storeChunk(id, part);
      return part.name;
    };
    const numbers = new Map(files.map((file, number) => [file, number]));
    const missing = [...new Map(files.map((file) => [keyOf(file), file])).values()];
    await downloadFiles(
      missing.filter((file) => !stored.has(keyOf(file))),
      {
        get,
        signal,
        keep,
        onStored: async (complete) => {
          const named = complete.map((file) => ({ ...file, key: `${scope}${file.key}` }));
          for (const file of named) stored.set(file.key, file);
          await mainThread.stored({ id, files: named });
        },
        onBytes: (bytes) => {
          now.done += bytes;
        },
        onProblem,
        renew: async (file) => {
          if (linked !== undefined) return; // each of its requests gets a new link
          const first = numbers.get(file) ?? 0;
          const fresh = filesFromPresignedUrls(source, await links(first));
          for (const [at, { url }] of fresh.entries()) Object.assign(files[first + at] ?? {}, { url });
        },
      },
    );
    const entries = files.map((file) => {
      const { size, pieces } = stored.get(keyOf(file)) as StoredFile;
      return { path: file.path === "" ? to : `${to}/${file.path}`, size, pieces };
    });
    return await buildEncryptedTree(id, key, entries, mtime);
  } finally {
    clearInterval(timer);
  }
}

/** Builds, encrypts and stores the tree index for files whose chunks are already stored. */
async function buildEncryptedTree(
  id: number,
  key: TaskKey,
  files: readonly { readonly path: string; readonly size: number; readonly pieces: ChunkRanges }[],
  mtime: number,
): Promise<FetchedTree> {
  const numbers = new Map<Digest, number>();
  for (const { pieces } of files)
    for (const [part] of pieces) if (!numbers.has(part)) numbers.set(part, numbers.size);
  const contents = [...numbers.keys()];
  const index: TreeIndex = {
    version: 1,
    parts: contents,
    files: files.map(({ path, size, pieces }) => ({
      path,
      size,
      mtime,
      mode: 0o644,
      parts: pieces.map(([part, offset, length]) => [numbers.get(part) ?? 0, offset, length]),
    })),
    links: [],
    folders: [],
    skipped: [],
    unnamed: 0,
  };
  const { root, parts } = await sealIndex(key, index);
  for (const part of parts) await storeChunk(id, part);
  const size = files.reduce((sum, file) => sum + file.size, 0);
  return { root, parts: [...parts.map(({ name }) => name), ...contents], size };
}

async function storeChunk(id: number, { name, bytes }: SealedPart): Promise<void> {
  const file = join(inbox, randomUUID());
  await writeFile(file, bytes, { flag: "wx", mode: 0o600 });
  await mainThread.keep({ id, name, file, size: bytes.length });
}
