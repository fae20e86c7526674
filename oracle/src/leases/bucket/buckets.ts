import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import {
  type AnswerOf,
  DekuperError,
  isDekuperError,
  isFallbackBetter,
  type LeaseRef,
  type RequestOf,
  type RunStatus,
} from "@dekuper/protocol";
import { Backoff } from "../../base/backoff.ts";
import type { Clock } from "../../base/clock.ts";
import { type OracleLog, sanitizeText } from "../../base/log.ts";
import type { Metrics } from "../../base/metrics.ts";
import type { BlobStore } from "../../storage/chunks/blob-store.ts";
import { type ConsumerLease, savedPinPrefix, savedPinPrefixOfKind } from "../../storage/chunks/pins.ts";
import type { DiskAllocator } from "../../storage/disk/disk-capacity.ts";
import {
  bundleAndTreeDigests,
  type LeaseJournal,
  type LeaseRecord,
  type StoredSnapshot,
} from "../../storage/journal/leases.ts";
import { currentSnapshotOf, snapshotInfoOf } from "../../storage/journal/snapshots.ts";
import { SNAPSHOT_FOLDERS } from "../bundles.ts";
import { taskKeyFromSecrets } from "../task-data.ts";
import type { BucketTransport } from "./bucket-line.ts";
import { downloadPack, type PackRange } from "./pack-download.ts";
import { Uploader } from "./uploader.ts";

export interface BucketsDeps {
  /** The folder for the uploaders' state files. */
  readonly dir: string;
  readonly journal: Pick<LeaseJournal, "find" | "live" | "recordKept">;
  readonly allocator: Pick<DiskAllocator, "grant">;
  readonly blobs: BlobStore;
  readonly line: () => Promise<BucketTransport>;
  readonly metrics: Pick<Metrics, "peer">;
  readonly clock: Clock;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

const POLL_INTERVAL_MS = 1_000;
/** A request for several chunks is answered after this long, well before the client gives up on it. */
const PULL_TURN_MS = 20_000;
const RETRY_BACKOFF_MS = { first: 2_000, most: 300_000 } as const;
/** After this many failed uploads in a row, the node reports the problem to the client, or gives up if the lease is closed. */
const MAX_UPLOAD_FAILURES = 3;
/**
 * The snapshot that a lease started from lies in an earlier lease's folder, where nobody renews it. It is uploaded again if
 * the lease has taken no other within this time.
 */
const ADOPT_AFTER_SECONDS = 600;

interface LeaseUpload {
  readonly lease: ConsumerLease;
  readonly uploader: Uploader;
  failures: number;
  problem?: string | undefined;
  busy?: Promise<void> | undefined;
}

const stateFileName = ({ taskId, index }: LeaseRef): string => `${taskId}-${index}`;
/** Returns the name of the pin that protects a snapshot's chunks from deletion while they are uploaded. */
const uploadPinName = (lease: ConsumerLease): string => `${savedPinPrefix(lease)}upload`;

/** Moves snapshots between this node and consumers' buckets. */
export class Buckets {
  private readonly deps: BucketsDeps;
  private readonly entries = new Map<string, LeaseUpload>();
  private readonly retries = new Backoff(RETRY_BACKOFF_MS.first, RETRY_BACKOFF_MS.most);

  constructor(deps: BucketsDeps) {
    this.deps = deps;
    mkdirSync(deps.dir, { recursive: true, mode: 0o700 });
    for (const record of deps.journal.live()) this.entryOf(record);
    for (const name of readdirSync(deps.dir)) if (!this.entries.has(name)) this.forget(name);
  }

  async grant(record: LeaseRecord, { links }: RequestOf<"grant">): Promise<AnswerOf<"grant">> {
    requireOrderedBucketHost(record, `${links.base}0`);
    const entry = this.entryOf(record);
    if (entry === undefined) throw new DekuperError("WRONG_STATE", "The node does not have the run's key.");
    await entry.uploader.grant(links, Math.floor(this.deps.clock.now() / 1000));
    this.retries.succeeded(stateFileName(record));
    return {};
  }

