/**
 * Downloads tasks' remote inputs (Hugging Face repositories, URLs and buckets) into the node's chunk store. Leases that
 * need the same input share one download, which continues only while one of them is waiting for it. Public inputs are
 * cached for all consumers. Private inputs are encrypted with a separate key for each consumer, and are never shared
 * between consumers.
 */

import { createHash, hkdfSync } from "node:crypto";
import { extname } from "node:path";
import { Worker } from "node:worker_threads";
import {
  DekuperError,
  type Digest,
  type Envelope,
  type HubLink,
  type InputLinks,
  isDekuperError,
  MAX_HUB_LINKS,
  needsLinks,
  needsToken,
  type Refusal,
  type RemoteInput,
  ranksOfSite,
  type WantedHubLink,
  type WantedLinks,
} from "@dekuper/protocol";
import { toCidr } from "@dekuper/protocol/node";
import { type Address, bytesToHex, type Hex } from "viem";
import { errorFields, type OracleLog, sanitizeText } from "../../base/log.ts";
import type { InputTreeWithKey, PrivateHost } from "../../cluster/driver.ts";
import type { BlobStore } from "../chunks/blob-store.ts";
import { connectRemoteCalls } from "../chunks/calls.ts";
import type { DownloadRequest } from "../chunks/download-calls.ts";
import { TEMPORARY_PIN_PREFIX } from "../chunks/pins.ts";
import { FileCache } from "./file-cache.ts";
import type { DownloadProgress, FetchedTree, FetchInputRequest, MainThreadApi } from "./input-download.ts";
import { type InputShares, totalSizeOf } from "./layout.ts";
import { LinkRequests } from "./link-requests.ts";
import type { DownloadThreadApi } from "./worker.ts";

export interface DownloadsOptions {
  readonly blobs: BlobStore;
  /** Throws `DISK_FULL` unless the disk has `size` bytes to spare. */
  readonly requireSpare: (size: number) => Promise<void>;
  /** Folder of the cache's index. */
  readonly dir: string;
  /** A 32-byte secret from which the encryption keys for downloads are derived. */
  readonly secret: Uint8Array;
  /** Maximum size of downloaded files on the disk, in bytes. */
  readonly maxBytes: number;
  /** Returns the provider's own addresses, which tasks must not reach. */
  readonly ownAddresses: () => Promise<readonly string[]>;
  /** Returns the hosts in the provider's private network that tasks may reach, and their CA certificates. Default: none. */
  readonly openedHosts?: () => Promise<{
    readonly hosts: readonly PrivateHost[];
    readonly ca?: string | undefined;
  }>;
  /** The host names and patterns that tasks may reach. Default: all. */
  readonly allowedHosts?: readonly string[];
  /** Returns the current time, in Unix seconds. */
  readonly now: () => number;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** The fields of a lease that are needed to download its inputs. */
export interface LeaseInputs {
  readonly consumer: Address;
  readonly envelope: Pick<Envelope, "remoteInputs" | "resources"> & { readonly workers?: number };
  /** The provider's number in a multi-provider run, which selects its shares of split inputs. */
  readonly site?: number | undefined;
  readonly taskId?: string;
}

/** The progress of a lease's downloads. */
export type DownloadStatus =
  | { readonly kind: "ready"; readonly trees: readonly FetchedTree[] }
  | { readonly kind: "refused"; readonly refused: Refusal }
  | {
      readonly kind: "coming";
      readonly doing: string;
      readonly wantsLinks?: WantedLinks | undefined;
      readonly wantsHubLinks?: WantedHubLink[];
    };

/** The running or finished download of one input, shared by all leases that need it. */
interface DownloadJob extends DownloadProgress {
  /** The pin that keeps the downloaded chunks from being deleted until a lease pins them. */
  readonly pin: string;
  readonly from: string;
  readonly owner: string;
  readonly startedAt: number;
  readonly ended: AbortController;
  askedAt: number;
  readonly requests: LinkRequests;
  tree?: FetchedTree;
  refused?: Refusal;
}

/** One attempt at a download. */
interface DownloadAttempt {
  readonly job: DownloadJob;
  readonly request: DownloadRequest;
  /** The bytes reserved in the cache that do not belong to a complete file yet. */
  looseBytes: number;
}

/** How often a download is started if the store process keeps exiting. Complete files are not downloaded again. */
const MAX_ATTEMPTS = 3;
/** A download is canceled when no lease has wanted it for this long. */
const DOWNLOAD_IDLE_TIMEOUT_SECONDS = 60;

/** Tracks the downloads of remote inputs. A worker thread lists their files, and the store process fetches them. */
export class Downloads {
  private readonly options: DownloadsOptions;
  private readonly cache: FileCache;
  private readonly jobs = new Map<string, DownloadJob>();
  private readonly attempts = new Map<number, DownloadAttempt>();
  /** The provider's own addresses and subnets. One that has been seen stays blocked. */
  private readonly ownRanges = new Set<string>();
  private thread: { readonly worker: Worker; readonly work: DownloadThreadApi } | undefined;
  private lastId = 0;

