import { type AnswerOf, type LeaseRef, MAX_SAVING_PARTS } from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import { leaseName } from "../../base/lease-name.ts";
import type { StoredChunk } from "../../storage/chunks/store-process.ts";
import type { LeaseRecord } from "../../storage/journal/leases.ts";

type ReceivedChunk = AnswerOf<"saving">["parts"][number];

interface LeaseCopyState {
  bytes: number;
  /** When a chunk was last transferred, in Unix milliseconds. */
  movedAt: number;
  /** The chunks received since the run was paused to move to another provider. */
  arrivals: ReceivedChunk[];
}

/**
 * Tracks the chunks received from each lease's pods, so that clients can see a copy's progress and forward chunks before
 * it finishes.
 */
export class CopyProgress {
  private readonly clock: Pick<Clock, "now">;
  private readonly leases = new Map<string, LeaseCopyState>();

  constructor(clock: Pick<Clock, "now">) {
    this.clock = clock;
  }

  /** Records transferred chunks. `from` identifies the worker that sent them and the pin that holds them. */
  note(lease: LeaseRecord, parts: readonly StoredChunk[], from?: Omit<ReceivedChunk, "name">): void {
    const progress = this.leases.get(leaseName(lease)) ?? { bytes: 0, movedAt: 0, arrivals: [] };
    this.leases.set(leaseName(lease), progress);
    progress.movedAt = this.clock.now();
    if (lease.pause?.sentAt === undefined) progress.arrivals = [];
    for (const { name, size } of parts) {
      progress.bytes += size;
      if (from !== undefined && lease.pause?.sentAt !== undefined) progress.arrivals.push({ ...from, name });
    }
  }

  /** Returns the bytes transferred so far, and the seconds since the last transfer. */
  of(lease: LeaseRef): { readonly bytes: number; readonly idleFor: number } | undefined {
    const progress = this.leases.get(leaseName(lease));
    return progress && { bytes: progress.bytes, idleFor: (this.clock.now() - progress.movedAt) / 1000 };
  }

  /** Handles the `saving` request: returns one page of the chunks received since the run was paused. */
  arrivals(lease: LeaseRef, offset: number): AnswerOf<"saving"> {
    return {
      parts: this.leases.get(leaseName(lease))?.arrivals.slice(offset, offset + MAX_SAVING_PARTS) ?? [],
    };
  }

  forget(lease: LeaseRef): void {
    this.leases.delete(leaseName(lease));
  }
}