  /**
   * Downloads chunks of one object in the consumer's bucket. If none arrives, it throws `BUCKET_REFUSED`, or `BLOB_CORRUPT`
   * for bytes that do not match their digest.
   */
  async pull(
    record: LeaseRecord,
    { digest, url, offset, size, rank, more = [] }: RequestOf<"pull">,
    signal: AbortSignal,
  ): Promise<AnswerOf<"pull">> {
    const { blobs, allocator, line } = this.deps;
    requireOrderedBucketHost(record, url);
    if (record.isClosed) throw new DekuperError("WRONG_STATE", "The lease is over.");
    const grant = (bytes: number) => allocator.grant(record.consumer, { ...record, rank }, bytes);
    const { pin } = await grant(0);
    const turn = new AbortController();
    const endTurn = () =>
      turn.abort(new DekuperError("TIMED_OUT", "The bucket is too slow for a whole pack."));
    const timer = more.length > 0 ? setTimeout(endTurn, PULL_TURN_MS) : undefined;
    const until = AbortSignal.any([signal, turn.signal]);
    const download = async ({ size: bytes, ...range }: PackRange): Promise<void> => {
      await grant(bytes);
      until.throwIfAborted();
      await (await line()).get(url, { pin, ...range }, until);
      this.deps.metrics.peer.inc({ event: "bucket_bytes_in" }, bytes);
    };
    try {
      const chunks = [{ digest, offset, size }, ...more];
      return { missing: await downloadPack(chunks, { pin: (names) => blobs.add(pin, names), download }) };
    } catch (error) {
      if (!isDekuperError(error, "BUCKET_REFUSED")) throw error;
      throw new DekuperError(
        error.code,
        `The node cannot read the checkpoint: ${sanitizeText(error.message)}.`,
      );
    } finally {
      clearTimeout(timer);
    }
  }

  statusOf(lease: LeaseRecord): RunStatus["bucket"] {
    const { uploader, problem, failures = 0 } = this.entries.get(stateFileName(lease)) ?? {};
    const { isClosed, envelope, kept, checkpoint } = lease;
    if (isClosed && envelope.bucketHost !== undefined && kept !== undefined && kept === checkpoint?.digest)
      return { grantedAt: 0 };
    if (uploader?.grantedAt === undefined) return undefined;
    const { grantedAt, newest } = uploader;
    return {
      grantedAt,
      ...(newest && { checkpoint: newest }),
      ...(failures >= MAX_UPLOAD_FAILURES && problem && { problem }),
    };
  }

