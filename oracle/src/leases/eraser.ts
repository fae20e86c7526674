/**
 * Deletes runs at their consumer's request. The request is recorded first, and a run's record is reduced last, so the
 * cleanup loop finishes a deletion that a crash has interrupted or that had to wait for the run's pods. Chunks go with their
 * last pin, so those that another run has pinned stay.
 */

import type { AnswerOf, LeaseRef, RequestOf } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { Clock } from "../base/clock.ts";
import type { Caller, RequestHandlers } from "../peers/peer.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import {
  CACHE_PIN_PREFIX,
  digestOfPin,
  inputPinPrefix,
  ownerOfPin,
  resultPinPrefix,
  savedPinPrefix,
  savedPinPrefixOfKind,
  volumePinPrefix,
} from "../storage/chunks/pins.ts";
import { type Downloads, isPrivateInput } from "../storage/downloads/downloads.ts";
import type { DeletionJournal } from "../storage/journal/deletions.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { LogStore } from "../storage/logs/log-store.ts";
import type { VolumeStore } from "../storage/volumes/volume-store.ts";

export interface RunEraserDeps {
  readonly journal: Pick<LeaseJournal, "find">;
  readonly deletions: DeletionJournal;
  readonly blobs: Pick<BlobStore, "pins" | "drop" | "bytesOf">;
  readonly logs: Pick<LogStore, "erase">;
  readonly volumes: Pick<VolumeStore, "remove" | "resize">;
  readonly downloads: Pick<Downloads, "forgetPrivate">;
  /** Deletes the pods that the node has retained for inspection, if it does that. */
  readonly removePods: (lease: LeaseRef) => Promise<void>;
  /** Reads the chain at once, and more often for some seconds. */
  readonly hurry: () => void;
  readonly clock: Clock;
}

/** How long a request waits for the pods of a run that has just ended. It is well below the client's timeout. */
const POD_WAIT_MS = 10_000;
const POD_POLL_INTERVAL_MS = 200;

/** Tells whether a later run has taken over this one's kept machine, and with it the files and the log. */
const isSuperseded = ({ isFollowed, job }: LeaseRecord): boolean => isFollowed === true && job === undefined;

export class RunEraser implements Pick<RequestHandlers, "delete"> {
  private readonly deps: RunEraserDeps;
  private turn: Promise<unknown> = Promise.resolve();
  /** Starts out false, because the last daemon may have crashed just before its purge. */
  private isPurged = false;

  constructor(deps: RunEraserDeps) {
    this.deps = deps;
  }

  async delete(
    { runs }: RequestOf<"delete">,
    { consumer = "0x", signal }: Caller,
  ): Promise<AnswerOf<"delete">> {
    const { deletions, clock, hurry } = this.deps;
    const positionsOf = (isWanted: (run: LeaseRecord) => boolean): number[] =>
      runs.flatMap((one, at) => (deletions.find(consumer, one).some(isWanted) ? at : []));
    const found = runs.flatMap((one) => deletions.find(consumer, one));
    if (found.length === 0) return { pending: [] };
    deletions.request(found);
    const until = clock.now() + POD_WAIT_MS;
    if (found.some(({ isClosed }) => !isClosed)) hurry();
    while (positionsOf(({ isClosed }) => !isClosed).length > 0 && clock.now() < until && !signal.aborted)
      await clock.sleep(POD_POLL_INTERVAL_MS, signal);
    await this.tidy();
    this.purge();
    return { pending: positionsOf(({ deletion }) => deletion !== "done") };
  }

  /** Deletes the runs whose deletion is due. */
  tidy(): Promise<void> {
    const done = this.turn.then(() => this.erase(this.deps.deletions.due()));
    this.turn = done.catch(() => undefined); // the caller gets the error
    return done;
  }

  private async erase(runs: readonly LeaseRecord[]): Promise<void> {
    if (runs.length === 0) return;
    const { blobs, logs, deletions, removePods } = this.deps;
    for (const run of runs) {
      if (!run.isFollowed) await removePods(run);
      for (const prefix of this.pinPrefixesOf(run)) await blobs.drop(await blobs.pins(prefix));
    }
    for (const [consumer, own] of Map.groupBy(runs, (run) => run.consumer))
      await this.eraseCached(consumer, own);
    logs.erase(
      runs.filter((run) => !isSuperseded(run)).map((run) => ({ ...run, workers: run.envelope.workers })),
    );
    deletions.finish(runs);
    this.isPurged = false;
    this.purge();
  }

  private purge(): void {
    if (!this.isPurged) this.deps.deletions.purge();
    this.isPurged = true;
  }

  /** The runs of a lease share the pins of their uploads, which therefore stay until it is closed. */
  private pinPrefixesOf(run: LeaseRecord): string[] {
    const uploads = this.deps.journal.find({ ...run, job: undefined })?.isClosed ? [inputPinPrefix(run)] : [];
    if (!isSuperseded(run)) return [...uploads, savedPinPrefix(run)];
    const spec = run.sealedSpec ? [savedPinPrefixOfKind(run, "spec") + run.sealedSpec] : [];
    return [...uploads, ...spec, resultPinPrefix(run, run.round?.number)];
  }

  /**
   * Deletes the runs' cached inputs, unless another run has the same. The caches that they had mounted go in any case,
   * because libraries keep copies of their data there.
   */
  private async eraseCached(consumer: Address, runs: readonly LeaseRecord[]): Promise<void> {
    const { blobs, volumes, downloads, deletions } = this.deps;
    const inUse = deletions.inputsInUse(consumer);
    const inputs = new Set(runs.flatMap(({ inputsPin }) => (inputsPin === undefined ? [] : inputsPin)));
    const mounted = new Set(runs.flatMap((run) => Object.keys(run.volumes ?? {})));
    // Before protocol 3, each day's inputs had one pin, which does not tell whose they were.
    const hasUnknownInputs = runs.some(({ protocol }) => protocol === undefined);
    const dropped = (await blobs.pins(`${CACHE_PIN_PREFIX}${consumer}/`)).filter(
      ({ name }) =>
        mounted.has(ownerOfPin(name).volume ?? "") ||
        (inputs.has(name) && !inUse.has(name)) ||
        (hasUnknownInputs && digestOfPin(name).startsWith("day-")),
    );
    await blobs.drop(dropped);
    for (const id of new Set(dropped.map(({ name }) => ownerOfPin(name).volume as Hex))) {
      const bytes = await blobs.bytesOf([volumePinPrefix({ consumer, id, isNamed: false })]);
      if (bytes === 0) volumes.remove(consumer, id);
      else volumes.resize(consumer, id, bytes);
    }
    const remote = runs.flatMap(({ envelope }) => envelope.remoteInputs ?? []).filter(isPrivateInput);
    // The cache of downloads knows whose a file is, but not which input it came from.
    if (remote.some(({ from }) => !inUse.has(from))) await downloads.forgetPrivate(consumer);
  }
}
