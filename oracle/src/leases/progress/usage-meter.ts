import { isDekuperError, type LeaseRef, type Usage, withStats } from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import { leaseName } from "../../base/lease-name.ts";
import { errorFields, type OracleLog } from "../../base/log.ts";
import type { ClusterDriver } from "../../cluster/driver.ts";
import type { LeaseJournal, LeaseRecord } from "../../storage/journal/leases.ts";
import type { ThrottlingWatch } from "./throttling-watch.ts";

export interface UsageMeterDeps {
  readonly driver: Pick<ClusterDriver, "stats">;
  readonly journal: Pick<LeaseJournal, "recordUsage">;
  readonly throttling?: Pick<ThrottlingWatch, "sample">;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "warn">;
}

/** The sampling interval starts at `first` seconds and grows by a tenth of the run's age, up to `last`. */
const SAMPLE_INTERVAL_SECONDS = { first: 5, last: 60 } as const;
/** How often a running lease's usage history is written to the journal. */
const JOURNAL_WRITE_INTERVAL_SECONDS = 300;
const STATS_TIMEOUT_MS = 20_000;

/** One run's resource usage history and sampling schedule. Times are in Unix seconds. */
interface RunUsageHistory {
  readonly round: number | undefined;
  readonly since: number;
  usage: Usage | undefined;
  written: Usage | undefined;
  writtenAt: number;
  dueAt: number;
  busy?: Promise<void> | undefined;
}

/** Samples the resource usage of each lease's first worker, so that the consumer can view the history later, from any machine. */
export class UsageMeter {
  private readonly deps: UsageMeterDeps;
  private readonly entries = new Map<string, RunUsageHistory>();

  constructor(deps: UsageMeterDeps) {
    this.deps = deps;
  }

  /**
   * Takes a sample in the background if one is due. Call it before each action of an ordered lease. `rank` is the first
   * worker's rank while it is running. With `isActing`, the history is written first, because the action may end the run.
   */
  consider(record: LeaseRecord, rank: number | undefined, signal: AbortSignal, isActing = false): void {
    const now = this.now();
    const isOver = (record.run ?? record.left) !== undefined;
    const entry = this.entryOf(record) ?? (rank === undefined || isOver ? undefined : this.begin(record));
    if (entry === undefined) return;
    const isDue = isActing || isOver || now >= entry.writtenAt + JOURNAL_WRITE_INTERVAL_SECONDS;
    if (isDue && entry.usage && entry.usage !== entry.written) {
      this.deps.journal.recordUsage(record, entry.usage);
      [entry.written, entry.writtenAt] = [entry.usage, now];
    }
    if (rank === undefined || isOver || now < entry.dueAt || entry.busy !== undefined) return;
    entry.dueAt =
      now + Math.min(SAMPLE_INTERVAL_SECONDS.last, SAMPLE_INTERVAL_SECONDS.first + (now - entry.since) / 10);
    entry.busy = this.measure(entry, record, rank, signal).finally(() => {
      entry.busy = undefined;
    });
  }

  of(record: LeaseRecord): Usage {
    return this.entryOf(record)?.usage ?? record.usage ?? { samples: [] };
  }

  forget(lease: LeaseRef): void {
    this.entries.delete(leaseName(lease));
  }

  async settled(): Promise<void> {
    await Promise.all([...this.entries.values()].map(({ busy }) => busy));
  }

  private async measure(
    entry: RunUsageHistory,
    lease: LeaseRef,
    rank: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { driver, log } = this.deps;
    const until = AbortSignal.any([signal, AbortSignal.timeout(STATS_TIMEOUT_MS)]);
    try {
      const stats = await driver.stats(lease, rank, until, false);
      entry.usage = withStats(entry.usage, stats, this.now());
      await this.deps.throttling?.sample(lease, rank, stats, until);
    } catch (error) {
      // A pod may disappear at any time, which just leaves a gap in the history.
      if (!until.aborted && !isDekuperError(error))
        log.warn({ lease: leaseName(lease), error: errorFields(error) }, "usage-unknown");
    }
  }

  /** Returns the history of the lease's current run. Each run that reuses warm pods has its own history. */
  private entryOf(record: LeaseRecord): RunUsageHistory | undefined {
    const entry = this.entries.get(leaseName(record));
    return entry?.round === record.round?.number ? entry : undefined;
  }

  /** Starts a run's history. The first sample is delayed, so that it does not slow the command's start. */
  private begin(record: LeaseRecord): RunUsageHistory {
    const { usage, round } = record;
    const now = this.now();
    const times = {
      since: usage?.samples[0]?.[0] ?? now,
      writtenAt: now,
      dueAt: now + SAMPLE_INTERVAL_SECONDS.first,
    };
    const entry = { round: round?.number, usage, written: usage, ...times };
    this.entries.set(leaseName(record), entry);
    return entry;
  }

  private now(): number {
    return Math.floor(this.deps.clock.now() / 1000);
  }
}
