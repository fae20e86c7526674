/**
 * A site's snapshots can be in four locations: its current provider, its former providers, the task's bucket, and this
 * machine. This module presents them as one sequence in order of preference, from which `snapshot-picks.ts` chooses. An
 * unresponsive provider is recorded instead of causing an error, so that a run can still resume from a copy.
 */

import {
  type Digest,
  isDekuperError,
  type RunStatus,
  restartOutputOf,
  type SnapshotInfo,
} from "@dekuper/protocol";
import {
  type BucketCheckpoint,
  type CheckpointBucket,
  listBucketCheckpoints,
} from "../../data/bucket-checkpoints.ts";
import type { Checkpoints, SaveInfo } from "../../data/checkpoint.ts";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import { type KnownRun, leaseHistoryAt, type NodeLeaseRef } from "../../model/run.ts";
import { lastStepOf } from "../../model/steps.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { askStatus } from "../../transport/status.ts";
import { unpackedReaderOf } from "./unpacked-checkpoint.ts";

/** This is generous, because even a slow node has the newest state. */
const STATUS_TIMEOUT_MS = 20_000;

/** The locations that may store a run's snapshots. */
export interface SnapshotSources {
  readonly links?:
    | (Pick<PeerConnections, "ask" | "get"> & Partial<Pick<PeerConnections, "isSilent">>)
    | undefined;
  readonly key: SpendingKey;
  readonly run: KnownRun;
  readonly checkpoints?: Checkpoints | undefined;
  readonly bucket?: CheckpointBucket | undefined;
  /** A node to skip, because it is known to be lost. */
  readonly unasked?: NodeLeaseRef["node"] | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A snapshot of a site's workers at one location. It may still be listed there after its data has been deleted. */
export interface Snapshot {
  /** The snapshot's role at its location: see the corresponding fields of `RunStatus`. */
  readonly role: "latest" | "previous" | "earlier" | "newer";
  readonly place: "provider" | "former" | "bucket" | "here";
  /** Unix time. */
  readonly takenAt: number;
  readonly step?: number | undefined;
  readonly checkpoint?: Digest | undefined;
  readonly output?: Digest | undefined;
  /**
   * False if a missing checkpoint or output may be stored elsewhere. This machine keeps the output in the result folder,
   * and release 0.3.0 stored the two separately.
   */
  readonly isWhole?: boolean;
  /** The snapshot to use if a restart from this one fails. */
  readonly fallback?: Snapshot | undefined;
  readonly node?: NodeLeaseRef["node"];
  readonly link?: BucketCheckpoint["link"];
  read(part: Digest): Promise<Uint8Array>;
}

type SiteLease = ReturnType<typeof leaseHistoryAt>[number];

/** Lists the snapshots of one site of a run. Each location is queried only when the iteration reaches it. */
export class SnapshotList {
  /** The status of the first provider that has answered. */
  status: RunStatus | undefined;
  /** The error of a provider that has not answered, and may have newer snapshots. */
  silence: unknown;
  readonly sources: SnapshotSources;
  readonly #site: number;
  #copies: Promise<Snapshot[]> | undefined;

  constructor(sources: SnapshotSources, site: number) {
    this.sources = sources;
    this.#site = site;
  }

  /** Yields the current provider's snapshots, then those of former providers that pass `isWorthAsking`, then the copies. */
  async *entries(
    isWorthAsking: (former: SiteLease) => boolean | Promise<boolean> = () => false,
  ): AsyncGenerator<Snapshot> {
    const [own, ...formers] = leaseHistoryAt(this.sources.run, this.#site).reverse();
    if (own !== undefined) yield* await this.#at(own, "provider");
    for (const former of formers) if (await isWorthAsking(former)) yield* await this.#at(former, "former");
    yield* await this.copies();
  }

  /** Returns the snapshots in the bucket and on this machine, newest first. */
  copies(): Promise<Snapshot[]> {
    this.#copies ??= Promise.all([this.#inBucket(), this.#here()]).then((found) =>
      found.flat().sort((one, other) => other.takenAt - one.takenAt),
    );
    return this.#copies;
  }

