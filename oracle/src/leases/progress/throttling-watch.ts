import type { LeaseRef, RunStatus, WorkerStats } from "@dekuper/protocol";
import { type GpuThrottling, MAX_THROTTLING_REPORTS, throttlingOf } from "@dekuper/protocol";
import { leaseName } from "../../base/lease-name.ts";
import type { OracleLog } from "../../base/log.ts";
import type { ClusterDriver } from "../../cluster/driver.ts";
import type { LeaseObservation, WorkerObservation } from "../../cluster/observation.ts";
import { type MachineThrottling, throttlingByMachine } from "../../offers/availability/throttling.ts";

export interface ThrottlingWatchDeps {
  readonly driver: Pick<ClusterDriver, "stats">;
  readonly cluster: { find(lease: LeaseRef): Pick<LeaseObservation, "workers"> | undefined };
  readonly log: Pick<OracleLog, "warn">;
  /** Receives each sample of a worker with GPUs. */
  readonly onSample?: (lease: LeaseRef, rank: number, stats: WorkerStats) => void;
}

/** The workers of a larger lease take turns. */
const MAX_WORKERS_PER_SAMPLE = 16;

interface Reading {
  readonly lease: LeaseRef;
  readonly worker: WorkerObservation;
  readonly turn: number;
  readonly found: readonly GpuThrottling[];
  /** What the sample before had found too. A single hot moment is not worth a warning. */
  readonly confirmed: readonly GpuThrottling[];
}

/** Tracks which running workers have throttled GPUs. It covers all workers, because the slowest sets the pace of training. */
export class ThrottlingWatch {
  private readonly deps: ThrottlingWatchDeps;
  /** Keyed by pod UID. */
  private readonly readings = new Map<string | undefined, Reading>();
  private turn = 0;

  constructor(deps: ThrottlingWatchDeps) {
    this.deps = deps;
  }

  /** Takes the sample that the usage meter has of one worker, and samples the lease's other workers. */
  async sample(lease: LeaseRef, rank: number, stats: WorkerStats, signal: AbortSignal): Promise<void> {
    if (!stats.gpus?.length) return;
    for (const [pod, reading] of this.readings) if (!this.isCurrent(reading)) this.readings.delete(pod);
    const turnOf = ({ podUid }: WorkerObservation): number => this.readings.get(podUid)?.turn ?? 0;
    const due = this.runningWorkersOf(lease).sort((one, other) => turnOf(one) - turnOf(other));
    const read = async (worker: WorkerObservation): Promise<void> => {
      const own =
        worker.rank === rank ? stats : await this.deps.driver.stats(lease, worker.rank, signal, false);
      this.note(lease, worker, throttlingOf(own.gpus));
      this.deps.onSample?.(lease, worker.rank, own);
    };
    await Promise.allSettled(due.slice(0, MAX_WORKERS_PER_SAMPLE).map(read)); // a silent pod keeps its last reading
  }

  of(lease: LeaseRef): NonNullable<RunStatus["throttledGpus"]> {
    return this.runningWorkersOf(lease)
      .flatMap(
        ({ podUid, rank }) => this.readings.get(podUid)?.confirmed.map((one) => ({ ...one, rank })) ?? [],
      )
      .slice(0, MAX_THROTTLING_REPORTS);
  }

  byMachine(): MachineThrottling[] {
    const current = [...this.readings.values()].filter((reading) => this.isCurrent(reading));
    return throttlingByMachine(
      current.flatMap(({ worker: { machine = "a machine" }, confirmed }) =>
        confirmed.map((one) => ({ ...one, machine })),
      ),
    );
  }

  private note(
    { taskId, index }: LeaseRef,
    worker: WorkerObservation,
    found: readonly GpuThrottling[],
  ): void {
    const lease = { taskId, index };
    const before = this.readings.get(worker.podUid);
    const confirmed = found.filter(({ cause }) => before?.found.some((one) => one.cause === cause));
    this.readings.set(worker.podUid, { lease, worker, turn: ++this.turn, found, confirmed });
    for (const one of confirmed)
      if (!before?.confirmed.some(({ cause }) => cause === one.cause))
        this.deps.log.warn({ lease: leaseName(lease), machine: worker.machine, ...one }, "gpus-throttled");
  }

  private isCurrent({ lease, worker }: Reading): boolean {
    return this.runningWorkersOf(lease).some(({ podUid }) => podUid === worker.podUid);
  }

  private runningWorkersOf(lease: LeaseRef): WorkerObservation[] {
    return this.deps.cluster.find(lease)?.workers.filter(({ state }) => state === "running") ?? [];
  }
}
