/**
 * Mirrors a run's output and checkpoints to this machine, so that the run can resume elsewhere if a provider is lost.
 * Where possible, a site's checkpoint and output are committed together, so that both come from the same snapshot. A
 * failed copy never stops the run.
 */

import {
  type BundleInfo,
  DekuperError,
  type Digest,
  isDekuperError,
  isFallbackBetter,
  jobRefOf,
  type RunStatus,
  restartOutputOf,
  type TreeIndex,
} from "@dekuper/protocol";
import { type Checkpoints, checkpointLimitOf, stageCheckpoint } from "../../data/checkpoint.ts";
import { download, type SiteBundle } from "../../data/download.ts";
import type { NewPodStart, ResultSink } from "../../data/sink.ts";
import { isLocalDiskFull } from "../../data/sink.ts";
import type { Duty } from "../../model/conditions.ts";
import type { SpendingKey } from "../../model/keys.ts";
import { leaseKey, type NodeLeaseRef, type Run, type RunRef } from "../../model/run.ts";
import { lastStepOf } from "../../model/steps.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { downloadWindowOf } from "../../transport/transfers.ts";
import type { Duties, Outcome } from "../duties.ts";
import { isFinalResult } from "./plan-sites.ts";
import { CONTROLLER_DISK_REMEDY, LOCAL_DISK_REMEDY, largeCheckpointWarning } from "./warnings.ts";

/** Minimum time between two copies of the output, in milliseconds. */
const OUTPUT_COPY_INTERVAL_MS = 3_000;
/** Number of tries to copy the last state of a site. */
const FINAL_COPY_ATTEMPTS = 3;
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

/** A snapshot that is safe outside its provider: a local copy of its checkpoint or output, or the provider's upload to a bucket. */
export interface SnapshotCopy {
  readonly site: number;
  readonly kind: CopyKind | "bucket";
  /** The Unix time at which the provider took the snapshot. */
  readonly takenAt: number;
  readonly step?: number | undefined;
}

interface CopierOptions extends CopyOptions {
  readonly duties: Duties;
  readonly onCopy?: ((copy: SnapshotCopy) => void) | undefined;
}

/** Returns the newest snapshot that a provider says it has uploaded. */
export function bucketCopyOf(site: number, status: RunStatus | undefined): SnapshotCopy | undefined {
  const uploaded = status?.bucket?.checkpoint;
  return uploaded && { site, kind: "bucket", takenAt: uploaded.takenAt };
}

const OUTPUT_COPY: Duty = { type: "output-copy" };
const OUTPUT_BACKUP: Duty = { type: "output-backup" };
const checkpointCopyOf = (lease: NodeLeaseRef): Duty => ({ type: "checkpoint-copy", lease: leaseKey(lease) });

type SiteOutput = SiteBundle & { readonly copy: SnapshotCopy | undefined };
type CopyKind = "output" | "checkpoint";
/** Commits a downloaded checkpoint as the newest. Returns false if this client does not store checkpoints. */
type CommitCheckpoint = () => Promise<boolean>;
type Notify = (notice: "large-checkpoint", words: string) => Promise<void>;

/**
 * Copies the output and checkpoints of an active run. At any time, there is at most one output download for the whole run,
 * and one checkpoint download per site. A failed copy is retried on the first status update after its back-off.
 */
export class RunCopier {
  private readonly options: CopierOptions;
  private readonly signal: AbortSignal;
  private readonly stopped = new AbortController();
  private readonly onCopied: (kind: CopyKind) => Promise<void>;
  private readonly notify: Notify;
  private readonly busy = new Map<string, Promise<void>>();
  private readonly have = new Map<string, string>();
  private readonly indexes = new Map<Digest, TreeIndex>();
  /** The newest output of each site. */
  private readonly outputs = new Map<number, SiteOutput>();
  /** The output bundles that have been committed to the sink. */
  private shown = new Map<number, SiteOutput>();
  /** Checkpoints to commit with the next copy of the output, so that both come from the same snapshot of a site. */
  private readonly paired = new Map<
    number,
    { readonly digest: Digest; readonly duty: Duty; stage(): Promise<CommitCheckpoint> }
  >();
  private readonly unpaired = new Set<number>();
  private outputAt = 0;
  private isLarge = false;

