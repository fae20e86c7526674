/**
 * A snapshot should capture all workers at the same instant, and not while one of them is writing a checkpoint. This
 * module polls the pod agents until `plan/instant.ts` accepts the moment, then asks each agent to freeze its files for
 * copying. It then checks that no worker wrote in the meantime, and otherwise releases the files and tries again.
 *
 * The agents hold a commit's files until the node has copied them, and report that hold whenever they are polled. A
 * commit therefore outlasts a failed copy, and a restart of the daemon.
 */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type AttemptSteps, type LeaseRef, savingSeconds } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import type { FreezeRequest } from "../cluster/agents/moment.ts";
import type { ClusterDriver, WorkerFileState } from "../cluster/driver.ts";
import type { LeaseRecord, SnapshotKind } from "../storage/journal/leases.ts";
import type { PodRanks } from "./places.ts";
import { commitProblemOf, heldCommitOf } from "./plan/commits.ts";
import { type CheckpointSkew, decideSnapshotKind, trackCheckpointSkew } from "./plan/instant.ts";
import type { StallTimeout } from "./progress/silence.ts";

/** How long one call of `freeze` waits for a safe moment to take a snapshot. */
const FREEZE_TIMEOUT_MS = 30_000;
const THAW_TIMEOUT_MS = 60_000;
/** The delay between polls of the workers. It grows slowly, because the gap between two checkpoints may be under a second. */
const POLL_INTERVAL_MS = { first: 100, most: 500 } as const;
/**
 * After this many freezes during which a worker wrote, small routine files are allowed to be slightly out of sync between
 * workers.
 */
const MAX_EXACT_FREEZE_TRIES = 5;
/** A freeze that took this long has copied large files locally, and is not repeated for the sake of small ones. */
const SLOW_FREEZE_MS = 10_000;
/** An agent reports no progress while it copies open files locally, so the node assumes at least this speed. */
const MIN_LOCAL_COPY_MIB_PER_SECOND = 20;

export interface FileFreezerDeps {
  readonly driver: Pick<ClusterDriver, "freeze" | "thaw">;
  readonly clock: Pick<Clock, "now">;
  /** Returns the training steps found in the log of a lease's current attempt. */
  readonly stepsOf: (lease: LeaseRecord) => AttemptSteps | undefined;
}

/** The state of the files that the workers have frozen for a snapshot. */
export interface FrozenFiles {
  readonly kind: SnapshotKind;
  /** Each worker's file state, by `NODE_RANK`. Undefined for a lost worker. */
  readonly moments: readonly (WorkerFileState | undefined)[];
  readonly hasEnded: boolean;
  /** The agents' name for these files. */
  readonly hold?: string | undefined;
  /** When the files were frozen, in Unix seconds, and the training steps that had been logged by then. */
  readonly takenAt: number;
  readonly steps: AttemptSteps | undefined;
  /** After the commands have ended, their last commit if it still has to be copied. */
  readonly commit?: FrozenFiles | undefined;
}

interface FreezeOptions {
  /** Files that must stay frozen, because their copy has begun. */
  readonly keep?: FrozenFiles | undefined;
  /** If true, files are frozen only for a program that is waiting for a commit. */
  readonly isOnlyForCommit?: boolean;
}

interface FreezeWaitState {
  readonly attempt: number;
  apart?: CheckpointSkew | undefined;
  /** When the node began waiting for a safe moment for the next snapshot, in Unix seconds. */
  since?: number | undefined;
  isStarting?: boolean;
  confirmed?: FrozenFiles;
}

/** Waits for a safe moment to take a snapshot, then has all workers of a lease freeze their files. */
export class FileFreezer {
  private readonly deps: FileFreezerDeps;
  private readonly searches = new Map<string, FreezeWaitState>();

  constructor(deps: FileFreezerDeps) {
    this.deps = deps;
  }

