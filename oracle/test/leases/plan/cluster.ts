import type { ObservedLease } from "../../../src/leases/plan/facts.ts";
import { anEnd } from "./builders.ts";

/** What may happen to a lease's workers: one is lost and replaced, all are gone, or a command fails. */
export type Mishap = "lose-worker" | "lose-all" | "fail";

/** Seconds of work that the commands have, and seconds between two checkpoints. */
const WORK = 300;
const CHECKPOINTS = 20;
/** Seconds until pods are ready, and until a lost one is replaced. */
const READY = 2;

interface Workers {
  readonly stage: ObservedLease["stage"];
  /** When this stage began. */
  readonly since: number;
  readonly attempt: number;
  /** Seconds of work that were done when the attempt began. */
  readonly from: number;
  readonly exitCode?: number;
}

/** The workers of one lease, in a cluster that replaces what it loses. The rules are written down here a second time. */
export class PlannedCluster {
  /** Most groups of workers that were there at once, how many were made, and how often all commands were started. */
  atOnce = 0;
  made = 0;
  starts = 0;
  /** Seconds of work in the newest checkpoint. */
  saved = 0;
  private workers: Workers | undefined;
  private pendingSince: number | undefined;
  private missingSince: number | undefined;

  get isEmpty(): boolean {
    return this.workers === undefined;
  }

  prepare(now: number): void {
    this.made++;
    this.atOnce = Math.max(this.atOnce, this.workers === undefined ? 1 : 2);
    this.workers ??= { stage: "pending", since: now, attempt: 0, from: 0 };
  }

  /** An attempt that was started never starts again. */
  run(attempt: number, fromCheckpoint: boolean, now: number): void {
    const { stage, attempt: before = 0 } = this.workers ?? {};
    if (stage === undefined || stage === "pending" || stage === "gone" || before >= attempt) return;
    this.starts++;
    this.workers = { stage: "running", since: now, attempt, from: fromCheckpoint ? this.saved : 0 };
  }

  end(exitCode: number, now: number): void {
    if (this.workers?.stage === "running")
      this.workers = { ...this.workers, stage: "ended", since: now, exitCode };
  }

  tearDown(): void {
    this.workers = undefined;
  }

  happen(mishap: Mishap, now: number): void {
    const { workers } = this;
    if (workers === undefined || workers.stage === "gone") return;
    if (mishap === "fail") this.end(1, now);
    else this.workers = { ...workers, stage: mishap === "lose-all" ? "gone" : "pending", since: now };
  }

  /** One second passes. Returns the number of a new checkpoint. */
  pass(now: number): number | undefined {
    const { workers } = this;
    if (workers?.stage === "pending" && now - workers.since >= READY)
      this.workers = { ...workers, stage: "ready", since: now };
    if (workers?.stage !== "running") return undefined;
    const done = workers.from + now - workers.since;
    if (done >= WORK) this.end(0, now);
    if (done <= this.saved || done % CHECKPOINTS !== 0) return undefined;
    this.saved = done;
    return done / CHECKPOINTS;
  }

  look(now: number) {
    const { workers } = this;
    this.missingSince = workers === undefined ? (this.missingSince ?? now) : undefined;
    this.pendingSince = workers?.stage === "pending" ? (this.pendingSince ?? now) : undefined;
    const end = workers?.stage === "ended" ? { end: anEnd(workers.exitCode) } : {};
    return {
      isReachable: true,
      missingFor: now - (this.missingSince ?? now),
      pendingFor: now - (this.pendingSince ?? now),
      endedFor: 0,
      lease: workers && {
        stage: workers.stage,
        attempt: workers.attempt,
        workers: [],
        terminating: false,
        ...end,
      },
    } as const;
  }
}
