import { type Digest, isDekuperError, type RunStatus } from "@dekuper/protocol";
import { restartOutputOf, type SnapshotInfo } from "@dekuper/protocol/internal";
import {
  type BucketCheckpoint,
  type CheckpointBucket,
  checkpointsIn,
} from "../../data/bucket-checkpoints.ts";
import type { Checkpoints, HeldCheckpoint } from "../../data/checkpoint.ts";
import { type SpendingKey, taskKeyOf } from "../../model/keys.ts";
import { type KnownRun, type LeaseAt, leasesAt } from "../../model/run.ts";
import { lastStepOf } from "../../model/steps.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { askStatus } from "../../transport/status.ts";

/** A node that is slow still has the newest state. In milliseconds. */
const STATUS_MS = 20_000;

/** The places that may have a run's snapshots. */
export interface SnapshotSources {
  readonly links?:
    | (Pick<PeerConnections, "ask" | "get"> & Partial<Pick<PeerConnections, "isSilent">>)
    | undefined;
  readonly key: SpendingKey;
  readonly run: KnownRun;
  readonly checkpoints?: Checkpoints | undefined;
  readonly bucket?: CheckpointBucket | undefined;
  /** A node that is known to be lost. */
  readonly unasked?: LeaseAt["node"] | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** One snapshot of a site's workers, at one place. That place may have deleted it and still name it. */
export interface Snapshot {
  /** What it is to its place: see the fields of `RunStatus`. */
  readonly role: "latest" | "previous" | "earlier" | "newer";
  readonly place: "provider" | "former" | "bucket" | "here";
  /** Unix time. */
  readonly takenAt: number;
  readonly step?: number | undefined;
  readonly checkpoint?: Digest | undefined;
  readonly output?: Digest | undefined;
  /** False if a missing bundle may be elsewhere: this machine has the output in the result folder, and release 0.3.0 copies the two apart. */
  readonly isWhole?: boolean;
  /** What a restart takes if it fails with this one. */
  readonly fallback?: Snapshot | undefined;
  readonly node?: LeaseAt["node"];
  readonly link?: BucketCheckpoint["link"];
  read(part: Digest): Promise<Uint8Array>;
}

type Former = ReturnType<typeof leasesAt>[number];

/** Lists the snapshots of one site of a run. It asks each place only when a pick gets there. */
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

  /** Yields those of the provider, then those of the former providers that are worth asking, and then the copies. */
  async *entries(
    isWorthAsking: (former: Former) => boolean | Promise<boolean> = () => false,
  ): AsyncGenerator<Snapshot> {
    const [own, ...formers] = leasesAt(this.sources.run, this.#site).reverse();
    if (own !== undefined) yield* await this.#at(own, "provider");
    for (const former of formers) if (await isWorthAsking(former)) yield* await this.#at(former, "former");
    yield* await this.copies();
  }

  /** Returns those in the bucket and on this machine, the newest first. */
  copies(): Promise<Snapshot[]> {
    this.#copies ??= Promise.all([this.#inBucket(), this.#here()]).then((found) =>
      found.flat().sort((one, other) => other.takenAt - one.takenAt),
    );
    return this.#copies;
  }

  async #at(lease: Former, place: "provider" | "former"): Promise<Snapshot[]> {
    const { links, run, unasked, signal } = this.sources;
    const { node } = lease;
    if (links === undefined || node === unasked) return [];
    const status = await askStatus(links, lease, signal, STATUS_MS).catch((error: unknown) => {
      signal?.throwIfAborted();
      if (isDekuperError(error, "VERSION_UNSUPPORTED")) throw error; // it may have newer data than this machine
      if (!isDekuperError(error, "NOT_FOUND") && (place === "provider" || lease.isMoved))
        this.silence ??= error;
      return undefined;
    });
    // A kept machine has only the work of its newest run.
    if (status === undefined || (place === "provider" && run.spec && status.round !== run.round)) return [];
    if (this.status?.attempts === undefined) this.status = status;
    const { snapshot, checkpoint, previousCheckpoint, fallback, earlier, newer, attempts } = status;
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
      previousCheckpoint && entry("previous", { checkpoint: previousCheckpoint }),
      earlier && entry("earlier", earlier),
      newer && entry("newer", newer),
    ].filter((one) => one !== undefined);
  }

  async #inBucket(): Promise<Snapshot[]> {
    const { bucket, key, run } = this.sources;
    if (bucket === undefined || run.spec === undefined) return [];
    const uploaded = await checkpointsIn(bucket, taskKeyOf(key, run.spec.salt), run, this.#site);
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
    const entry = (role: Snapshot["role"], held: HeldCheckpoint | undefined): Snapshot[] =>
      held === undefined
        ? []
        : [
            {
              role,
              place: "here",
              takenAt: held.takenAt,
              step: held.step,
              checkpoint: held.digest,
              read: (part) => store.read(part),
            },
          ];
    return [
      ...entry("latest", await store.newest()),
      ...entry("previous", await store.previous?.().catch(() => undefined)), // a damaged one must not hide the newest
      ...entry("earlier", await store.earlier?.()),
    ];
  }

  /** Parts that this machine has are not downloaded again. */
  #reader(download: Snapshot["read"]): Snapshot["read"] {
    const store = this.sources.checkpoints?.(this.#site);
    return async (part) =>
      store && (await store.size(part)) !== undefined ? store.read(part) : download(part);
  }
}
