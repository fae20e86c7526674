/**
 * Mirrors a run's output and checkpoints to this machine, so that the run can resume elsewhere if a provider is lost.
 * Where possible, a site's checkpoint and output are committed together, so that both come from the same snapshot. A
 * failed copy never stops the run.
 */

import {
  type BundleInfo,
  type Digest,
  isDekuperError,
  type RunStatus,
  type TreeIndex,
  workersOfSite,
} from "@dekuper/protocol";
import { isFallbackBetter, restartOutputOf } from "@dekuper/protocol/internal";
import { type Checkpoints, stageCheckpoint } from "../../data/checkpoint.ts";
import { download, type SiteBundle } from "../../data/download.ts";
import type { NewPodStart, ResultSink } from "../../data/sink.ts";
import { isLocalDiskFull } from "../../data/sink.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { NodeLeaseRef, Run, RunRef } from "../../model/run.ts";
import { lastStepOf } from "../../model/steps.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { isFinalResult } from "./plan-sites.ts";
import { controllerDiskWarning, largeCheckpointWarning, localDiskWarning } from "./warnings.ts";

/** Minimum time between two copies of the output, in milliseconds. */
const OUTPUT_COPY_INTERVAL_MS = 3_000;
/** Number of tries to copy the last state of a site. */
const FINAL_COPY_ATTEMPTS = 3;
/** Errors that a retry cannot fix. */
const PERMANENT_ERROR_CODES: ReadonlySet<string> = new Set([
  "PATH_INVALID",
  "STATE_DAMAGED",
  "VERSION_UNSUPPORTED",
]);
const DISK_FULL_RETRY_MS = 10_000;
const MIB = 2 ** 20;
/** For checkpoints of at least this size, the user is warned that they are being copied to this machine. */
const LARGE_CHECKPOINT_BYTES = 10 * 2 ** 30;
/** Copying starts this long before access to the bucket ends. That is enough for a terabyte at 1 Gbit/s. */
const BUCKET_EXPIRY_MARGIN_SECONDS = 3 * 3_600;

export interface CopyOptions {
  readonly links: Pick<PeerConnections, "ask" | "get">;
  readonly key: SpendingKey;
  readonly run: RunRef & Partial<Pick<Run, "spec">>;
  /** Receives copies of /output while the workers write it. */
  readonly output?: ResultSink | undefined;
  /** Stores each site's newest checkpoint, so that the site can resume at another provider. */
  readonly checkpoints?: Checkpoints | undefined;
  /** @internal True in a controller, whose copies only serve to replace a provider. */
  readonly isController?: boolean | undefined;
  /** @internal The Unix time from which this client cannot read the bucket, and needs copies of its own. */
  readonly bucketExpiresAt?: number | undefined;
}

type CopyKind = "output" | "checkpoint";
/** Commits a downloaded checkpoint as the newest. Returns false if this client does not store checkpoints. */
type CommitCheckpoint = () => Promise<boolean>;
type Notify = (
  notice: "not-copied" | "disk-full" | "copied" | "large-checkpoint",
  words: string,
) => Promise<void>;

/**
 * Copies the output and checkpoints of an active run. At any time, there is at most one output download for the whole run,
 * and one checkpoint download per site. A failed copy is retried on the next status update.
 */
export class RunCopier {
  private readonly options: CopyOptions;
  private readonly signal: AbortSignal;
  private readonly stopped = new AbortController();
  private readonly onCopied: (kind: CopyKind) => Promise<void>;
  private readonly notify: Notify;
  private readonly busy = new Map<string, Promise<void>>();
  private readonly have = new Map<string, string>();
  private readonly indexes = new Map<Digest, TreeIndex>();
  /** The newest output of each site. */
  private readonly outputs = new Map<number, SiteBundle>();
  /** The output bundles that have been committed to the sink. */
  private shown = new Map<number, SiteBundle>();
  /** Checkpoints to commit with the next copy of the output, so that both come from the same snapshot of a site. */
  private readonly paired = new Map<
    number,
    { readonly digest: Digest; stage(): Promise<CommitCheckpoint> }
  >();
  private readonly unpaired = new Set<number>();
  private outputAt = 0;
  /** For each copy that is waiting for disk space, when it last found the disk full. */
  private readonly fullAt = new Map<string, number>();
  private hasFailed = false;
  private isLarge = false;