  constructor(options: DownloadsOptions) {
    this.options = options;
    this.cache = new FileCache(options);
  }

  /** The cache of downloaded files. */
  get files(): Pick<FileCache, "tidy"> {
    return this.cache;
  }

  async stop(): Promise<void> {
    await this.cache.opened;
    for (const { ended } of this.jobs.values()) ended.abort();
    await this.thread?.worker.terminate();
    this.cache.close();
  }

  /**
   * Starts or continues downloading a lease's inputs, and returns the progress. Poll it until they are ready. With a
   * `token`, it handles only the inputs that need a token. Without one, it handles the rest, or all of them if the client
   * supplies `hubLinks`.
   */
  of(lease: LeaseInputs, links?: InputLinks, token?: string, hubLinks?: readonly HubLink[]): DownloadStatus {
    const { envelope, taskId = "" } = lease;
    const { remoteInputs = [], resources } = envelope;
    const isLinked = token === undefined && hubLinks !== undefined;
    const wanted = inDownloadOrder(remoteInputs).filter(
      (input) => isLinked || needsToken(input) === (token !== undefined),
    );
    const wantsHubLinks: WantedHubLink[] = [];
    const jobs = wanted.map((one) => {
      const job = this.job(one, lease, token);
      const input = remoteInputs.indexOf(one);
      if (job.from === links?.from) job.requests.giveBucket(links);
      for (const link of hubLinks ?? []) if (link.input === input) job.requests.giveHub(link);
      // Each input has a fixed share, so that none displaces what the client is already getting for another.
      const share = MAX_HUB_LINKS / remoteInputs.filter(needsToken).length;
      for (const file of job.requests.wantedOfHub(taskId, this.options.now()).slice(0, share))
        wantsHubLinks.push({ input, ...file });
      return job;
    });
    const refused = jobs.find((job) => job.refused !== undefined)?.refused;
    if (refused !== undefined) return { kind: "refused", refused };
    const done = jobs.reduce((sum, job) => sum + job.done, 0);
    const total = jobs.reduce((sum, job) => sum + Math.max(job.done, job.total), 0);
    const storage = resources.storageMiB * 2 ** 20;
    // Inputs that need a token may be downloaded after the order is placed, so check in advance that they will fit.
    const pending = token === undefined ? remoteInputs : [];
    const privateBytes = privateBytesFor(pending, envelope.workers ?? 1);
    const needed = bytesPerWorkerOf(jobs) + (isLinked ? 0 : privateBytesFor(pending, 1));
    if (privateBytes > this.options.maxBytes)
      return {
        kind: "refused",
        refused: unusableInputsRefusal(`this provider downloads at most ${toMiB(this.options.maxBytes)} MiB`),
      };
    if (needed > storage) {
      const [needs, has] = [needed, storage].map((bytes) => `${Math.ceil(bytes / 2 ** 20)} MiB`);
      return { kind: "refused", refused: { reason: "inputs-exceed-storage", needs, has } };
    }
    const trees = jobs.flatMap(({ tree }) => (tree === undefined ? [] : [tree]));
    if (trees.length === jobs.length) return { kind: "ready", trees };
    const [wantsLinks] = jobs.flatMap(({ from, requests: { wantedOfBucket: first } }) =>
      first === undefined ? [] : { from, first },
    );
    const problem = jobs.find((job) => job.problem !== undefined)?.problem;
    const far = `downloading the inputs: ${toMiB(done)} of ${toMiB(total)} MiB`;
    return {
      kind: "coming",
      doing: problem === undefined ? far : `${far}; ${problem}`,
      wantsLinks,
      ...(wantsHubLinks.length > 0 && { wantsHubLinks }),
    };
  }

  /**
   * Cancels and forgets the downloads, running or finished, that no client has polled recently. Those of the `awaited`
   * leases continue, unless they have failed or outgrown the lease's storage.
   */
  tidy(awaited: readonly LeaseInputs[] = []): void {
    for (const lease of awaited) {
      const { remoteInputs = [], resources } = lease.envelope;
      const jobs = remoteInputs.flatMap((input) => this.jobs.get(jobNameOf(input, lease)) ?? []);
      if (jobs.some(({ refused }) => refused) || bytesPerWorkerOf(jobs) > resources.storageMiB * 2 ** 20)
        continue;
      for (const job of jobs) job.askedAt = this.options.now();
    }
    for (const [name, job] of this.jobs) {
      if (job.askedAt + DOWNLOAD_IDLE_TIMEOUT_SECONDS > this.options.now()) continue;
      job.ended.abort(new Error("No client wants this input any more."));
      this.jobs.delete(name);
      this.options.blobs.drop([job.pin]).catch(() => undefined); // On failure, the next daemon start drops the pin.
    }
  }

