import { EventEmitter, once } from "node:events";
import type { LeaseRef } from "@dekuper/protocol";
import type { Clock } from "../base/clock.ts";
import { leaseName } from "../base/lease-name.ts";

/** A supervisor asks for the status at least every five seconds. After this long, its next job is not expected any more. */
const NEXT_JOB_TTL_MS = 20_000;
/** The longest that a request for the status waits for a result. */
const RESULT_WAIT_MS = 500;

/** Remembers for which leases a consumer has another job, and lets it hear of a result at once. */
export class MachineHolds {
  private readonly clock: Pick<Clock, "now">;
  private readonly wantedAt = new Map<string, number>();
  private readonly results = new EventEmitter().setMaxListeners(0);

  constructor(clock: Pick<Clock, "now">) {
    this.clock = clock;
  }

  /** Takes a request's `hasNext`. Only a run's supervisor sends it. */
  note(lease: LeaseRef, hasNext: boolean | undefined): void {
    if (hasNext) this.wantedAt.set(leaseName(lease), this.clock.now());
    else if (hasNext === false) this.forget(lease);
  }

  isWanted(lease: LeaseRef): boolean {
    return (
      this.clock.now() < (this.wantedAt.get(leaseName(lease)) ?? Number.NEGATIVE_INFINITY) + NEXT_JOB_TTL_MS
    );
  }

  announceResult(lease: LeaseRef): void {
    this.results.emit(leaseName(lease));
  }

  async untilResult(lease: LeaseRef): Promise<void> {
    const signal = AbortSignal.timeout(RESULT_WAIT_MS);
    await once(this.results, leaseName(lease), { signal }).catch(() => undefined); // the caller asks again
  }

  forget(lease: LeaseRef): void {
    this.wantedAt.delete(leaseName(lease));
  }
}
