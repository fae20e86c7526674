/**
 * Manages the pods of leases that a client has prepared but not yet ordered. The pods are created and loaded with inputs
 * in advance, so that the command can start as soon as billing does. Nobody pays for them yet, so they are deleted when
 * the client stops polling or their capacity is needed. `planWaitingLeases` makes those decisions, and this module applies them.
 */

import {
  type HubLink,
  type InputLinks,
  isDekuperError,
  isSplit,
  type LeaseRef,
  type Refusal,
} from "@dekuper/protocol";
import { leaseName } from "../base/lease-name.ts";
import { errorFields, type OracleLog, sanitizeText } from "../base/log.ts";
import type { ClusterDriver, LeaseObservation } from "../cluster/driver.ts";
import { IMAGE_BUILD_FAILED_REASON } from "../cluster/workers/reasons.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { inputPinPrefix, isUploadPin, workerRankOfPin } from "../storage/chunks/pins.ts";
import type { Pin } from "../storage/chunks/store-process.ts";
import type { DownloadStatus, Downloads } from "../storage/downloads/downloads.ts";
import { pinDownloadsForLease } from "../storage/downloads/keep-fetched.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { GpuHolds } from "./gpu-holds.ts";
import type { OfferContext } from "./plan/quote.ts";
import { isAwaited, planWaitingLeases, type WaitingLease, type WaitingLeaseAction } from "./plan/waiting.ts";

export interface WaitingPodsDeps {
  readonly driver: Pick<ClusterDriver, "prepare" | "preload" | "tearDown">;
  /** Returns the leases last observed in the cluster, or undefined while the API server is unreachable. */
  readonly seen: () => readonly LeaseObservation[] | undefined;
  /** The store of encrypted chunks that consumers have uploaded. */
  readonly blobs: Pick<BlobStore, "add" | "sync" | "pins" | "page" | "forPods">;
  /** Downloads the leases' remote inputs. */
  readonly downloads: Pick<Downloads, "of" | "placed" | "tidy">;
  readonly journal: Pick<LeaseJournal, "live" | "find" | "forget" | "recordFetched">;
  /** Returns the capacity that active leases leave free. */
  readonly freeCapacity: (signal: AbortSignal) => Promise<Pick<OfferContext, "free" | "owed">>;
  readonly gpuHolds?: Pick<GpuHolds, "look" | "claims" | "isCheckingFor">;
  /** Returns the chain's time, in Unix seconds. */
  readonly now: () => number;
  readonly log: Pick<OracleLog, "info" | "warn">;
  /** Called once for each order whose pods the cluster refuses or cannot start. */
  readonly onFailure?: (lease: LeaseRef, reason: string, message: string) => void;
}

/** How long a pod may have a problem before the node refuses the order, in seconds. */
const POD_FAILURE_GRACE_SECONDS = 30;
/** How long the cluster may take to show that pods are being deleted, in seconds. */
const DELETION_LAG_SECONDS = 15;
/** Number of chunks that are copied into the pods in one batch. */
const PRELOAD_BATCH_SIZE = 512;

interface WaitingLeaseState {
  askedAt: number;
  firstAskedAt?: number;
  preparingSeconds?: number;
  /** The provider's number in the run, as the client has announced it. */
  site?: number;
  fate?: WaitingLeaseAction;
  problemSince?: number | undefined;
  refused?: Refusal;
  download?: DownloadStatus;
  /** The pins that hold the lease's data, as of the last reconcile pass. */
  given?: readonly Pin[];
  /** What these pods have received so far: the number of chunks from each pin, and the number of downloaded inputs. */
  loaded?: { readonly pods: string; readonly parts: Map<string, number>; trees: number };
  /** Aborts copying data into the pods. */
  readonly gone: AbortController;
}

/** The state of a waiting lease's pods. */
export type PodReadiness =
  /** `hasInputs` is true once every pod has all the inputs that the consumer has uploaded so far. */
  | { readonly kind: "ready"; readonly hasInputs: boolean }
  | { readonly kind: "yielding" }
  | Extract<DownloadStatus, { kind: "coming" }>
  | { readonly kind: "refused"; readonly refused: Refusal };

/** Creates pods for expected orders, and deletes them when the client stops polling. */
export class WaitingPods {
  private readonly deps: WaitingPodsDeps;
  private readonly entries = new Map<string, WaitingLeaseState>();
  private readonly busy = new Map<string, Promise<void>>();
  /** When each lease's pods were deleted before its order. The entry stays until they are gone. */
  private readonly leaving = new Map<string, number>();
  private leftAt: number | undefined;
  private readonly startedAt: number;

