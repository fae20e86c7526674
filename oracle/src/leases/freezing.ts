/**
 * A snapshot should capture all workers at the same instant, and not while one of them is writing a checkpoint. This
 * module polls the pod agents until `plan/instant.ts` accepts the moment, then asks each agent to freeze its files for
 * copying. It then checks that no worker wrote in the meantime, and otherwise releases the files and tries again.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type AttemptSteps, type LeaseRef, savingSeconds } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";
import type { FreezeAction } from "../cluster/agents/moment.ts";
import type { ClusterDriver, WorkerFileState } from "../cluster/driver.ts";
import type { LeaseRecord, SnapshotKind } from "../storage/journal/leases.ts";
import type { PodRanks } from "./places.ts";
import { type CheckpointSkew, decideSnapshotKind, trackCheckpointSkew } from "./plan/instant.ts";

/** How long one call of `freeze` waits for a safe moment to take a snapshot. */
const FREEZE_TIMEOUT_MS = 30_000;
/** The delay between polls of the workers. It grows slowly, because the gap between two checkpoints may be under a second. */
const POLL_INTERVAL_MS = { first: 100, most: 500 } as const;
/**
 * After this many freezes during which a worker wrote, small routine files are allowed to be slightly out of sync between
 * workers.
 */
const MAX_EXACT_FREEZE_TRIES = 5;

export interface FileFreezerDeps {
  readonly driver: Pick<ClusterDriver, "freeze" | "thaw">;
  readonly clock: Pick<Clock, "now">;
  /** Returns the training steps found in the log of a lease's current attempt. */
  readonly stepsOf: (lease: LeaseRecord) => AttemptSteps | undefined;
}

/** The state of the files that the workers have frozen for a snapshot. */
export interface FrozenFiles {
  readonly kind: SnapshotKind;
  /**
   * Each worker's file state, by `NODE_RANK`. Undefined for a lost worker, and for agents up to Dekuper 0.2.0, which
   * cannot freeze files.
   */
  readonly moments: readonly (WorkerFileState | undefined)[];
  readonly hasEnded: boolean;
}

interface FreezeWaitState {
  readonly attempt: number;
  apart?: CheckpointSkew | undefined;
  /** When the node began waiting for a safe moment for the next snapshot, in Unix seconds. */
  since?: number | undefined;
  isStarting?: boolean;
}

/** Waits for a safe moment to take a snapshot, then has all workers of a lease freeze their files. */
export class FileFreezer {
  private readonly deps: FileFreezerDeps;
  private readonly searches = new Map<string, FreezeWaitState>();

  constructor(deps: FileFreezerDeps) {
    this.deps = deps;
  }

  /** Freezes the workers' files, or returns undefined if no safe moment came. Always call `thaw` afterwards. */
  async freeze(lease: LeaseRecord, places: PodRanks, signal: AbortSignal): Promise<FrozenFiles | undefined> {
    const { driver, clock } = this.deps;
    const ask = (action: FreezeAction): Promise<FrozenFiles["moments"]> =>
      Promise.all(
        places.map((rank) => (rank === undefined ? undefined : driver.freeze?.(lease, rank, signal, action))),
      );
    const search = this.searchOf(lease);
    for (let began = clock.now(), holds = 1; ; ) {
      const looks = await ask("look");
      if (looks.some((moment, place) => moment === undefined && places[place] !== undefined))
        return { kind: "preferred", moments: [], hasEnded: lease.run !== undefined };
      if (this.judge(lease, looks, search) !== undefined) {
        const moments = await ask("hold");
        const hasEnded = moments.every((moment) => moment?.hasEnded ?? true);
        // If no worker has written since it froze its files, all frozen copies show the same instant.
        const needsCheck = places.length > 1 && !hasEnded && moments.every((moment) => moment?.activity);
        const after = needsCheck ? await ask("look") : moments;
        const kind = this.judge(lease, moments, search);
        const isExact = after.every(
          (one, place) => one?.activity?.events === moments[place]?.activity?.events,
        );
        const isHeld = moments.every((moment) => moment?.state !== "");
        const isAgreed =
          kind === this.judge(lease, after, search) && (isExact || holds++ >= MAX_EXACT_FREEZE_TRIES);
        if (kind !== undefined && (hasEnded || (isHeld && isAgreed))) {
          if (kind === "commit") await ask("confirm");
          search.since = undefined;
          return { kind, moments, hasEnded };
        }
        await this.thaw(lease, places, signal);
      } else if (lease.snapshot?.kind === "commit" || places.includes(undefined)) return undefined;
      if (search.isStarting) return undefined;
      const waited = clock.now() - began;
      if (waited >= FREEZE_TIMEOUT_MS) return undefined;
      await sleep(Math.min(POLL_INTERVAL_MS.most, POLL_INTERVAL_MS.first + waited / 40), undefined, {
        signal,
      });
    }
  }

  /** Releases the workers' frozen files. If a checkpoint was interrupted, one worker is told to report that in its log. */
  async thaw(lease: LeaseRef, places: PodRanks, signal: AbortSignal, frozen?: FrozenFiles): Promise<void> {
    const saver = frozen?.moments.findIndex((moment) => moment?.isSaving) ?? 0;
    const speaker = frozen?.kind === "cut" ? Math.max(0, saver) : -1;
    await Promise.allSettled(
      places.map(
        (rank, at) => rank !== undefined && this.deps.driver.thaw?.(lease, rank, at === speaker, signal),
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

  private judge(
    lease: LeaseRecord,
    moments: FrozenFiles["moments"],
    search: FreezeWaitState,
  ): SnapshotKind | undefined {
    const [now, steps] = [this.deps.clock.now() / 1000, this.deps.stepsOf(lease)];
    const present = moments.filter((moment) => moment !== undefined);
    search.isStarting = present.some(({ activity }) => activity?.phase === "starting");
    search.apart = trackCheckpointSkew(present, search.apart, now);
    search.since = search.isStarting ? undefined : (search.since ?? now);
    const kind = decideSnapshotKind(present, {
      now,
      since: search.since ?? now,
      steppedAt: steps && steps.last > steps.first ? steps.lastAt : undefined,
      graceSeconds: savingSeconds(lease.envelope) / 2,
      current: lease.snapshot?.kind,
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

/** Tells whether a lost worker may have had files. A snapshot is complete without it only if it had none in the last snapshot. */
function mayHaveFiles({ checkpoint, output }: LeaseRecord, place: number): boolean {
  const bundles = [checkpoint, output].filter((bundle) => bundle !== undefined);
  return bundles.length === 0 || bundles.some(({ trees }) => trees[place] !== null);
}
