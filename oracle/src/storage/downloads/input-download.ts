/**
 * Directs the download of one input. It lists the files, hands those that are not cached to the store process, and builds
 * the index of the encrypted tree.
 */

import type { HubFileAccess } from "@dekuper/protocol";
import {
  type Digest,
  type InputLinks,
  type SealedPart,
  type Selection,
  sealIndex,
  TaskKey,
} from "@dekuper/protocol";
import { hexToBytes } from "viem";
import type {
  DownloadCallbacks,
  DownloadedFile,
  DownloadRequest,
  FileLink,
  FileToDownload,
  ListingPage,
  SourceFailure,
} from "../chunks/download-calls.ts";
import { errorFromFailure, failureFromError, PermanentDownloadError, retryUntilSuccess } from "./failures.ts";
import type { StoredFile } from "./file-cache.ts";
import {
  batchesOf,
  type InputShares,
  largestShareOf,
  type PlacedFile,
  placeFiles,
  totalSizeOf,
} from "./layout.ts";
import { LinkedRepository } from "./linked-repository.ts";
import { filesFromPresignedUrls, listRemoteFiles, type RemoteFile } from "./listing.ts";

export interface FetchInputRequest extends Pick<DownloadRequest, "seed" | "salt" | "isLinked"> {
  readonly id: number;
  /** The URL of the remote input. */
  readonly from: string;
  readonly to: string;
  readonly select?: Selection | undefined;
  readonly shares: InputShares | undefined;
  readonly allowedHosts: readonly string[] | undefined;
  /** Prefix for the cache keys of the input's files. */
  readonly scope: string;
  /** The modification time to give the files, in Unix milliseconds. */
  readonly mtime: number;
}

/** A downloaded input, stored as a Merkle tree of encrypted chunks. */
export interface FetchedTree {
  readonly root: Digest;
  /** Every chunk of the tree, including its root and index. */
  readonly parts: readonly Digest[];
  /** Total unencrypted size of the files, in bytes. */
  readonly size: number;
}

export interface DownloadProgress {
  done: number;
  total: number;
  /** For a split input, how many bytes the worker with the most gets. */
  shareBytes?: number | undefined;
  problem?: string | undefined;
}

type OfDownload<Request = unknown> = Readonly<Request & { id: number }>;

/** The functions that a download can call on the daemon's main thread. */
export type MainThreadApi = {
  listing(request: OfDownload<{ url: string }>, signal: AbortSignal): Promise<ListingPage | SourceFailure>;
  /** Returns the files among `keys` that are already cached. */
  find(request: OfDownload<{ keys: readonly string[] }>): Promise<readonly StoredFile[]>;
  /** Has the store download all batches. */
  download(request: OfDownload): Promise<{ readonly unfit?: string }>;
  /** Adds fully downloaded files to the cache. */
  stored(request: OfDownload<{ files: readonly StoredFile[] }>): Promise<void>;
  /** Stores a chunk of the tree's index. */
  put(request: OfDownload<Pick<SealedPart, "name" | "bytes">>): Promise<void>;
  /** Waits for presigned URLs from the consumer's client. */
  links(request: OfDownload<{ first: number }>, signal: AbortSignal): Promise<InputLinks>;
  /** Waits for the client to supply a file of a private repository, or its listing. */
  hubLink(
    request: OfDownload<{ file: number | undefined; maxBytes: number }>,
    signal: AbortSignal,
  ): Promise<HubFileAccess>;
  progress(request: OfDownload<Partial<DownloadProgress>>): Promise<void>;
};

/** Number of files in one cache lookup. */
const CACHE_LOOKUP_BATCH_SIZE = 1_000;

export class InputDownload implements Omit<DownloadCallbacks, "reserve"> {
  private readonly order: FetchInputRequest;
  private readonly main: MainThreadApi;
  private readonly signal: AbortSignal;
  /** The input's URL without its digest. */
  private readonly source: string;
  private readonly linked: LinkedRepository | undefined;
  /** The files that the node has, by their cache keys. */
  private readonly complete = new Map<string, StoredFile>();
  private readonly renewedUrls = new Map<number, string>();
  private renewal: Promise<unknown> = Promise.resolve();
  private listed: readonly RemoteFile[] = [];
  private batches = batchesOf([]);
  private cachedBytes = 0;