  constructor(deps: WaitingPodsDeps) {
    this.deps = deps;
    this.startedAt = deps.now();
  }

  /** Returns the leases that have been prepared but not yet ordered. */
  waiting(): LeaseRecord[] {
    return this.deps.journal.live().filter(({ steps }) => !steps.has("hired"));
  }

  /** Returns when the lease's client last polled, in Unix seconds. Defaults to the time at which the daemon started. */
  lastAsked(lease: LeaseRef): number {
    return this.entries.get(leaseName(lease))?.askedAt ?? this.startedAt;
  }

  /** Records that a client still wants its pods, and starts or continues downloading their remote inputs. */
  async ask(
    lease: LeaseRecord,
    inputLinks?: InputLinks,
    hubLinks?: readonly HubLink[],
    site = 0,
  ): Promise<void> {
    const { downloads, now } = this.deps;
    const entry = this.entryOf(lease);
    entry.askedAt = now();
    entry.firstAskedAt ??= entry.askedAt;
    entry.preparingSeconds = entry.askedAt - entry.firstAskedAt;
    entry.site ??= site;
    if (lease.envelope.remoteInputs === undefined || lease.fetched !== undefined) return;
    entry.download = downloads.of({ ...lease, site: entry.site }, inputLinks, undefined, hubLinks);
    if (entry.download.kind === "ready") await pinDownloadsForLease(this.deps, lease, entry.download.trees);
  }

  /** Returns the last Unix time at which the pods of a contender were still being deleted, and so may have blocked an order. */
  clearedAt(): number | undefined {
    return this.leaving.size > 0 ? this.deps.now() : this.leftAt;
  }

  /** Marks a lease as abandoned by its client. */
  dismiss(lease: LeaseRef): void {
    this.entryOf(lease).askedAt = 0;
  }

  /** Deletes an unordered lease at once, so that it can be prepared again in another place when `hasPods` is false. */
  discard(lease: LeaseRef): void {
    this.deps.journal.forget(lease);
    this.entries.get(leaseName(lease))?.gone.abort();
    this.entries.delete(leaseName(lease));
  }

  hasPods(lease: LeaseRef): boolean {
    const name = leaseName(lease);
    return this.busy.has(name) || (this.deps.seen() ?? []).some((other) => leaseName(other) === name);
  }

  /** Refuses an order whose data has been evicted from the disk. */
  evict(lease: LeaseRef): void {
    this.entryOf(lease).refused = { reason: "disk-full" };
  }

  isDismissed(lease: LeaseRef): boolean {
    return this.lastAsked(lease) === 0;
  }

  /** Tells whether the consumer had uploaded any data for a lease as of the last reconcile pass. */
  hasGiven(lease: LeaseRef): boolean {
    return this.entryOf(lease).given?.some(({ name }) => isUploadPin(name)) ?? false;
  }

  standingOf(lease: LeaseRef): PodReadiness {
    const { fate, refused, download } = this.entryOf(lease);
    if (refused !== undefined) return { kind: "refused", refused };
    if (download !== undefined && download.kind !== "ready") return download;
    if (this.deps.gpuHolds?.isCheckingFor(lease))
      return { kind: "coming", doing: "Checking which GPUs are in use." };
    if (fate === "yield") return { kind: "yielding" };
    const leases = this.deps.seen();
    if (leases === undefined) return { kind: "coming", doing: "The node cannot reach its cluster." };
    const seen = leases.find((other) => leaseName(other) === leaseName(lease));
    if (seen !== undefined && arePodsReady(seen) && !seen.terminating)
      return { kind: "ready", hasInputs: this.isLoaded(seen) };
    return { kind: "coming", doing: seen?.message ?? describePodProgress(seen) };
  }