  /**
   * Freezes the workers' files, or returns a commit that they already hold. Returns undefined if no safe moment came.
   * Call `thaw` once the files are copied.
   */
  async freeze(
    lease: LeaseRecord,
    places: PodRanks,
    limit: Pick<StallTimeout, "signal" | "touch">,
    { keep, isOnlyForCommit = false }: FreezeOptions = {},
  ): Promise<FrozenFiles | undefined> {
    const { clock } = this.deps;
    const { signal } = limit;
    const search = this.searchOf(lease);
    for (let began = clock.now(), tries = 1; ;) {
      const looks = await this.ask(lease, places, signal, { action: "look" });
      const isCommit = !haveEnded(looks) && looks.some((moment) => moment?.isCommitting);
      if (isOnlyForCommit && !isCommit) return undefined;
      const commit = this.heldCommit(lease, looks);
      if (commit !== undefined && !isCommit && !haveEnded(looks)) return commit;
      if (this.judge(lease, looks, search) !== undefined) {
        const request = { action: "hold", hold: randomUUID(), keep: keep?.hold, isCommit } as const;
        let frozen: FrozenFiles | undefined;
        try {
          frozen = await this.hold(lease, places, limit, request, tries++ >= MAX_EXACT_FREEZE_TRIES);
        } finally {
          if (frozen === undefined) await this.thaw(lease, places, request);
        }
        if (frozen !== undefined) {
          search.since = undefined;
          if (frozen.hasEnded) return { ...frozen, commit: this.heldCommit(lease, frozen.moments) };
          if (frozen.kind !== "commit" || (await this.confirm(lease, places, signal, frozen, keep)))
            return frozen;
          await this.thaw(lease, places, frozen);
          return commit;
        }
      } else if (lease.snapshot?.kind === "commit" || places.includes(undefined)) return commit;
      if (search.isStarting) return undefined;
      const waited = clock.now() - began;
      if (waited >= FREEZE_TIMEOUT_MS) return undefined;
      await sleep(Math.min(POLL_INTERVAL_MS.most, POLL_INTERVAL_MS.first + waited / 40), undefined, {
        signal,
      });
    }
  }

  /** Returns the kind that the attempt's last snapshot will have, or undefined unless every worker reports its end. */
  async kindAtEnd(
    lease: LeaseRecord,
    places: PodRanks,
    signal: AbortSignal,
  ): Promise<SnapshotKind | undefined> {
    const looks = await this.ask(lease, places, signal, { action: "look" });
    return looks.every((moment) => moment?.hasEnded)
      ? this.judge(lease, looks, this.searchOf(lease))
      : undefined;
  }

  /** Releases the workers' frozen files. If a checkpoint was interrupted, one worker is told to report that in its log. */
  async thaw(
    lease: LeaseRef,
    places: PodRanks,
    { hold, kind, moments = [] }: Partial<FrozenFiles>,
  ): Promise<void> {
    const signal = AbortSignal.timeout(THAW_TIMEOUT_MS);
    const saver = moments.findIndex((moment) => moment?.activity.phase === "saving");
    const speaker = kind === "cut" ? Math.max(0, saver) : -1;
    await Promise.allSettled(
      places.map(
        (rank, at) =>
          rank !== undefined && this.deps.driver.thaw(lease, rank, { hold, isTorn: at === speaker }, signal),
      ),
    );
  }

  /** Tells whether the task's setup was still running when the workers were last polled. */
  isStarting(lease: LeaseRecord): boolean {
    return this.searchOf(lease).isStarting === true;
  }

  forget(lease: LeaseRef): void {
    this.searches.delete(leaseName(lease));
  }

  private ask(
    lease: LeaseRef,
    places: PodRanks,
    signal: AbortSignal,
    request: FreezeRequest,
  ): Promise<FrozenFiles["moments"]> {
    return Promise.all(
      places.map((rank) =>
        rank === undefined ? undefined : this.deps.driver.freeze(lease, rank, signal, request),
      ),
    );
  }

  /** Has all workers freeze their files. Returns undefined unless those show one safe moment. */
  private async hold(
    lease: LeaseRecord,
    places: PodRanks,
    limit: Pick<StallTimeout, "signal" | "touch">,
    request: FreezeRequest,
    isLastTry: boolean,
  ): Promise<FrozenFiles | undefined> {
    const { clock } = this.deps;
    const [began, search] = [clock.now(), this.searchOf(lease)];
    const patienceMs = (lease.envelope.resources.storageMiB / MIN_LOCAL_COPY_MIB_PER_SECOND) * 1000;
    const waiting = setInterval(() => clock.now() - began < patienceMs && limit.touch(), SLOW_FREEZE_MS);
    const moments = await this.ask(lease, places, limit.signal, request).finally(() =>
      clearInterval(waiting),
    );
    const hasEnded = haveEnded(moments);
    // If no worker has written since it froze its files, all frozen copies show the same instant.
    const needsCheck = places.length > 1 && !hasEnded && !moments.includes(undefined);
    const after = needsCheck ? await this.ask(lease, places, limit.signal, { action: "look" }) : moments;
    const kind = this.judge(lease, moments, search);
    if (kind === undefined) return undefined;
    const isExact = after.every((one, place) => one?.activity.events === moments[place]?.activity.events);
    const isAgreed =
      kind === this.judge(lease, after, search) &&
      (isExact || isLastTry || clock.now() - began >= SLOW_FREEZE_MS);
    // Files are protected better for a commit, so one that arrived during the freeze needs a freeze of its own.
    const isAsRequested = (kind === "commit") === request.isCommit;
    const mustFail = kind === "commit" && isLastTry && commitProblemOf(lease, moments) !== undefined;
    const isHeld = moments.every((moment) => moment?.state !== "");
    return hasEnded || mustFail || (isHeld && isAgreed && isAsRequested)
      ? this.describe(lease, kind, moments)
      : undefined;
  }

