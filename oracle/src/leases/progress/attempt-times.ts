import { type AttemptTime, type LeaseRef, MAX_ATTEMPT_TIMES } from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import { leaseName } from "../../base/lease-name.ts";
import type { LeaseJournal, LeaseRecord } from "../../storage/journal/leases.ts";
import { PaceReader } from "./pace-reader.ts";
import { StepHistory } from "./step-history.ts";
import { TrainingStepReader } from "./step-reader.ts";

/** How often a running attempt's training progress is written to the journal. */
const JOURNAL_WRITE_INTERVAL_SECONDS = 300;

interface AttemptLogScan {
  readonly attempt: number;
  readonly reader: TrainingStepReader;
  readonly paceReader: PaceReader;
  readonly history: StepHistory;
  /** When the pace was last compared with the journal. */
  paceCheckedAt: number;
  written: AttemptTime["steps"];
  writtenAt: number;
}

/** Records when each attempt of a lease ran and logged training steps. Clients compute a run's goodput and pace from this. */
export class AttemptTimes {
  private readonly journal: Pick<LeaseJournal, "recordAttempts" | "recordPace" | "find">;
  private readonly clock: Pick<Clock, "now">;
  private readonly readings = new Map<string, AttemptLogScan>();

  constructor(
    journal: Pick<LeaseJournal, "recordAttempts" | "recordPace" | "find">,
    clock: Pick<Clock, "now">,
  ) {
    this.journal = journal;
    this.clock = clock;
  }

  /** Scans the next bytes of the first worker's log for training steps. */
  read(lease: LeaseRef, bytes: Uint8Array): void {
    const record = this.journal.find(lease);
    if (!record?.steps.has("started")) return;
    const { reader, paceReader, history } = this.readingOf(record);
    reader.read(bytes, this.now());
    paceReader.read(bytes, this.clock.now() / 1000);
    if (reader.steps !== undefined) history.add(reader.steps.last, this.clock.now());
  }

  /** Returns the step that a lease's current attempt had reached at a recent time, in Unix milliseconds. */
  stepAt(record: LeaseRecord, timeMs: number): number | undefined {
    const { reader, history } = this.readingOf(record);
    return reader.steps && history.stepAt(timeMs);
  }

  /**
   * Writes new progress to the journal when due. Call it before each action of an ordered lease. `hasEnded` means that the
   * commands have exited.
   */
  consider(record: LeaseRecord, hasEnded: boolean): void {
    const last = record.attempts?.at(-1);
    if (last === undefined) return;
    const reading = this.readings.get(leaseName(record));
    const isOver = hasEnded || last.attempt < record.attempt || (record.run ?? record.left) !== undefined;
    const hasNews = reading?.attempt === last.attempt && reading.written !== reading.reader.steps;
    const isDue =
      hasNews &&
      (isOver ||
        reading.written === undefined ||
        this.now() >= reading.writtenAt + JOURNAL_WRITE_INTERVAL_SECONDS);
    if (!isDue && !(isOver && last.to === undefined)) {
      if (reading?.attempt === last.attempt) this.considerPace(record, reading, isOver);
      return;
    }
    const attempts = this.of(record);
    const newest = attempts.at(-1) ?? last;
    this.journal.recordAttempts(
      record,
      attempts.with(-1, isOver ? { to: this.now(), ...newest } : newest).slice(-MAX_ATTEMPT_TIMES),
    );
    if (reading !== undefined)
      Object.assign(reading, { written: reading.reader.steps, writtenAt: this.now() });
  }

  /** Returns the lease's most recent attempts, in chronological order. */
  of(record: LeaseRecord): AttemptTime[] {
    const reading = this.readings.get(leaseName(record));
    return (record.attempts ?? []).slice(-MAX_ATTEMPT_TIMES).map((one) => {
      if (one.attempt !== reading?.attempt) return one;
      const { steps: _, ...times } = one;
      const [{ steps }, { pace }] = [reading.reader, reading.paceReader];
      return { ...times, ...(steps && { steps }), ...(pace && { pace }) };
    });
  }

  forget(lease: LeaseRef): void {
    this.readings.delete(leaseName(lease));
  }

  /** Writes only the pace, because decisions about snapshots depend on when the journal gets an attempt's steps. */
  private considerPace(record: LeaseRecord, reading: AttemptLogScan, isOver: boolean): void {
    if (!isOver && this.now() < reading.paceCheckedAt + JOURNAL_WRITE_INTERVAL_SECONDS) return;
    reading.paceCheckedAt = this.now();
    const [{ pace }, written] = [reading.paceReader, record.attempts?.at(-1)?.pace];
    if (pace?.at !== written?.at || pace?.step !== written?.step)
      this.journal.recordPace(record, reading.attempt, pace);
  }

  private readingOf(record: LeaseRecord): AttemptLogScan {
    const { attempt, attempts } = record;
    const known = this.readings.get(leaseName(record));
    if (known?.attempt === attempt) return known;
    const { steps: written, pace } = attempts?.find((one) => one.attempt === attempt) ?? {};
    const reading = {
      attempt,
      reader: new TrainingStepReader(written),
      written,
      writtenAt: this.now(),
      paceReader: new PaceReader(pace),
      paceCheckedAt: this.now(),
      history: new StepHistory(),
    };
    this.readings.set(leaseName(record), reading);
    return reading;
  }

  private now(): number {
    return Math.floor(this.clock.now() / 1000);
  }
}