  /** `notify` is called once if this machine cannot write the copies. Errors from a node are retried silently. */
  constructor(
    options: CopyOptions,
    signal: AbortSignal,
    onCopied: (kind: CopyKind) => Promise<void>,
    notify: Notify,
  ) {
    this.options = options;
    this.signal = AbortSignal.any([signal, this.stopped.signal]);
    this.onCopied = onCopied;
    this.notify = notify;
  }

  /** Starts copying new data of one site. */
  follow(site: number, lease: NodeLeaseRef, status: RunStatus): void {
    const { snapshot, fallback, checkpoint, result, pause, ended, bucket, attempts } = status;
    if (pause !== undefined || ended?.reason === "moved") return; // a move copies directly between nodes
    if (result === undefined && isFallbackBetter(snapshot, fallback)) return; // keep the last good snapshot
    const { isController, bucketExpiresAt = Infinity } = this.options;
    const isReadable = Date.now() / 1000 < bucketExpiresAt - BUCKET_EXPIRY_MARGIN_SECONDS;
    const isUploaded = bucket !== undefined && bucket.problem === undefined && isReadable;
    if (isController && isUploaded && snapshot !== undefined) return; // the bucket gets the output too
    const bundle = isFinalResult(result) ? undefined : restartOutputOf(status);
    this.paired.delete(site);
    // Copy the checkpoint, so that a later run can resume from it even after the node has deleted it.
    if (checkpoint !== undefined && !isUploaded && result?.statement.outcome !== "Success") {
      const { digest } = checkpoint;
      const stage = (): Promise<CommitCheckpoint> =>
        this.stageCheckpoint(site, lease, checkpoint, snapshot?.step ?? lastStepOf(attempts));
      const isPaired = snapshot && bundle && this.options.output && !this.unpaired.has(site);
      if (isPaired && this.have.get(`checkpoint ${site}`) !== digest)
        this.paired.set(site, { digest, stage });
      else this.begin("checkpoint", `checkpoint ${site}`, digest, async () => (await stage())());
    }
    if (isFinalResult(result)) return;
    if (bundle !== undefined && this.outputs.get(site)?.bundle !== bundle)
      this.outputs.set(site, siteOutputReader(this.options.links, lease, bundle, this.signal));
    const newest = [...this.outputs.values()].map(({ bundle }) => bundle).join();
    if (this.paired.size > 0) this.have.delete("output");
    if (newest !== "" && Date.now() - this.outputAt > OUTPUT_COPY_INTERVAL_MS)
      this.begin("output", "output", newest, () => this.copyOutput());
  }

  /** Copies the final state of a site that may have to resume at another provider. */
  async finish(site: number, lease: NodeLeaseRef, last: RunStatus | undefined): Promise<void> {
    if (last === undefined || last.result?.statement.outcome === "Success") return;
    // If there is a final result, wait only for the checkpoint, because `fetchRun` downloads the output faster.
    const settled = () => (isFinalResult(last.result) ? this.busy.get(`checkpoint ${site}`) : this.settled());
    for (let tries = 0; tries < FINAL_COPY_ATTEMPTS; tries++) {
      await settled();
      this.outputAt = 0;
      for (const what of this.fullAt.keys()) this.fullAt.set(what, 0);
      this.follow(site, lease, last);
    }
    await settled();
  }

  /** Protects the output copied so far, because new pods may start without it. */
  async preserve(start?: NewPodStart): Promise<void> {
    while (this.busy.has("output")) await this.busy.get("output");
    const preserving = Promise.resolve(this.options.output?.preserve?.(start))
      .catch((error: unknown) => this.fail("output", error))
      .finally(() => this.busy.delete("output"));
    this.busy.set("output", preserving);
    await preserving;
  }

  /** Cancels all copies in progress. `fetchRun` replaces them with the result. */
  async stop(): Promise<void> {
    this.stopped.abort();
    await this.settled();
  }

  /** Resolves when no copy is in progress. */
  async settled(): Promise<void> {
    await Promise.all(this.busy.values());
  }

  private begin(kind: CopyKind, what: string, state: string, copy: () => Promise<boolean>): void {
    if (this.busy.has(what) || this.have.get(what) === state) return;
    if (Date.now() - (this.fullAt.get(what) ?? 0) < DISK_FULL_RETRY_MS) return;
    const copying = copy()
      .then(async (isCopied) => {
        this.have.set(what, state);
        if (this.fullAt.delete(what) && this.fullAt.size === 0)
          await this.notify("copied", "The disk has room again, and this machine's copies are up to date.");
        if (isCopied) await this.onCopied(kind);
      })
      .catch((error: unknown) => this.fail(what, error))
      .finally(() => this.busy.delete(what));
    this.busy.set(what, copying);
  }