  /** Runs one reconcile pass, which creates missing pods and deletes unwanted ones. It does not wait for those operations. */
  async look(signal: AbortSignal): Promise<void> {
    const { journal, gpuHolds, now } = this.deps;
    for (const record of this.waiting())
      this.entryOf(record).given = await this.deps.blobs.pins(inputPinPrefix(record));
    const seen = this.deps.seen();
    const waiting = this.waiting();
    this.deps.downloads.tidy(
      waiting.flatMap((record) => {
        const entry = this.entryOf(record);
        const isWanted =
          entry.download?.kind === "coming" && entry.refused === undefined && isAwaited(entry, now());
        return isWanted ? { ...record, site: entry.site } : [];
      }),
    );
    const names = new Set(waiting.map(leaseName));
    for (const [name, { gone }] of this.entries) {
      if (names.has(name)) continue;
      gone.abort(); // If the lease was ordered, its pods get the remaining data along with the task's key.
      this.entries.delete(name);
    }
    if (seen === undefined) return;
    gpuHolds?.look(seen, signal);
    this.leftAt = this.clearedAt();
    const seenOf = new Map(seen.map((lease) => [leaseName(lease), lease]));
    for (const [name, at] of this.leaving) {
      const lease = seenOf.get(name);
      if (lease === undefined || (!lease.terminating && now() > at + DELETION_LAG_SECONDS))
        this.leaving.delete(name);
    }
    const live = new Set(journal.live().map(leaseName));
    for (const lease of seen)
      if (!live.has(leaseName(lease)) && journal.find(lease) === undefined && !gpuHolds?.claims(lease))
        this.tearDown(lease, signal);
    if (waiting.length === 0) return;
    const leases = waiting.map((record): WaitingLease & { readonly record: LeaseRecord } => ({
      record,
      resources: record.envelope.resources,
      workers: record.envelope.workers,
      pools: record.pools,
      preparedAt: Math.floor(record.createdAt / 1000),
      askedAt: this.lastAsked(record),
      preparingSeconds: this.entryOf(record).preparingSeconds,
      quotedUntil: record.quote?.expiry ?? 0,
      hasPods: seenOf.has(leaseName(record)),
      isPrivate: record.envelope.isPrivate,
    }));
    const isStuck = seen.some(
      (lease) => lease.reason === "Unschedulable" && journal.find(lease)?.steps.has("hired") === true,
    );
    const freeCapacity = await this.deps.freeCapacity(signal);
    // A lease may have been ordered while the capacity was read, and its pods are then no longer this module's.
    for (const [{ record }, fate] of planWaitingLeases(leases, { ...freeCapacity, isStuck }, now()))
      if (journal.find(record)?.steps.has("hired") === false)
        this.follow(record, fate, seenOf.get(leaseName(record)), signal);
  }

  /** Resolves when no pod is being created or deleted. */
  async settled(): Promise<void> {
    await Promise.all(this.busy.values());
  }

  private follow(
    record: LeaseRecord,
    fate: WaitingLeaseAction,
    seen: LeaseObservation | undefined,
    signal: AbortSignal,
  ): void {
    const entry = this.entryOf(record);
    entry.fate = fate;
    this.watch(record, entry, seen);
    if (fate === "forget" && seen === undefined) {
      this.deps.journal.forget(record);
      this.entries.delete(leaseName(record));
    } else if (fate !== "hold" || entry.refused !== undefined || this.deps.gpuHolds?.isCheckingFor(record)) {
      if (seen !== undefined) this.tearDown(record, signal);
    } else if (seen === undefined) this.make(record, entry, signal);
    else if (seen.stage === "gone")
      this.tearDown(record, signal); // A later pass recreates the pods.
    else if (arePodsReady(seen)) this.load(seen, entry, signal);
  }

  /** Refuses the order if the cluster has been unable to start its pods for too long. */
  private watch(lease: LeaseRef, entry: WaitingLeaseState, seen: LeaseObservation | undefined): void {
    const now = this.deps.now();
    // No command has started yet, so a container that has ended has failed to start.
    const problem =
      seen?.stage === "ended" ? "StartError" : seen?.stage === "pending" ? seen.reason : undefined;
    entry.problemSince = problem === undefined ? undefined : (entry.problemSince ?? now);
    const graceSeconds = problem === IMAGE_BUILD_FAILED_REASON ? 0 : POD_FAILURE_GRACE_SECONDS;
    if (problem !== undefined && now - (entry.problemSince ?? now) >= graceSeconds)
      this.refuse(lease, entry, problem, seen?.message ?? problem);
  }

  private refuse(lease: LeaseRef, entry: WaitingLeaseState, reason: string, message: string): void {
    if (entry.refused === undefined) this.deps.onFailure?.(lease, reason, message);
    entry.refused = { reason: "pod-refused", has: sanitizeText(message) };
  }

  private make(record: LeaseRecord, entry: WaitingLeaseState, signal: AbortSignal): void {
    const { driver } = this.deps;
    const { taskId, index, envelope, pools, isInterruptible = false, sharedGpu } = record;
    this.inBackground("pod-not-made", record, () =>
      driver
        .prepare({ taskId, index, envelope, pools, isInterruptible, ...(sharedGpu && { sharedGpu }) }, signal)
        .catch((error: unknown) => {
          if (!isDekuperError(error, "CLUSTER_REFUSED")) throw error;
          this.refuse(record, entry, "Refused", error.message);
        }),
    );
  }

