/**
 * Gathers the evidence for `findWaste`, reports what that finds as alerts, and stops the runs that it says must stop. Only a
 * diverged loss is kept in the journal. After a restart of the daemon, the other evidence is gathered anew.
 */

import {
  type Alert,
  type Digest,
  endedBecause,
  isWasteAllowed,
  type LeaseRef,
  type RunningLease,
  USAGE_GAP_SECONDS,
  type WorkerStats,
} from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import { leaseName } from "../../base/lease-name.ts";
import { errorFields, type OracleLog } from "../../base/log.ts";
import type { LeaseObservation } from "../../cluster/driver.ts";
import type { LossEvidence } from "../../storage/journal/divergence.ts";
import type { LeaseJournal, LeaseRecord } from "../../storage/journal/leases.ts";
import type { AttemptTimes } from "../progress/attempt-times.ts";
import { EMPTY_GPU_MIB } from "../progress/unused-gpu.ts";
import type { TaskDataStore } from "../task-data.ts";
import { LossWatch } from "./loss-watch.ts";
import { findWaste, type WasteFacts, type WasteSpec } from "./rules.ts";
import { gpuUseOf, isCurrent, type WorkerLoad, withSample } from "./worker-load.ts";

export interface WasteWatchDeps {
  readonly journal: Pick<LeaseJournal, "find" | "live" | "recordStop" | "recordDivergence">;
  readonly cluster: { find(lease: LeaseRef): LeaseObservation | undefined };
  readonly taskData: Pick<TaskDataStore, "spec">;
  readonly times: Pick<AttemptTimes, "of">;
  /** Returns the time until a command with this time limit is stopped. */
  readonly secondsLeft: (record: LeaseRecord, duration: number) => number;
  readonly hasRealGpus: () => boolean;
  /** For how many seconds a shell or notebook may be idle while somebody waits. 0 for no limit. */
  readonly releaseAfter: () => number;
  /** Returns those of some leases whose machines would let a waiting run start. It spares the first ones if it can. */
  readonly wantedOf: (leases: readonly LeaseRecord[]) => Promise<readonly LeaseRecord[]>;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** How often the queue is asked about idle machines, and a spec that could not be read is tried again. */
const ASK_INTERVAL_SECONDS = 5;
/** A download uses neither the GPU nor much of the CPU. */
const WORK_BYTES_PER_SAMPLE = 2 ** 20;

/** One run of a lease. Times are in Unix seconds. */
interface WatchedRun {
  readonly round: number | undefined;
  spec?: WasteSpec;
  specAskedAt: number;
  readonly losses: LossWatch;
  /** By rank. */
  readonly loads: Map<number, WorkerLoad | undefined>;
  hasUsedGpu: boolean;
  trafficBytes: number;
  /** The digest of the files in the latest snapshot. */
  files?: Digest | undefined;
  /** When a session last began, a file last changed, or data last moved. */
  usedAt: number;
  alerts: readonly Alert[];
}

export class WasteWatch {
  private readonly deps: WasteWatchDeps;
  private readonly runs = new Map<string, WatchedRun>();
  private readonly busy = new Set<Promise<void>>();
  private readonly wanted = { askedAt: 0, names: new Set<string>() };

  constructor(deps: WasteWatchDeps) {
    this.deps = deps;
  }

  /** Scans the next bytes of a worker's log. Some frameworks print the loss only on their last rank. */
  read(lease: LeaseRef, rank: number, bytes: Uint8Array): void {
    this.runs.get(leaseName(lease))?.losses.read(rank, bytes, this.deps.clock.now() / 1000);
  }

  /** Takes a sample of a running worker. */
  note(lease: LeaseRef, rank: number, stats: WorkerStats): void {
    const run = this.runs.get(leaseName(lease));
    const seen = this.deps.cluster.find(lease);
    if (run === undefined || seen === undefined) return;
    const minPercent = seen.isInSetup ? 0 : run.spec?.minUtilization?.percent;
    const load = withSample(run.loads.get(rank), stats, this.now(), minPercent);
    run.loads.set(rank, load);
    run.hasUsedGpu ||= load?.isUsingGpu === true;
    const { sent = 0, received = 0 } = seen.traffic ?? {};
    if (sent + received - run.trafficBytes >= WORK_BYTES_PER_SAMPLE) run.usedAt = this.now();
    run.trafficBytes = sent + received;
  }