  private async fail(what: string, error: unknown): Promise<void> {
    if (isLocalDiskFull(error) && !this.signal.aborted) {
      const isNews = !this.fullAt.has(what);
      this.fullAt.set(what, Date.now());
      if (what === "output") await this.options.output?.abort().catch(() => undefined); // frees the partial download
      const warning = this.options.isController ? controllerDiskWarning : localDiskWarning;
      return isNews ? this.notify("disk-full", warning(error.message)) : undefined;
    }
    const isNodes = isDekuperError(error) && !PERMANENT_ERROR_CODES.has(error.code);
    if (isNodes || this.signal.aborted || this.hasFailed) return;
    this.hasFailed = true;
    const why = error instanceof Error ? error.message : String(error);
    await this.notify("not-copied", `The run's output cannot be copied to this machine: ${why}`);
  }

  private async copyOutput(): Promise<boolean> {
    const { key, run, output: sink } = this.options;
    if (sink === undefined) return false;
    const [bundles, paired] = [new Map(this.outputs), new Map(this.paired)];
    const names = [...paired.keys()].map((site) => `checkpoint ${site}`);
    const done = Promise.withResolvers<void>();
    await Promise.all(names.map((name) => this.busy.get(name)));
    for (const name of names) this.busy.set(name, done.promise);
    try {
      await download({ key, bundles, sink, spec: run.spec, indexes: this.indexes });
      const commits = new Map<number, CommitCheckpoint | undefined>();
      for (const [site, { stage }] of paired)
        commits.set(site, await stage().catch((error: unknown) => this.unpair(site, error)));
      this.signal.throwIfAborted();
      await sink.commit();
      this.outputAt = Date.now();
      this.shown = bundles;
      for (const [site, { digest }] of paired) {
        if (this.paired.get(site)?.digest === digest) this.paired.delete(site);
        const isCopied = await commits.get(site)?.();
        if (isCopied !== undefined) this.have.set(`checkpoint ${site}`, digest);
        if (isCopied) await this.onCopied("checkpoint");
      }
      return true;
    } finally {
      for (const name of names) this.busy.delete(name);
      done.resolve();
    }
  }

  /**
   * Handles a failed checkpoint download. After a local failure, the output is copied without the checkpoint. After a
   * node's error, neither is updated.
   */
  private unpair(site: number, error: unknown): undefined {
    this.paired.delete(site);
    if (isLocalDiskFull(error) || !isDekuperError(error) || error.code === "WRONG_STATE")
      return void this.unpaired.add(site);
    const before = this.shown.get(site);
    if (before === undefined) this.outputs.delete(site);
    else this.outputs.set(site, before);
    throw error;
  }

  private async stageCheckpoint(
    site: number,
    lease: NodeLeaseRef,
    checkpoint: BundleInfo,
    step: number | undefined,
  ): Promise<CommitCheckpoint> {
    const { links, key, run, checkpoints } = this.options;
    const store = checkpoints?.(site);
    if (store === undefined) return async () => false;
    const { taskId, index, node } = lease;
    const { spec } = run;
    if (checkpoint.size >= LARGE_CHECKPOINT_BYTES && store.expect !== undefined && !this.isLarge) {
      this.isLarge = true;
      if (spec?.checkpoints === undefined)
        await this.notify("large-checkpoint", largeCheckpointWarning(checkpoint.size));
    }
    // Refuse more than the task can have written, so that no node fills this client's disk.
    const mostBytes = spec
      ? 2 * spec.resources.storageMiB * MIB * workersOfSite(spec)
      : Number.POSITIVE_INFINITY;
    const commit = await stageCheckpoint({
      links,
      key,
      node,
      checkpoint,
      store,
      mostBytes,
      step,
      signal: this.signal,
    });
    return async () => {
      await commit();
      this.unpaired.delete(site);
      await links.ask(node, "kept", { taskId, index, checkpoint: checkpoint.digest }, this.signal);
      return true;
    };
  }
}

/** Returns a reader for one site's output. It caches the bundle, because the site may end long before the others. */
function siteOutputReader(
  links: CopyOptions["links"],
  { node }: NodeLeaseRef,
  bundle: Digest,
  signal: AbortSignal,
): SiteBundle {
  let list: Promise<Uint8Array> | undefined;
  const read: SiteBundle["read"] = (name) => {
    if (name !== bundle) return links.get(node, name, signal);
    list ??= links.get(node, name, signal).catch((error) => {
      list = undefined;
      throw error;
    });
    return list;
  };
  return { bundle, read };
}
