/**
 * Downloads tasks' remote inputs (Hugging Face repositories, URLs and buckets) into the node's chunk store. Leases that
 * need the same input share one download, which continues only while a client keeps polling for it. Public inputs are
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
  type InputLinks,
  isDekuperError,
  needsLinks,
  needsToken,
  privateBytesOf,
  type Refusal,
  type RemoteInput,
  type WantedLinks,
} from "@dekuper/protocol";
import { type HubLink, MAX_HUB_LINKS, type WantedHubLink } from "@dekuper/protocol/internal";
import { type Address, bytesToHex, type Hex } from "viem";
import { errorFields, type OracleLog, sanitizeText } from "../../base/log.ts";
import type { InputTreeWithKey } from "../../cluster/driver.ts";
import type { BlobStore } from "../chunks/blob-store.ts";
import { connectRemoteCalls } from "../chunks/calls.ts";
import { TEMPORARY_PIN_PREFIX } from "../chunks/pins.ts";
import { FileCache } from "./file-cache.ts";
import { LinkRequests } from "./link-requests.ts";
import type {
  DownloadProgress,
  DownloadThreadApi,
  FetchedTree,
  FetchInputRequest,
  MainThreadApi,
  WorkerOptions,
} from "./worker.ts";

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
  /** Returns the hosts in the provider's private network that tasks may reach. Default: none. */
  readonly openedHosts?: () => Promise<FetchInputRequest["opened"]>;
  /** The host names and patterns that tasks may reach. Default: all. */
  readonly allowedHosts?: readonly string[];
  /** Returns the current time, in Unix seconds. */
  readonly now: () => number;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** The fields of a lease that are needed to download its inputs. */
export interface LeaseInputs {
  readonly consumer: Address;
  readonly envelope: Pick<Envelope, "remoteInputs" | "resources" | "needs">;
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
  readonly startedAt: number;
  readonly ended: AbortController;
  askedAt: number;
  done: number;
  total: number;
  problem?: string | undefined;
  readonly requests: LinkRequests;
  /** The sizes of stored chunks that do not belong to a complete file yet. */
  readonly loose: Map<Digest, number>;
  tree?: FetchedTree;
  refused?: Refusal;
}

/** A download is canceled when no client has polled it for this long. */
const DOWNLOAD_IDLE_TIMEOUT_SECONDS = 60;