  /** Copies the inputs received so far into the pods, so that the command can start as soon as the order is placed. */
  private load(seen: LeaseObservation, entry: WaitingLeaseState, signal: AbortSignal): void {
    const { driver, blobs, journal, downloads } = this.deps;
    const record = journal.find(seen);
    if (record === undefined || this.isLoaded(seen)) return;
    // After the daemon's restart, the client's next request says which shares the pods get.
    if (entry.site === undefined && record.envelope.remoteInputs?.some(isSplit)) return;
    const firstRank = (entry.site ?? 0) * record.envelope.workers;
    const until = AbortSignal.any([signal, entry.gone.signal]);
    const parts = blobs.forPods({ onMoved: () => undefined });
    const work = async (): Promise<void> => {
      const pods = joinedPodUids(seen);
      const loaded =
        entry.loaded?.pods === pods ? entry.loaded : { pods, parts: new Map<string, number>(), trees: 0 };
      entry.loaded = loaded;
      const trees = downloads.placed(record, record.fetched ?? []);
      if (loaded.trees < trees.length)
        await driver.preload(seen, { names: [], trees, firstRank }, parts, until);
      loaded.trees = trees.length;
      const send = async ({ name: pin }: Pin): Promise<void> => {
        const offset = loaded.parts.get(pin) ?? 0;
        const names = (await blobs.page(pin, offset, PRELOAD_BATCH_SIZE)).map(({ name }) => name);
        await driver.preload(seen, { names, rank: workerRankOfPin(pin) }, parts, until);
        loaded.parts.set(pin, offset + names.length);
      };
      // Loop, because chunks keep arriving while a run is being moved from another provider.
      for (let pins = this.missingIn(seen); pins.length > 0; pins = this.missingIn(seen)) {
        await Promise.all(pins.map(send));
        entry.given = await blobs.pins(inputPinPrefix(record));
        until.throwIfAborted();
      }
    };
    this.inBackground("inputs-not-loaded", seen, () =>
      work().catch((error: unknown) => {
        if (!until.aborted) throw error;
      }),
    );
  }

  private isLoaded(seen: LeaseObservation): boolean {
    const { loaded } = this.entryOf(seen);
    const trees = loaded?.pods === joinedPodUids(seen) ? loaded.trees : 0;
    return this.missingIn(seen).length === 0 && trees >= (this.deps.journal.find(seen)?.fetched?.length ?? 0);
  }

  /** Returns the pins of uploads that still have chunks to be copied into the pods. */
  private missingIn(seen: LeaseObservation): readonly Pin[] {
    const { loaded, given = [] } = this.entryOf(seen);
    const countOf = (pin: string) => (loaded?.pods === joinedPodUids(seen) && loaded.parts.get(pin)) || 0;
    return given.filter(({ name, parts }) => isUploadPin(name) && countOf(name) < parts);
  }

  private tearDown(lease: LeaseRef, signal: AbortSignal): void {
    this.leaving.set(leaseName(lease), this.deps.now());
    this.inBackground("pod-not-deleted", lease, () => this.deps.driver.tearDown(lease, signal));
  }

  /** Runs at most one background action per lease. A failed action is retried on the next reconcile pass. */
  private inBackground(failure: string, { taskId, index }: LeaseRef, work: () => Promise<void>): void {
    const name = leaseName({ taskId, index });
    if (this.busy.has(name)) return;
    const done = work()
      .catch((error: unknown) => this.deps.log.warn({ taskId, index, error: errorFields(error) }, failure))
      .finally(() => this.busy.delete(name));
    this.busy.set(name, done);
  }

  private entryOf(lease: LeaseRef): WaitingLeaseState {
    const name = leaseName(lease);
    const entry = this.entries.get(name) ?? { askedAt: this.startedAt, gone: new AbortController() };
    this.entries.set(name, entry);
    return entry;
  }
}

/**
 * Tells whether a lease's pods are ready. The agent's report counts without waiting for the kubelet's, because a ready
 * agent has its image and has detected its GPUs.
 */
const arePodsReady = ({ stage, isReadyEarly }: LeaseObservation) =>
  stage === "ready" || isReadyEarly === true;

/** Returns a key that changes when a pod is replaced, because a new pod needs its inputs loaded again. */
const joinedPodUids = ({ workers }: LeaseObservation) => workers.map(({ podUid }) => podUid).join();

function describePodProgress(seen: LeaseObservation | undefined): string {
  const { workers = [] } = seen ?? {};
  const ready = workers.filter(({ state }) => state === "waiting").length;
  return workers.length < 2 ? "Preparing the machine." : `${ready} of ${workers.length} workers are ready.`;
}