  /** Deletes the cached private inputs of a consumer. Leases that use them have pinned their own. */
  async forgetPrivate(consumer: Address): Promise<void> {
    for (const [name, job] of this.jobs) {
      if (job.owner !== consumer || job.tree === undefined) continue;
      this.jobs.delete(name);
      await this.options.blobs.drop([job.pin]);
    }
    await this.cache.forgetScope(cacheScopeOf(consumer));
  }

  /** Returns the target path and decryption key of each downloaded input. `roots` must be in the order that `of` returned. */
  placed({ consumer, envelope }: LeaseInputs, roots: readonly Digest[]): readonly InputTreeWithKey[] {
    return inDownloadOrder(envelope.remoteInputs).flatMap((input, at) => {
      const root = roots[at];
      return root === undefined ? [] : [{ root, to: input.to, ...this.keyOf(inputOwnerOf(input, consumer)) }];
    });
  }

  private job(input: RemoteInput, lease: LeaseInputs, token: string | undefined): DownloadJob {
    const name = jobNameOf(input, lease, token);
    const job = this.jobs.get(name) ?? this.begin(input, lease, token);
    this.jobs.set(name, job);
    job.askedAt = this.options.now();
    return job;
  }

  private begin(input: RemoteInput, lease: LeaseInputs, token: string | undefined): DownloadJob {
    const { from, to, select } = input;
    const startedAt = this.options.now();
    const owner = inputOwnerOf(input, lease.consumer);
    const job: DownloadJob = {
      pin: `${TEMPORARY_PIN_PREFIX}download-${++this.lastId}`,
      from,
      owner,
      startedAt,
      askedAt: startedAt,
      done: 0,
      total: 0,
      ended: new AbortController(),
      requests: new LinkRequests(),
    };
    const order = {
      from,
      to,
      select,
      shares: sharesOf(input, lease),
      scope: cacheScopeOf(owner),
      mtime: startedAt * 1000,
      isLinked: from.startsWith("hf:") && needsToken(input) && token === undefined,
      allowedHosts: this.options.allowedHosts,
      ...this.keyOf(owner),
    };
    void this.run(job, order, token);
    return job;
  }

  private async run(job: DownloadJob, order: Omit<FetchInputRequest, "id">, token?: string): Promise<void> {
    for (let count = 1; (job.tree ?? job.refused) === undefined; count++) {
      const id = ++this.lastId;
      try {
        await this.fetch(job, { ...order, id }, token);
      } catch (error) {
        if (job.ended.signal.aborted) return;
        this.options.log.warn({ from: job.from, error: errorFields(error) }, "input-not-downloaded");
        if (count < MAX_ATTEMPTS && isDekuperError(error, "COMPONENT_FAILED")) continue;
        job.refused = unusableInputsRefusal(
          isDekuperError(error) ? error.message : "the provider's download failed",
        );
      } finally {
        this.cache.release(this.attempts.get(id)?.looseBytes ?? 0);
        this.attempts.delete(id);
      }
    }
  }

  private async fetch(job: DownloadJob, order: FetchInputRequest, token?: string): Promise<void> {
    await this.cache.opened;
    for (const address of await this.options.ownAddresses())
      this.ownRanges.add(toCidr(address.replace(/%[^/]*/, "")));
    const { hosts: opened, ca: privateCa } = (await this.options.openedHosts?.()) ?? {};
    job.ended.signal.throwIfAborted();
    const { id, seed, salt, isLinked } = order;
    const request = {
      own: [...this.ownRanges],
      opened,
      privateCa,
      token,
      pin: job.pin,
      seed,
      salt,
      isLinked,
    };
    this.attempts.set(id, { job, request, looseBytes: 0 });
    const fetched = await this.startThread().work.fetch(order, job.ended.signal);
    if ("unfit" in fetched) job.refused = unusableInputsRefusal(fetched.unfit);
    else {
      const lost = await this.options.blobs.add(job.pin, fetched.parts);
      if (lost.length > 0) throw new DekuperError("DISK_FULL", "The provider's disk had no room for it.");
      job.done = job.total = fetched.size;
      job.problem = undefined;
      job.tree = fetched;
      this.options.log.info({ from: job.from, bytes: fetched.size }, "input-downloaded");
    }
  }