  constructor(
    options: CopierOptions,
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
    this.noteUpload(site, status);
    if (pause !== undefined || ended?.reason === "moved") return; // a move copies directly between nodes
    if (result === undefined && isFallbackBetter(snapshot, fallback)) return; // keep the last good snapshot
    const { isController, bucketExpiresAt = Infinity, duties } = this.options;
    const duty = checkpointCopyOf(lease);
    const isReadable = Date.now() / 1000 < bucketExpiresAt - BUCKET_EXPIRY_MARGIN_SECONDS;
    const isUploaded = bucket !== undefined && bucket.problem === undefined && isReadable;
    if (isUploaded || checkpoint === undefined) duties.withdraw(duty);
    if (isController && isUploaded && snapshot !== undefined) {
      duties.withdraw(OUTPUT_COPY); // the bucket gets the output too
      return;
    }
    const bundle = isFinalResult(result) ? undefined : restartOutputOf(status);
    this.paired.delete(site);
    // Copy the checkpoint, so that a later run can resume from it even after the node has deleted it.
    // After a success, the final one comes with the result.
    if (checkpoint !== undefined && !isUploaded && result?.statement.outcome !== "Success") {
      const { digest } = checkpoint;
      const stage = (): Promise<CommitCheckpoint> =>
        this.stageCheckpoint(
          site,
          lease,
          checkpoint,
          snapshot?.step ?? lastStepOf(attempts),
          snapshot?.savedStep,
        );
      const isPaired = snapshot && bundle && this.options.output && !this.unpaired.has(site);
      if (!isPaired || this.have.get(`checkpoint ${site}`) === digest)
        this.begin(duty, `checkpoint ${site}`, digest, async () =>
          this.commitCheckpoint(site, digest, await stage()),
        );
      else if (duties.delayOf(duty) > 0)
        return; // the output waits for its checkpoint
      else this.paired.set(site, { digest, duty, stage });
    }
    if (isFinalResult(result)) return;
    if (bundle !== undefined && this.outputs.get(site)?.bundle !== bundle)
      this.outputs.set(site, {
        ...siteOutputReader(this.options.links, lease, bundle, this.signal),
        copy: status.output && {
          site,
          kind: "output",
          takenAt: status.output.takenAt,
          step: snapshot?.savedStep ?? snapshot?.step,
        },
      });
    const newest = [...this.outputs.values()].map(({ bundle }) => bundle).join();
    if (this.paired.size > 0) this.have.delete("output");
    if (
      newest !== "" &&
      this.options.output !== undefined &&
      Date.now() - this.outputAt > OUTPUT_COPY_INTERVAL_MS
    )
      this.begin(OUTPUT_COPY, "output", newest, () => this.copyOutput(newest));
  }

  /** Gives up what is still to be copied from a site's former provider. */
  forget(site: number, former: NodeLeaseRef): void {
    this.revertOutput(site);
    for (const duty of [checkpointCopyOf(former), OUTPUT_COPY]) this.options.duties.withdraw(duty);
  }

  /** Copies the final state of a site that may have to resume at another provider. */
  async finish(site: number, lease: NodeLeaseRef, last: RunStatus | undefined): Promise<void> {
    if (last === undefined || last.result?.statement.outcome === "Success") return;
    // If there is a final result, wait only for the checkpoint, because `fetchRun` downloads the output faster.
    const settled = () => (isFinalResult(last.result) ? this.busy.get(`checkpoint ${site}`) : this.settled());
    for (let tries = 0; tries < FINAL_COPY_ATTEMPTS; tries++) {
      await settled();
      this.outputAt = 0;
      for (const duty of [checkpointCopyOf(lease), OUTPUT_COPY]) this.options.duties.hurry(duty);
      this.follow(site, lease, last);
    }
    await settled();
  }