  constructor(order: FetchInputRequest, main: MainThreadApi, signal: AbortSignal) {
    const { id, from, isLinked, allowedHosts } = order;
    this.order = order;
    this.main = main;
    this.signal = signal;
    this.source = from.replace(/#.*/s, "");
    this.linked = isLinked
      ? new LinkedRepository({
          ask: (file, maxBytes, until) => main.hubLink({ id, file, maxBytes }, until),
          allowedHosts,
        })
      : undefined;
  }

  /** Throws `PermanentDownloadError` if the source is at fault. */
  async run(): Promise<FetchedTree> {
    const { main, signal, complete } = this;
    const { id, shares } = this.order;
    const onProblem = (problem: string): void => void main.progress({ id, problem });
    this.listed = await retryUntilSuccess(this.source, { onProblem, signal }, () => this.list());
    const { files, folders } = placeFiles(this.listed, shares);
    for (let at = 0; at < files.length; at += CACHE_LOOKUP_BATCH_SIZE) {
      const keys = files.slice(at, at + CACHE_LOOKUP_BATCH_SIZE).map((file) => this.keyOf(file));
      for (const file of await main.find({ id, keys })) complete.set(file.key, file);
    }
    this.cachedBytes = totalSizeOf([...complete.values()]);
    const sizes = { total: totalSizeOf(files), shareBytes: shares && largestShareOf(files) };
    await main.progress({ id, ...sizes, done: this.cachedBytes, problem: undefined });
    const missing = files.filter((file) => !complete.has(this.keyOf(file)));
    this.batches = batchesOf(new Map(missing.map((file) => [file.key, file])).values());
    const { unfit } = await main.download({ id });
    if (unfit !== undefined) throw new PermanentDownloadError(unfit);
    return this.storeIndex(files, folders);
  }

  async nextBatch(): Promise<FileToDownload[]> {
    const files = this.batches.next().value ?? [];
    return files.map(({ index, size = -1, etag, hash }) => ({
      index,
      url: this.urlOf(index),
      size,
      etag,
      hash,
    }));
  }

  link({ index, url }: Pick<FileToDownload, "index" | "url">): Promise<FileLink | SourceFailure> {
    if (this.linked !== undefined)
      return this.linked
        .link({ index, size: this.listed[index]?.size ?? 0 }, this.signal)
        .catch(failureFromError);
    // A bucket's URLs expire together and are renewed by the page, so each request waits for the one before it.
    const renewed = this.renewal.then(() => this.renew(index, url)).catch(failureFromError);
    this.renewal = renewed;
    return renewed;
  }

  async stored(downloaded: readonly DownloadedFile[]): Promise<void> {
    const files = downloaded.map(
      ({ index, pieces = [] }): StoredFile => ({
        key: this.keyOf({ index }),
        size: pieces.reduce((sum, { length }) => sum + length, 0),
        pieces: pieces.map(({ chunk, offset, length }) => [chunk, offset, length]),
      }),
    );
    for (const file of files) this.complete.set(file.key, file);
    await this.main.stored({ id: this.order.id, files });
  }

  progress({ received, problem }: Parameters<DownloadCallbacks["progress"]>[0]): Promise<void> {
    return this.main.progress({
      id: this.order.id,
      done: this.cachedBytes + received,
      problem: problem || undefined,
    });
  }

  private list(): Promise<RemoteFile[]> {
    const { main, signal } = this;
    const { id, from, select } = this.order;
    const get = async (url: string): Promise<ListingPage> => {
      const page = await main.listing({ id, url }, signal);
      if ("text" in page) return page;
      throw errorFromFailure(page);
    };
    const links = (first: number): Promise<InputLinks> => main.links({ id, first }, signal);
    return this.linked?.list(from, select, signal) ?? listRemoteFiles(from, { get, links }, select);
  }

  private async renew(first: number, expiredUrl: string): Promise<FileLink> {
    if (this.urlOf(first) === expiredUrl) {
      const page = await this.main.links({ id: this.order.id, first }, this.signal);
      for (const [at, { url }] of filesFromPresignedUrls(this.source, page).entries())
        this.renewedUrls.set(first + at, url);
    }
    return { url: this.urlOf(first) };
  }

  private keyOf({ index }: Pick<PlacedFile, "index">): string {
    return `${this.order.scope}${this.listed[index]?.key}`;
  }

  /** Normalizes the URL, so that the store sees the same host as the check of the provider's allowlist did. */
  private urlOf(index: number): string {
    return URL.parse(this.renewedUrls.get(index) ?? this.listed[index]?.url ?? "")?.href ?? "";
  }

  private async storeIndex(placed: readonly PlacedFile[], folders: readonly string[]): Promise<FetchedTree> {
    const { id, to, mtime, seed, salt } = this.order;
    const numbers = new Map<Digest, number>();
    const files = placed.map(({ index, path, rank }) => {
      const { size, pieces } = this.complete.get(this.keyOf({ index })) as StoredFile;
      const parts = pieces.map(([chunk, offset, length]): [number, number, number] => {
        const number = numbers.get(chunk) ?? numbers.size;
        numbers.set(chunk, number);
        return [number, offset, length];
      });
      return {
        path: path === "" ? to : `${to}/${path}`,
        size,
        mtime,
        mode: 0o644,
        parts,
        ...(rank !== undefined && { rank }),
      };
    });
    const { root, parts } = await sealIndex(new TaskKey(hexToBytes(seed), salt), {
      version: 1,
      parts: [...numbers.keys()],
      files,
      links: [],
      folders: folders.map((path) => ({ path: `${to}/${path}`, mode: 0o755 })),
      skipped: [],
      unnamed: 0,
    });
    for (const { name, bytes } of parts) await this.main.put({ id, name, bytes });
    return { root, parts: [...parts.map(({ name }) => name), ...numbers.keys()], size: totalSizeOf(files) };
  }
}