  async #at(lease: SiteLease, place: "provider" | "former"): Promise<Snapshot[]> {
    const { links, run, unasked, signal } = this.sources;
    const { node } = lease;
    if (links === undefined || node === unasked) return [];
    const status = await askStatus(links, lease, signal, STATUS_TIMEOUT_MS).catch((error: unknown) => {
      signal?.throwIfAborted();
      if (isDekuperError(error, "VERSION_UNSUPPORTED")) throw error; // the node may have newer data than this machine
      if (!isDekuperError(error, "NOT_FOUND") && (place === "provider" || lease.isMoved))
        this.silence ??= error;
      return undefined;
    });
    // A kept machine has only the work of its newest run.
    if (status === undefined || (place === "provider" && run.spec && status.round !== run.round)) return [];
    if (this.status?.attempts === undefined) this.status = status;
    const { snapshot, checkpoint, previousCheckpoint, previous, fallback, earlier, newer, attempts } = status;
    const entry = (role: Snapshot["role"], info: Partial<SnapshotInfo>): Snapshot => ({
      role,
      place,
      node,
      takenAt: info.takenAt ?? info.checkpoint?.takenAt ?? 0,
      step: info.step,
      checkpoint: info.checkpoint?.digest,
      output: info.output?.digest,
      isWhole: info.kind !== undefined,
      read: this.#reader((part) => links.get(node, part, signal)),
    });
    const latest = {
      ...entry("latest", { step: lastStepOf(attempts), ...snapshot, checkpoint }),
      output: restartOutputOf(status),
      fallback: fallback && entry("previous", fallback),
    };
    return [
      latest,
      latest.fallback,
      previous && entry("previous", previous),
      previousCheckpoint && entry("previous", { checkpoint: previousCheckpoint }),
      earlier && entry("earlier", earlier),
      newer && entry("newer", newer),
    ].filter((one) => one !== undefined);
  }

  /** Yields the snapshots that former providers have left in the bucket, newest first. */
  async *formerUploads(): AsyncGenerator<Snapshot> {
    const { run } = this.sources;
    for (const former of leaseHistoryAt(run, this.#site).slice(0, -1).reverse())
      yield* await this.#inBucket([former]);
  }

  async #inBucket(leases?: readonly SiteLease[]): Promise<Snapshot[]> {
    const { bucket, key, run } = this.sources;
    if (bucket === undefined || run.spec === undefined) return [];
    const uploaded = await listBucketCheckpoints(
      bucket,
      taskKeyOf(key, run.spec.salt),
      run,
      this.#site,
      leases,
    );
    return uploaded.map(({ digest, takenAt, snapshot, read, link }) => ({
      role: "latest",
      place: "bucket",
      takenAt: snapshot?.takenAt ?? takenAt,
      step: snapshot?.step,
      checkpoint: snapshot === undefined ? digest : snapshot.checkpoint?.digest,
      output: snapshot?.output?.digest,
      isWhole: snapshot !== undefined,
      link,
      read: this.#reader(read),
    }));
  }

  async #here(): Promise<Snapshot[]> {
    const store = this.sources.checkpoints?.(this.#site);
    if (store === undefined) return [];
    const entry = (
      role: Snapshot["role"],
      held: SaveInfo | undefined,
      read: Snapshot["read"] = (part) => store.read(part),
    ): Snapshot[] =>
      held === undefined
        ? []
        : [{ role, place: "here", takenAt: held.takenAt, step: held.step, checkpoint: held.digest, read }];
    const unpacked = await store.unpacked?.();
    const readUnpacked = unpacked && unpackedReaderOf(this.sources, this.#site, unpacked);
    return [
      ...(readUnpacked ? entry("latest", unpacked, readUnpacked) : []),
      ...entry("latest", await store.newest()),
      ...entry("previous", await store.previous?.().catch(() => undefined)), // ignore a damaged older checkpoint
      ...entry("earlier", await store.earlier?.()),
    ];
  }

  /** Wraps `download` so that chunks that are stored locally are not downloaded again. */
  #reader(download: Snapshot["read"]): Snapshot["read"] {
    const store = this.sources.checkpoints?.(this.#site);
    return async (part) =>
      store && (await store.size(part)) !== undefined ? store.read(part) : download(part);
  }
}