  /** Protects the output copied so far, because new pods may start without it. */
  async preserve(start?: NewPodStart): Promise<void> {
    while (this.busy.has("output")) await this.busy.get("output");
    const preserving = Promise.resolve(this.options.output?.preserve?.(start))
      .catch((error: unknown) => this.options.duties.failed(OUTPUT_BACKUP, error, true))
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

  private noteUpload(site: number, status: RunStatus): void {
    const copy = bucketCopyOf(site, status);
    if (copy === undefined || this.have.get(`bucket ${site}`) === `${copy.takenAt}`) return;
    this.have.set(`bucket ${site}`, `${copy.takenAt}`);
    this.options.onCopy?.(copy);
  }

  private begin(duty: Duty, what: string, state: string, copy: () => Promise<void>): void {
    const { duties } = this.options;
    if (this.busy.has(what)) return;
    if (this.have.get(what) === state) duties.succeeded(duty);
    else
      this.busy.set(
        what,
        this.attempt(duty, copy).then(() => void this.busy.delete(what)),
      );
  }

  private attempt(duty: Duty, copy: () => Promise<void>): Promise<Outcome> {
    const { duties, output, isController } = this.options;
    const explained = () =>
      copy().catch(async (error: unknown) => {
        if (!isLocalDiskFull(error) || this.signal.aborted) throw error;
        // Free the partial download. If that fails too, the full disk is still the error to report.
        if (duty === OUTPUT_COPY) await output?.abort().catch(() => undefined);
        const hint = isController ? CONTROLLER_DISK_REMEDY : LOCAL_DISK_REMEDY;
        throw new DekuperError("DISK_FULL", error.message, { details: error.details, hint, cause: error });
      });
    return duties.attempt(duty, explained, this.signal);
  }

  private async commitCheckpoint(site: number, digest: Digest, commit: CommitCheckpoint): Promise<void> {
    const isCopied = await commit();
    this.have.set(`checkpoint ${site}`, digest);
    if (isCopied) await this.onCopied("checkpoint");
  }

  private async copyOutput(state: string): Promise<void> {
    const { key, run, output: sink, duties, onCopy } = this.options;
    if (sink === undefined) return;
    const [bundles, paired] = [new Map(this.outputs), new Map(this.paired)];
    const names = [...paired.keys()].map((site) => `checkpoint ${site}`);
    const done = Promise.withResolvers<void>();
    await Promise.all(names.map((name) => this.busy.get(name)));
    for (const name of names) this.busy.set(name, done.promise);
    try {
      const window = downloadWindowOf(this.options.links, run);
      await download({ key, bundles, sink, spec: run.spec, indexes: this.indexes, window });
      const commits = new Map<number, CommitCheckpoint>();
      for (const [site, { duty, stage }] of paired) {
        try {
          commits.set(site, await stage());
        } catch (error) {
          this.signal.throwIfAborted();
          // After a node's error, neither is updated. After a local one, the checkpoint is retried and reported on its own.
          if (!isLocalDiskFull(error) && isDekuperError(error) && error.code !== "WRONG_STATE") {
            this.revertOutput(site);
            return duties.failed(duty, error);
          }
          this.paired.delete(site);
          this.unpaired.add(site);
        }
      }
      this.signal.throwIfAborted();
      await sink.commit();
      this.outputAt = Date.now();
      this.shown = bundles;
      this.have.set("output", state);
      for (const { copy } of bundles.values()) if (copy !== undefined) onCopy?.(copy);
      for (const [site, { digest, duty }] of paired) {
        if (this.paired.get(site)?.digest === digest) this.paired.delete(site);
        const commit = commits.get(site);
        duties.hurry(duty); // the output is committed, so its checkpoint must follow
        if (commit !== undefined) await this.attempt(duty, () => this.commitCheckpoint(site, digest, commit));
      }
      await this.onCopied("output");
    } finally {
      for (const name of names) this.busy.delete(name);
      done.resolve();
    }
  }

  /** Goes back to the output of a site that the sink already has. */
  private revertOutput(site: number): void {
    this.paired.delete(site);
    const before = this.shown.get(site);
    if (before === undefined) this.outputs.delete(site);
    else this.outputs.set(site, before);
  }

  private async stageCheckpoint(
    site: number,
    lease: NodeLeaseRef,
    checkpoint: BundleInfo,
    step: number | undefined,
    savedStep = step,
  ): Promise<CommitCheckpoint> {
    const { links, key, run, checkpoints } = this.options;
    const store = checkpoints?.(site);
    if (store === undefined) return async () => false;
    const { node } = lease;
    const { spec } = run;
    if (checkpoint.size >= LARGE_CHECKPOINT_BYTES && store.expect !== undefined && !this.isLarge) {
      this.isLarge = true;
      if (spec?.checkpoints === undefined)
        await this.notify("large-checkpoint", largeCheckpointWarning(checkpoint.size));
    }
    const commit = await stageCheckpoint({
      links,
      key,
      node,
      checkpoint,
      store,
      mostBytes: checkpointLimitOf(spec),
      step,
      signal: this.signal,
    });
    return async () => {
      await commit();
      this.options.onCopy?.({ site, kind: "checkpoint", takenAt: checkpoint.takenAt, step: savedStep });
      this.unpaired.delete(site);
      await links.ask(node, "kept", { ...jobRefOf(lease), checkpoint: checkpoint.digest }, this.signal);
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