  /** Counts a new session as input, because a command without a terminal leaves no other trace. */
  noteSession(lease: LeaseRef): void {
    const run = this.runs.get(leaseName(lease));
    if (run !== undefined) run.usedAt = this.now();
  }

  /** Updates a lease's alerts, records its stop if one is due, and returns its record. Call it regularly. */
  review(record: LeaseRecord): LeaseRecord {
    const { journal, cluster, log } = this.deps;
    const run = this.runOf(record);
    if (!isRunning(record, cluster.find(record))) {
      run.loads.clear();
      run.alerts = [];
      return record;
    }
    // JupyterLab saves a notebook by itself while somebody edits it.
    if (record.output?.digest !== run.files) [run.files, run.usedAt] = [record.output?.digest, this.now()];
    if (run.spec === undefined) {
      this.readSpec(run, record);
      return record;
    }
    const facts = this.factsOf(record, run, run.spec);
    const found = findWaste(facts);
    run.alerts = found.map(({ kind, message }) => ({
      kind,
      since: facts.foundAt.get(kind) ?? facts.now,
      message,
    }));
    const { divergence } = facts;
    if (divergence?.since !== record.divergence?.since) journal.recordDivergence(record, divergence);
    const due = found.find(({ mustStop }) => mustStop);
    if (due === undefined) return record;
    journal.recordStop(record, "waste", endedBecause(due.kind, "node"));
    log.info({ lease: leaseName(record), reason: due.kind }, "lease-wasted");
    return journal.find(record) ?? record;
  }

  alertsOf(record: LeaseRecord): readonly Alert[] {
    const run = this.runs.get(leaseName(record));
    return run?.round === record.round?.number && !record.isClosed ? (run?.alerts ?? []) : [];
  }

  /** Tells whether the latest losses in a worker's log are NaN or infinite. */
  hasDiverged(record: LeaseRecord): boolean {
    return this.runOf(record).losses.divergenceOf(record) !== undefined;
  }

  hasLoggedLoss(record: LeaseRecord): boolean {
    return this.runOf(record).losses.main !== undefined;
  }

  /** Returns what the log says about a run's saves. Undefined if it has no loss, or if the user expects NaN. */
  lossEvidenceOf(record: LeaseRecord, hasEnded: boolean): LossEvidence | undefined {
    const { spec, losses } = this.runOf(record);
    if (spec !== undefined && isWasteAllowed(spec.env, "diverged")) return undefined;
    const evidence = losses.evidenceOf(record, this.deps.clock.now() / 1000, hasEnded);
    return evidence && { ...evidence, isDiverged: evidence.isDiverged && spec !== undefined };
  }

  /** Returns what a lab's board shows of a lease. */
  useOf(record: LeaseRecord): Pick<RunningLease, "use" | "idleSince"> {
    const loads = this.loadsOf(record);
    if (loads.length === 0 || !loads.every((load) => load !== undefined)) return {};
    const idleSince = this.idleSince(record);
    return { use: loads.flatMap(gpuUseOf), ...(idleSince !== undefined && { idleSince }) };
  }

  forget(lease: LeaseRef): void {
    this.runs.delete(leaseName(lease));
  }

  async settled(): Promise<void> {
    await Promise.all(this.busy);
  }

  private factsOf(record: LeaseRecord, run: WatchedRun, spec: WasteSpec): WasteFacts {
    const { times, secondsLeft, releaseAfter } = this.deps;
    return {
      now: this.now(),
      spec,
      attempts: times.of(record),
      given: record.key?.reached,
      secondsLeft: secondsLeft(record, spec.duration),
      divergence: run.losses.divergenceOf(record),
      losses: run.losses.main,
      loads: this.loadsOf(record),
      hasUsedGpu: run.hasUsedGpu,
      releaseAfter: this.isIdle(record) && this.isWanted(record) ? releaseAfter() : undefined,
      foundAt: new Map(run.alerts.map(({ kind, since }) => [kind, since])),
    };
  }