/** Tracks the downloads of remote inputs, and runs them in a worker thread. */
export class Downloads {
  private readonly options: DownloadsOptions;
  private readonly cache: FileCache;
  private readonly jobs = new Map<string, DownloadJob>();
  private readonly byId = new Map<number, DownloadJob>();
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
    await this.thread?.worker.terminate();
    this.cache.close();
  }

  /**
   * Starts or continues downloading a lease's inputs, and returns the progress. Poll it until they are ready. With a
   * `token`, it handles only the inputs that need a token. Without one, it handles the rest, or all of them if the client
   * supplies `hubLinks`.
   */
  of(
    { consumer, envelope, taskId = "" }: LeaseInputs,
    links?: InputLinks,
    token?: string,
    hubLinks?: readonly HubLink[],
  ): DownloadStatus {
    const { remoteInputs = [], resources, needs: features } = envelope;
    const isLinked = token === undefined && (hubLinks !== undefined || features?.includes("hub-links"));
    const wanted = inDownloadOrder(remoteInputs).filter(
      (input) => isLinked || needsToken(input) === (token !== undefined),
    );
    const wantsHubLinks: WantedHubLink[] = [];
    const jobs = wanted.map((one) => {
      const job = this.job(one, consumer, token);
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
    const privateBytes = token === undefined ? privateBytesOf(remoteInputs) : 0;
    const later = isLinked ? 0 : privateBytes;
    if (privateBytes > this.options.maxBytes)
      return {
        kind: "refused",
        refused: unusableInputsRefusal(`this provider downloads at most ${toMiB(this.options.maxBytes)} MiB`),
      };
    if (total + later > storage) {
      const [needs, has] = [total + later, storage].map((bytes) => `${Math.ceil(bytes / 2 ** 20)} MiB`);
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

  /** Cancels and forgets the downloads, running or finished, that no client has polled recently. */
  tidy(): void {
    for (const [name, job] of this.jobs) {
      if (job.askedAt + DOWNLOAD_IDLE_TIMEOUT_SECONDS > this.options.now()) continue;
      job.ended.abort(new Error("No client wants this input any more."));
      this.jobs.delete(name);
      this.options.blobs.drop([job.pin]).catch(() => undefined); // On failure, the next daemon start drops the pin.
    }
  }

  /** Returns the target path and decryption key of each downloaded input. `roots` must be in the order that `of` returned. */
  placed({ consumer, envelope }: LeaseInputs, roots: readonly Digest[]): readonly InputTreeWithKey[] {
    return inDownloadOrder(envelope.remoteInputs).flatMap((input, at) => {
      const root = roots[at];
      return root === undefined ? [] : [{ root, to: input.to, ...this.keyOf(inputOwnerOf(input, consumer)) }];
    });
  }

  private job(input: RemoteInput, consumer: Address, token: string | undefined): DownloadJob {
    const { now } = this.options;
    const owner = inputOwnerOf(input, consumer);
    const name = JSON.stringify([owner, input.from, input.to, input.select, token]);
    const job = this.jobs.get(name) ?? this.begin(input, owner, token);
    this.jobs.set(name, job);
    job.askedAt = now();
    return job;
  }

  private begin(input: RemoteInput, owner: string, token: string | undefined): DownloadJob {
    const { from, to, select } = input;
    const startedAt = this.options.now();
    const id = ++this.lastId;
    const job: DownloadJob = {
      pin: `${TEMPORARY_PIN_PREFIX}download-${id}`,
      from,
      startedAt,
      askedAt: startedAt,
      done: 0,
      total: 0,
      ended: new AbortController(),
      loose: new Map(),
      requests: new LinkRequests(),
    };
    this.byId.set(id, job);
    const scope = owner === PUBLIC_INPUT_OWNER ? "" : `${owner} `;
    const order = { id, from, to, select, token, scope, mtime: startedAt * 1000, ...this.keyOf(owner) };
    const isLinked = from.startsWith("hf:") && needsToken(input) && token === undefined;
    this.fetch(job, { ...order, isLinked, allowedHosts: this.options.allowedHosts })
      .catch((error: unknown) => {
        if (job.ended.signal.aborted) return;
        this.options.log.warn({ from, error: errorFields(error) }, "input-not-downloaded");
        job.refused = unusableInputsRefusal(
          isDekuperError(error) ? error.message : "the provider's download failed",
        );
      })
      .finally(() => {
        this.byId.delete(id);
        this.cache.release(job.loose);
      });
    return job;
  }

  private async fetch(
    job: DownloadJob,
    order: Omit<FetchInputRequest, "ownAddresses" | "opened">,
  ): Promise<void> {
    await this.cache.opened;
    const ownAddresses = await this.options.ownAddresses();
    const opened = await this.options.openedHosts?.();
    const { work } = this.startThread();
    const fetched = await work.fetch({ ...order, ownAddresses, opened }, job.ended.signal);
    if ("unfit" in fetched) job.refused = unusableInputsRefusal(fetched.unfit);
    else {
      const lost = await this.options.blobs.add(job.pin, fetched.parts);
      if (lost.length > 0) throw new DekuperError("DISK_FULL", "The provider's disk had no room for it.");
      job.done = job.total = fetched.size;
      job.tree = fetched;
      this.options.log.info({ from: job.from, bytes: fetched.size }, "input-downloaded");
    }
  }

  private startThread(): { readonly work: DownloadThreadApi } {
    if (this.thread !== undefined) return this.thread;
    const workerData: WorkerOptions = { inbox: this.options.blobs.inbox };
    const worker = new Worker(new URL(`./worker${extname(import.meta.url)}`, import.meta.url), {
      workerData,
    });
    worker.once("error", (error) => {
      this.options.log.warn({ error: errorFields(error) }, "downloads-failed");
      this.thread = undefined;
      for (const job of this.byId.values())
        job.refused = unusableInputsRefusal("the provider's download failed");
    });
    this.thread = { worker, work: connectRemoteCalls<DownloadThreadApi>(worker, this.answers()) };
    return this.thread;
  }

  private answers(): MainThreadApi {
    const need = (id: number): DownloadJob => {
      const job = this.byId.get(id);
      if (job === undefined) throw new Error("No client wants this input any more.");
      return job;
    };
    return {
      find: async ({ keys }) => this.cache.find(keys),
      keep: async ({ id, name, file, size }) => {
        const job = need(id);
        const starts = [...this.jobs.values()].map(({ startedAt }) => startedAt);
        const busySince = Math.min(this.options.now(), ...starts);
        await this.cache.adopt(job.pin, name, file, size, busySince);
        job.loose.set(name, size);
      },
      stored: async ({ id, files }) => {
        const { loose } = need(id);
        for (const { pieces } of files) for (const [part] of pieces) loose.delete(part);
        await this.cache.add(files);
      },
      links: ({ id, first }, signal) => need(id).requests.askBucket(first, signal),
      hubLink: ({ id, file, maxBytes }, signal) => need(id).requests.askHub(file, maxBytes, signal),
      progress: async ({ id, done, total, problem }) => {
        Object.assign(this.byId.get(id) ?? {}, { done, total, problem });
      },
    };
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
  needsLinks(input) || needsToken(input) ? consumer : PUBLIC_INPUT_OWNER;

const toMiB = (bytes: number) => Math.ceil(bytes / 2 ** 20);
const unusableInputsRefusal = (why: string): Refusal => ({ reason: "inputs-unfit", has: sanitizeText(why) });