  private startThread(): { readonly work: DownloadThreadApi } {
    if (this.thread !== undefined) return this.thread;
    const worker = new Worker(new URL(`./worker${extname(import.meta.url)}`, import.meta.url));
    worker.once("error", (error) => {
      this.options.log.warn({ error: errorFields(error) }, "downloads-failed");
      this.thread = undefined;
      for (const { job } of this.attempts.values()) {
        job.refused = unusableInputsRefusal("the provider's download failed");
        job.ended.abort(error);
      }
    });
    this.thread = { worker, work: connectRemoteCalls<DownloadThreadApi>(worker, this.answers()) };
    return this.thread;
  }

  private answers(): MainThreadApi {
    const { blobs } = this.options;
    return {
      listing: ({ id, url }, signal) => blobs.listing({ ...this.attempt(id).request, url }, signal),
      find: ({ id, keys }) => this.cache.find(keys, this.attempt(id).job.pin),
      download: ({ id }) =>
        blobs.download(
          this.attempt(id).request,
          async ({ name, request }) =>
            name === "reserve"
              ? this.reserve(id, Number(request))
              : this.thread?.work.answer({ id, name, request }),
          this.attempt(id).job.ended.signal,
        ),
      stored: async ({ id, files }) => {
        this.attempt(id).looseBytes -= totalSizeOf(files);
        await this.cache.add(files);
      },
      put: async ({ id, name, bytes }) => {
        await this.reserve(id, bytes.length);
        await blobs.put(this.attempt(id).job.pin, name, bytes);
      },
      links: ({ id, first }, signal) => this.attempt(id).job.requests.askBucket(first, signal),
      hubLink: ({ id, file, maxBytes }, signal) =>
        this.attempt(id).job.requests.askHub(file, maxBytes, signal),
      progress: async ({ id, ...progress }) => {
        Object.assign(this.attempts.get(id)?.job ?? {}, progress);
      },
    };
  }

  private attempt(id: number): DownloadAttempt {
    const attempt = this.attempts.get(id);
    if (attempt === undefined) throw new Error("No client wants this input any more.");
    return attempt;
  }

  private async reserve(id: number, bytes: number): Promise<void> {
    const starts = [...this.jobs.values()].map(({ startedAt }) => startedAt);
    await this.cache.reserve(bytes, Math.min(this.options.now(), ...starts));
    const attempt = this.attempts.get(id);
    if (attempt === undefined) this.cache.release(bytes);
    else attempt.looseBytes += bytes;
  }

  private keyOf(owner: string): { readonly seed: Hex; readonly salt: Hex } {
    const seed = hkdfSync("sha256", this.options.secret, "", `inputs of ${owner}`, 32);
    const salt = createHash("sha256").update(`inputs of ${owner}`).digest();
    return { seed: bytesToHex(new Uint8Array(seed)), salt: bytesToHex(salt) };
  }
}

/** Puts the inputs last that may have to wait for the order. */
const inDownloadOrder = (inputs: readonly RemoteInput[] = []): RemoteInput[] =>
  inputs.toSorted((a, b) => Number(needsToken(a)) - Number(needsToken(b)));

const PUBLIC_INPUT_OWNER = "public";
/** Returns whose key encrypts an input: the consumer's for a private input, so that it is never shared with others. */
const inputOwnerOf = (input: RemoteInput, consumer: Address) =>
  isPrivateInput(input) ? consumer : PUBLIC_INPUT_OWNER;

export const isPrivateInput = (input: RemoteInput): boolean => needsLinks(input) || needsToken(input);

const cacheScopeOf = (owner: string): string => (owner === PUBLIC_INPUT_OWNER ? "" : `${owner} `);

function sharesOf(
  { split }: RemoteInput,
  { envelope: { workers = 1 }, site = 0 }: LeaseInputs,
): InputShares | undefined {
  return split === undefined ? undefined : { count: split, ranks: ranksOfSite({ workers }, site) };
}

/** Leases share a download if it has the same name for them. */
const jobNameOf = (input: RemoteInput, lease: LeaseInputs, token?: string): string =>
  JSON.stringify([
    inputOwnerOf(input, lease.consumer),
    input.from,
    input.to,
    input.select,
    sharesOf(input, lease),
    token,
  ]);

const bytesPerWorkerOf = (jobs: readonly DownloadProgress[]): number =>
  jobs.reduce((sum, { shareBytes, done, total }) => sum + (shareBytes ?? Math.max(done, total)), 0);

/** Estimates how much of the private repositories this many workers need together. */
const privateBytesFor = (inputs: readonly RemoteInput[], workers: number): number =>
  inputs.reduce((sum, { privateBytes = 0, split = workers }) => sum + (privateBytes * workers) / split, 0);

const toMiB = (bytes: number) => Math.ceil(bytes / 2 ** 20);
const unusableInputsRefusal = (why: string): Refusal => ({ reason: "inputs-unfit", has: sanitizeText(why) });