  /** A simulated GPU never has any load, so it counts as not measured. */
  private loadsOf(record: LeaseRecord): (WorkerLoad | undefined)[] {
    const { cluster, hasRealGpus } = this.deps;
    const running = cluster.find(record)?.workers.filter(({ state }) => state === "running") ?? [];
    return running.map(({ rank }) => {
      const load = this.runs.get(leaseName(record))?.loads.get(rank);
      return hasRealGpus() && isCurrent(load, this.now()) ? load : undefined;
    });
  }

  /** Undefined unless the lease is a shell or a notebook. A sandbox's kernel may not record the input of terminals. */
  private idleSince(record: LeaseRecord): number | undefined {
    const { spec, usedAt = 0 } = this.runs.get(leaseName(record)) ?? {};
    const loads = this.loadsOf(record);
    const { envelope } = record;
    const isMeasured = envelope.resources.isolation === "container" && envelope.perGpu === undefined;
    if (!spec?.isInteractive || !isMeasured || loads.length === 0) return undefined;
    return Math.max(usedAt, ...loads.map((load) => load?.activeAt ?? this.now()));
  }

  private isIdle(record: LeaseRecord): boolean {
    const releaseAfter = this.deps.releaseAfter();
    return releaseAfter > 0 && this.now() - (this.idleSince(record) ?? this.now()) >= releaseAfter;
  }

  /** Asks the queue about all idle machines at once, so that one waiting run does not cost two of them. */
  private isWanted(record: LeaseRecord): boolean {
    const { journal, wantedOf } = this.deps;
    const [now, wanted] = [this.now(), this.wanted];
    const age = Math.abs(now - wanted.askedAt);
    if (age >= ASK_INTERVAL_SECONDS) {
      // An answer from before the machine's last use is void.
      if (age > USAGE_GAP_SECONDS) wanted.names.clear();
      wanted.askedAt = now;
      const idle = journal.live().filter((one) => this.isIdle(one));
      const latestFirst = idle.sort(
        (one, other) => (this.idleSince(other) ?? 0) - (this.idleSince(one) ?? 0),
      );
      this.inBackground(record, async () => {
        let answer: readonly LeaseRecord[] = [];
        try {
          answer = await wantedOf(latestFirst);
        } finally {
          wanted.names = new Set(answer.map(leaseName));
        }
      });
    }
    return wanted.names.has(leaseName(record));
  }

  private readSpec(run: WatchedRun, record: LeaseRecord): void {
    const { key } = record;
    if (key === undefined || Math.abs(this.now() - run.specAskedAt) < ASK_INTERVAL_SECONDS) return;
    run.specAskedAt = this.now();
    this.inBackground(record, async () => {
      run.spec = await this.deps.taskData.spec(record, key);
    });
  }

  private inBackground(lease: LeaseRef, work: () => Promise<void>): void {
    const done: Promise<void> = work()
      .catch((error: unknown) =>
        this.deps.log.warn({ lease: leaseName(lease), error: errorFields(error) }, "waste-unknown"),
      )
      .finally(() => this.busy.delete(done));
    this.busy.add(done);
  }

  private runOf(record: LeaseRecord): WatchedRun {
    const known = this.runs.get(leaseName(record));
    const round = record.round?.number;
    if (known !== undefined && known.round === round) return known;
    const samples = record.usage?.samples ?? [];
    const run: WatchedRun = {
      round,
      specAskedAt: 0,
      losses: new LossWatch(),
      loads: new Map(),
      hasUsedGpu: samples.some(
        ([, , percent, memoryMiB]) => (percent ?? 0) > 0 || (memoryMiB ?? 0) >= EMPTY_GPU_MIB,
      ),
      trafficBytes: 0,
      usedAt: 0,
      alerts: [],
    };
    this.runs.set(leaseName(record), run);
    return run;
  }

  private now(): number {
    return Math.floor(this.deps.clock.now() / 1000);
  }
}

/** Tells whether the current attempt's commands run, and nobody has told them to end. */
export const isRunning = (
  { steps, attempt, pause, stopCause, run, left }: LeaseRecord,
  seen: LeaseObservation | undefined,
): boolean =>
  steps.has("started") &&
  (pause ?? stopCause ?? run ?? left) === undefined &&
  seen?.stage === "running" &&
  seen.attempt === attempt;
