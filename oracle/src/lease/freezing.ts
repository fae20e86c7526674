import { setTimeout as sleep } from "node:timers/promises";
import { type AttemptSteps, type LeaseRef, savingSeconds } from "@dekuper/protocol";
import type { Clock } from "../chain/clock.ts";
import { leaseName } from "../chain/leases.ts";
import type { FreezeAction } from "../cluster/agents/moment.ts";
import type { ClusterDriver, Moment } from "../cluster/driver.ts";
import type { LeaseRecord, SnapshotKind } from "../journal/leases.ts";
import { type Apart, apartOf, judgeInstant } from "../plan/instant.ts";
import type { Places } from "./places.ts";

/** How long one try waits for an instant, in milliseconds. */
const TRY_MS = 30_000;
/** Pauses between two looks, in milliseconds. They grow slowly, because a save may follow the one before within a second. */
const PAUSE_MS = { first: 100, most: 500 } as const;
/** After so many holds during which some worker has written, small routine files may be a moment apart between workers. */
const EXACT_TRIES = 5;

export interface FreezingDeps {
  readonly driver: Pick<ClusterDriver, "freeze" | "thaw">;
  readonly clock: Pick<Clock, "now">;
  /** The steps that the log of a lease's current attempt names. */
  readonly stepsOf: (lease: LeaseRecord) => AttemptSteps | undefined;
}

/** The files that the workers hold for a snapshot. */
export interface Frozen {
  readonly kind: SnapshotKind;
  /** By place. Undefined for a lost worker, and for an agent of release 0.2.0 or older, which holds nothing. */
  readonly moments: readonly (Moment | undefined)[];
  readonly hasEnded: boolean;
}

interface Search {
  readonly attempt: number;
  apart?: Apart | undefined;
  /** When the search for the next instant began, in Unix seconds. */
  since?: number | undefined;
  isStarting?: boolean;
}

/** Waits for a good instant, and has all workers of a lease hold their files at it. */
export class Freezing {
  private readonly deps: FreezingDeps;
  private readonly searches = new Map<string, Search>();

  constructor(deps: FreezingDeps) {
    this.deps = deps;
  }

  /** Returns undefined if no such instant has come. Call `thaw` afterwards in any case. */
  async freeze(lease: LeaseRecord, places: Places, signal: AbortSignal): Promise<Frozen | undefined> {
    const { driver, clock } = this.deps;
    const ask = (action: FreezeAction): Promise<Frozen["moments"]> =>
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
        // If nobody has written since its own hold, all hold the same instant.
        const needsCheck = places.length > 1 && !hasEnded && moments.every((moment) => moment?.activity);
        const after = needsCheck ? await ask("look") : moments;
        const kind = this.judge(lease, moments, search);
        const isExact = after.every(
          (one, place) => one?.activity?.events === moments[place]?.activity?.events,
        );
        const isHeld = moments.every((moment) => moment?.state !== "");
        const isAgreed = kind === this.judge(lease, after, search) && (isExact || holds++ >= EXACT_TRIES);
        if (kind !== undefined && (hasEnded || (isHeld && isAgreed))) {
          if (kind === "commit") await ask("confirm");
          search.since = undefined;
          return { kind, moments, hasEnded };
        }
        await this.thaw(lease, places, signal);
      } else if (lease.snapshot?.kind === "commit" || places.includes(undefined)) return undefined;
      if (search.isStarting) return undefined;
      const waited = clock.now() - began;
      if (waited >= TRY_MS) return undefined;
      await sleep(Math.min(PAUSE_MS.most, PAUSE_MS.first + waited / 40), undefined, { signal });
    }
  }

  /** Releases the workers' files. After a save that was cut short, one worker's log says so. */
  async thaw(lease: LeaseRef, places: Places, signal: AbortSignal, frozen?: Frozen): Promise<void> {
    const saver = frozen?.moments.findIndex((moment) => moment?.isSaving) ?? 0;
    const speaker = frozen?.kind === "cut" ? Math.max(0, saver) : -1;
    await Promise.allSettled(
      places.map(
        (rank, at) => rank !== undefined && this.deps.driver.thaw?.(lease, rank, at === speaker, signal),
      ),
    );
  }

  /** Tells whether the task's setup was still running at the last look. */
  isStarting(lease: LeaseRecord): boolean {
    return this.searchOf(lease).isStarting === true;
  }

  forget(lease: LeaseRef): void {
    this.searches.delete(leaseName(lease));
  }

  private judge(lease: LeaseRecord, moments: Frozen["moments"], search: Search): SnapshotKind | undefined {
    const [now, steps] = [this.deps.clock.now() / 1000, this.deps.stepsOf(lease)];
    const present = moments.filter((moment) => moment !== undefined);
    search.isStarting = present.some(({ activity }) => activity?.phase === "starting");
    search.apart = apartOf(present, search.apart, now);
    search.since = search.isStarting ? undefined : (search.since ?? now);
    const kind = judgeInstant(present, {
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

  private searchOf(lease: LeaseRecord): Search {
    const known = this.searches.get(leaseName(lease));
    const search = known?.attempt === lease.attempt ? known : { attempt: lease.attempt };
    this.searches.set(leaseName(lease), search);
    return search;
  }
}

/** The others' files make a snapshot without a lost worker only if it had no part in the last one. */
function mayHaveFiles({ checkpoint, output }: LeaseRecord, place: number): boolean {
  const bundles = [checkpoint, output].filter((bundle) => bundle !== undefined);
  return bundles.length === 0 || bundles.some(({ trees }) => trees[place] !== null);
}