  /** Answers the programs that wait for a commit. Returns false if they were told that it cannot be kept. */
  private async confirm(
    lease: LeaseRecord,
    places: PodRanks,
    signal: AbortSignal,
    frozen: FrozenFiles,
    keep: FrozenFiles | undefined,
  ): Promise<boolean> {
    const problem = commitProblemOf(lease, frozen.moments);
    const request = { action: "confirm", hold: frozen.hold, keep: keep?.hold, problem } as const;
    // The other workers learn of the commit first, so that it is safe by the time a program resumes.
    for (const isWaiting of [false, true]) {
      const ranks = places.filter((_, at) => (frozen.moments[at]?.isCommitting ?? false) === isWaiting);
      await this.ask(lease, ranks, signal, request);
    }
    if (problem === undefined) this.searchOf(lease).confirmed = frozen;
    return problem === undefined;
  }

  private heldCommit(lease: LeaseRecord, looks: FrozenFiles["moments"]): FrozenFiles | undefined {
    const { confirmed } = this.searchOf(lease);
    const moments = heldCommitOf(looks, confirmed?.moments);
    const commit = moments && this.describe(lease, "commit", moments);
    return commit && confirmed && commit.hold === confirmed.hold
      ? { ...confirmed, moments: commit.moments }
      : commit;
  }

  private describe(lease: LeaseRecord, kind: SnapshotKind, moments: FrozenFiles["moments"]): FrozenFiles {
    const { clock, stepsOf } = this.deps;
    const hold = moments.find((moment) => moment?.hold !== undefined)?.hold;
    const steps = stepsOf(lease);
    return {
      kind,
      moments,
      hold,
      hasEnded: haveEnded(moments),
      takenAt: Math.floor(clock.now() / 1000),
      steps: steps && { ...steps },
    };
  }

  private judge(
    lease: LeaseRecord,
    moments: FrozenFiles["moments"],
    search: FreezeWaitState,
  ): SnapshotKind | undefined {
    const [now, steps] = [this.deps.clock.now() / 1000, this.deps.stepsOf(lease)];
    const present = moments.filter((moment) => moment !== undefined);
    search.isStarting = present.some(({ activity }) => activity.phase === "starting");
    search.apart = trackCheckpointSkew(present, search.apart, now);
    search.since = search.isStarting ? undefined : (search.since ?? now);
    const kind = decideSnapshotKind(present, {
      now,
      since: search.since ?? now,
      steppedAt: steps && steps.last > steps.first ? steps.lastAt : undefined,
      graceSeconds: savingSeconds(lease.envelope) / 2,
      current: heldCommitOf(moments, search.confirmed?.moments) ? "commit" : lease.snapshot?.kind,
      apart: search.apart,
    });
    if (!moments.some((moment, place) => moment === undefined && mayHaveFiles(lease, place))) return kind;
    if (!present.every(({ hasEnded }) => hasEnded)) return undefined;
    return kind === "cut" ? kind : "unsaved";
  }

  private searchOf(lease: LeaseRecord): FreezeWaitState {
    const known = this.searches.get(leaseName(lease));
    const search = known?.attempt === lease.attempt ? known : { attempt: lease.attempt };
    this.searches.set(leaseName(lease), search);
    return search;
  }
}

const haveEnded = (moments: FrozenFiles["moments"]): boolean =>
  moments.every((moment) => moment?.hasEnded ?? true);

/** Tells whether a lost worker may have had files. A snapshot is complete without it only if it had none in the last snapshot. */
function mayHaveFiles({ checkpoint, output }: LeaseRecord, place: number): boolean {
  const bundles = [checkpoint, output].filter((bundle) => bundle !== undefined);
  return bundles.length === 0 || bundles.some(({ trees }) => trees[place] !== null);
}