  /** Keeps uploading each lease's newest snapshot, even after the lease has ended, until the daemon stops. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      for (const entry of this.entries.values()) if (entry.busy === undefined) this.consider(entry, signal);
      await this.deps.clock.sleep(POLL_INTERVAL_MS, signal);
    }
    await Promise.all([...this.entries.values()].map(({ busy }) => busy));
  }

  private consider(entry: LeaseUpload, signal: AbortSignal): void {
    const { journal, clock } = this.deps;
    const { lease, uploader, failures } = entry;
    const record = journal.find(lease);
    const { isClosed = true, pause, stopCause } = record ?? {};
    const snapshot = record && snapshotToUpload(record, clock.now() / 1000);
    const isNew = snapshot !== undefined && uploader.grantedAt !== undefined && !uploader.has(snapshot);
    const isMoving = pause?.sentAt !== undefined && stopCause === undefined && !isClosed; // the transfer to the next provider needs the bandwidth
    if (isClosed && (!isNew || failures >= MAX_UPLOAD_FAILURES)) this.forget(stateFileName(lease));
    else if (isNew && !isMoving && this.retries.waitingUntil(stateFileName(lease), clock.now()) === undefined)
      entry.busy = this.upload(entry, snapshot, signal).finally(() => {
        entry.busy = undefined;
      });
  }

  private async upload(entry: LeaseUpload, snapshot: StoredSnapshot, signal: AbortSignal): Promise<void> {
    const { journal, blobs, line, clock, log } = this.deps;
    const { lease, uploader } = entry;
    const { checkpoint, output } = snapshot;
    const { previous } = journal.find(lease) ?? {};
    // Pin the chunks, because a newer snapshot may supersede this one during the upload.
    const pin = uploadPinName(lease);
    try {
      const holders = SNAPSHOT_FOLDERS.flatMap((folder) =>
        [...bundleAndTreeDigests(snapshot[folder])].map(
          (holder) => savedPinPrefixOfKind(lease, folder) + holder,
        ),
      );
      await blobs.drop([pin]);
      await blobs.add(pin, [], holders);
      const sizes = await blobs.partsOf([pin]);
      if (![...bundleAndTreeDigests(checkpoint, output)].every((holder) => sizes.has(holder)))
        throw new Error("the node has lost a part of the snapshot");
      await uploader.upload(
        snapshotInfoOf(snapshot),
        sizes,
        await line(),
        signal,
        previous && snapshotInfoOf(previous),
      );
      if (checkpoint !== undefined) journal.recordKept(lease, checkpoint.digest);
      entry.failures = 0;
      this.retries.succeeded(stateFileName(lease));
      log.info(
        { taskId: lease.taskId, index: lease.index, digest: (checkpoint ?? output)?.digest },
        "checkpoint-uploaded",
      );
    } catch (error) {
      entry.failures++;
      entry.problem = sanitizeText((error as Error).message, 200);
      this.retries.failed(stateFileName(lease), clock.now());
      if (!signal.aborted) log.warn({ ...lease, problem: entry.problem }, "checkpoint-not-uploaded");
    }
    await blobs.drop([pin]).catch(() => undefined); // the next upload or the periodic cleanup will drop the pin
  }

  private entryOf({ taskId, index, consumer, key, envelope }: LeaseRecord): LeaseUpload | undefined {
    const lease = { taskId, index, consumer };
    const name = stateFileName(lease);
    if (!this.entries.has(name) && key !== undefined && envelope.bucketHost !== undefined) {
      const uploader = new Uploader(
        join(this.deps.dir, name),
        taskKeyFromSecrets(key),
        ({ name, bytes }) => this.deps.blobs.put(uploadPinName(lease), name, bytes),
        this.deps.clock,
      );
      this.entries.set(name, { lease, uploader, failures: 0 });
    }
    return this.entries.get(name);
  }

  private forget(name: string): void {
    this.entries.get(name)?.uploader.close();
    this.entries.delete(name);
    this.retries.succeeded(name);
    rmSync(join(this.deps.dir, name), { force: true });
  }
}

/**
 * Picks the snapshot to upload, if any. A forced snapshot is uploaded without its fallback, so the fallback is picked
 * instead when it is the better of the two. `now` is Unix time.
 */
export function snapshotToUpload(record: LeaseRecord, now: number): StoredSnapshot | undefined {
  const { fallback, run } = record;
  const snapshot =
    fallback && !run && isFallbackBetter(record.snapshot, fallback) ? fallback : currentSnapshotOf(record);
  const isDue = snapshot.kind !== "start" || now - (record.startedAt ?? now) >= ADOPT_AFTER_SECONDS;
  return isDue && (snapshot.checkpoint ?? snapshot.output) ? snapshot : undefined;
}

/** Throws `NOT_ALLOWED` unless the URL points to the bucket host in the order, the only host that the provider agreed to. */
function requireOrderedBucketHost({ envelope }: LeaseRecord, url: string): void {
  const { hostname, pathname = "/" } = URL.parse(url) ?? {};
  if (hostname === undefined || hostname !== envelope.bucketHost || pathname === "/")
    throw new DekuperError("NOT_ALLOWED", `The order names no bucket at ${hostname}.`);
}
