import { setTimeout as sleep } from "node:timers/promises";
import type { LeaseRef } from "@dekuper/protocol";
import type { Clock } from "../chain/clock.ts";
import { leaseName } from "../chain/leases.ts";
import type { ClusterDriver, Moment } from "../cluster/driver.ts";
import type { LeaseRecord } from "../journal/leases.ts";
import { judgeMoment, type Looks, takesPart } from "../plan/moment.ts";
import type { Places } from "./places.ts";

/** How long one try waits for the workers to be between two saves, in milliseconds. */
const TRY_MS = 30_000;
/** Pauses between two looks, in milliseconds. They grow slowly, because a save may follow the one before within a second. */
const PAUSE_MS = { first: 25, most: 500 } as const;

/** A checkpoint that the workers hold for a snapshot. */
export interface Frozen {
  /** By place. Undefined for a lost worker. */
  readonly moments: readonly (Moment | undefined)[];
  readonly heldBack: readonly string[];
}

interface Memory {
  readonly attempt: number;
  looks: Looks;
  /** Whether each place had a part in the checkpoint at the last look. */
  readonly takesPart: boolean[];
}

/** Finds the moments at which the checkpoint folders of a lease's workers hold one whole save. */
export class Freezing {
  private readonly driver: Pick<ClusterDriver, "freeze" | "thaw">;
  private readonly clock: Pick<Clock, "now">;
  private readonly memories = new Map<string, Memory>();

  constructor(driver: Pick<ClusterDriver, "freeze" | "thaw">, clock: Pick<Clock, "now">) {
    this.driver = driver;
    this.clock = clock;
  }

  /** Returns `torn` if there is no such moment now, and undefined if the agents are too old to tell. Call `thaw` after a snapshot. */
  async freeze(
    lease: LeaseRecord,
    places: Places,
    signal: AbortSignal,
  ): Promise<Frozen | "torn" | undefined> {
    const memory = this.memoryOf(lease);
    // The others' files alone would be a part of a checkpoint.
    const isMissed = (place: number) => memory.takesPart[place] ?? Boolean(lease.checkpoint?.trees[place]);
    if (places.some((rank, place) => rank === undefined && isMissed(place))) return "torn";
    for (const began = this.clock.now(); ; ) {
      const moments = await Promise.all(
        places.map((rank) => (rank === undefined ? undefined : this.driver.freeze?.(lease, rank, signal))),
      );
      const present = moments.filter((moment) => moment !== undefined);
      if (present.length < places.filter((rank) => rank !== undefined).length) return undefined;
      for (const [place, moment] of moments.entries())
        if (moment) memory.takesPart[place] = takesPart(moment);
      const { isWhole, heldBack, looks } = judgeMoment(present, memory.looks, this.clock.now() / 1000);
      memory.looks = looks;
      if (isWhole) return { moments, heldBack };
      const [waited, hasEnded] = [this.clock.now() - began, present.every(({ hasEnded }) => hasEnded)];
      if (hasEnded || waited >= TRY_MS) {
        await this.thaw(lease, places, hasEnded, signal);
        return "torn";
      }
      await sleep(Math.min(PAUSE_MS.most, PAUSE_MS.first + waited / 40), undefined, { signal });
    }
  }

  /** Lets the workers go of their files. With `isTorn`, the first one's log says that the last save does not count. */
  async thaw(lease: LeaseRef, places: Places, isTorn: boolean, signal: AbortSignal): Promise<void> {
    const ranks = places.filter((rank) => rank !== undefined);
    await Promise.allSettled(
      ranks.map((rank, at) => this.driver.thaw?.(lease, rank, isTorn && at === 0, signal)),
    );
  }

  forget(lease: LeaseRef): void {
    this.memories.delete(leaseName(lease));
  }

  private memoryOf(lease: LeaseRecord): Memory {
    const known = this.memories.get(leaseName(lease));
    const memory =
      known?.attempt === lease.attempt ? known : { attempt: lease.attempt, looks: {}, takesPart: [] };
    this.memories.set(leaseName(lease), memory);
    return memory;
  }
}
